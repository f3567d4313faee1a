"""Immutable types for observed state. No I/O, clock or decisions."""
