"""Plans the deletion of a cluster: its finalizer and the order in which objects are removed."""
