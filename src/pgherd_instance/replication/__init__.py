"""Logical replication, as logical upgrades, imports and exports share it."""
