"""Child objects other than the members: poolers, backup jobs, event streams and the service account."""
