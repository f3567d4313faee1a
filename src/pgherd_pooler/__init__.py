"""Programs of the connection pooler pod.

* ``main`` starts and stops everything.
* ``configuration`` turns the environment into PgBouncer's settings, and ``pgbouncer`` runs its processes.
* ``resolver`` keeps clients waiting while ``server`` finds no usable server.
* ``gate`` lets the operator pause clients and change settings. ``watchdog`` ends other pauses.
* ``headroom`` closes idle server connections near a limit of the server, which it reads through ``session``.
* ``dropped_options`` filters PgBouncer's log, and warns about startup options without effect.
* ``metrics`` and ``queue`` report what ``console`` reads from PgBouncer.

The pooler image contains only this package and Python's standard library.
"""
