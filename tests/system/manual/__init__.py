"""Follows each task page of the manual under ``pgherd up``. The files are the sections of its navigation."""
