"""Read-only views of clusters, operators and plans."""
