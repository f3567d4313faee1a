"""Patches that work around a defect. Each has a test against unpatched Patroni, which shows when it can go."""
