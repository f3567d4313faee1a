"""Logical backups and their restore."""
