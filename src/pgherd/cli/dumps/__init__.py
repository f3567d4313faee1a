"""``pgherd dump`` and ``pgherd load``. The pod does the work, so this machine needs no PostgreSQL."""
