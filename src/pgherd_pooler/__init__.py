"""Programs of the connection pooler pod.

* ``pgbouncer`` configures PgBouncer from the environment and supervises it.
* ``gate`` lets the operator pause clients during a switchover.

The pooler image contains only this package and Python's standard library.
"""
