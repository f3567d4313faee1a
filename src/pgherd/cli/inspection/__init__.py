"""The commands that only read and explain."""
