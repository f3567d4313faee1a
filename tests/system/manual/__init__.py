"""Follows each task page of the manual under ``pgherd up``."""
