"""``pgherd dump``, ``load`` and ``masking``. The pod does the work, so this machine needs no PostgreSQL."""
