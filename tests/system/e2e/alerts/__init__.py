"""Real faults, from the cluster to the pager."""
