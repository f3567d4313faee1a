"""Patches that shorten restarts and switchovers."""
