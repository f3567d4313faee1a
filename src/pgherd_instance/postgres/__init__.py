"""PostgreSQL: its programs, private servers, and the pod's own server."""
