"""The connection poolers of a cluster."""
