"""Roles, databases and their contents, as PostgreSQL's catalogs show them."""
