"""Predicts every step of a change by running the planner against a model of the cluster until it converges."""
