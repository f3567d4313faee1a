"""Decides which member may become the leader, and when to switch over."""
