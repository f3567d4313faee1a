"""Restores and verifies base backups."""
