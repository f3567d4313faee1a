"""Clusters that have grown or aged."""
