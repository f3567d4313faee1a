"""The pod's own PostgreSQL server: connections, its log, and the work after a promotion."""
