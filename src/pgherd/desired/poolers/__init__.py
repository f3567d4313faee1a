"""Desired state of connection poolers."""
