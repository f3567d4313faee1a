"""Masked copies of a database: the rules, their check and draft, and the protocol of a refresh."""
