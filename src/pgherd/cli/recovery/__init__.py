"""The commands that list backups, and restore or copy data from them."""
