"""Archives, restores, temporary clones, and recovery of single tables and databases."""
