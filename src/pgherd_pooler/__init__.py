"""Programs of the connection pooler pod.

* ``pgbouncer`` configures PgBouncer from the environment and supervises it.
* ``gate`` lets the operator pause clients during a switchover.
* ``metrics`` and ``queue`` report what ``console`` reads from PgBouncer.

The pooler image contains only this package and Python's standard library.
"""
