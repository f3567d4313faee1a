"""Warnings about what the manifest asks for, and the platform may not give."""
