"""Point-in-time recovery that replaces a cluster's own data."""
