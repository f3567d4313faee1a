"""Plans Secrets, roles, databases and the objects inside databases."""
