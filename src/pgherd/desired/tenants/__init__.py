"""The databases, logins and Secrets that ``PostgresDatabase`` objects get."""
