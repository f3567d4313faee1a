"""Takes base backups."""
