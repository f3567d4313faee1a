"""Dumps of one database: how they travel to and from a pod, and how ``pgherd load`` and ``initSql`` read them."""
