"""Compares the running server with its configuration, for the tag of :mod:`pgjobs.inspection`."""
