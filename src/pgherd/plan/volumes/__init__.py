"""Resizes volumes, reports disk space, and protects the data that a deleted cluster leaves behind."""
