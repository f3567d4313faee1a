"""Database objects that are created in a new cluster, and checked after each promotion."""
