"""Faults in a running system: their injection, random schedules of them, and the tests that use them."""
