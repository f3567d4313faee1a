"""The pod's use of its archive: base backups, their verification, and status reports."""
