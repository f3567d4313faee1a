"""The data directory: how it is filled, and how much disk space it has."""
