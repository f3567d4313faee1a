"""Creates and resizes volumes, reports disk space and lost volumes, and guards the last copy of the data."""
