"""The tests. Their folders mirror ``src``, so modules are imported by their full names: ``tests.pgherd.…``."""
