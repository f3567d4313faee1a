"""The pod's side of ``pgherd dump`` and ``pgherd load``."""
