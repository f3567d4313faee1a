"""Patches that work around a defect. Each has a bug report that runs against unpatched Patroni, in the tests."""
