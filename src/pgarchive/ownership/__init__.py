"""The cluster that an archive belongs to.

Invariant: a program that knows its cluster (``PGARCHIVE_CLUSTER``) writes and deletes only where the record names that
cluster. Both ``open_archive`` functions return a store that checks this, so no caller has to.

* ``record``: the stored record, and the atomic claim.
* ``evidence``: which cluster may have an archive that has content but no record.
* ``guard``: the check, and the store that applies it.
* ``notes``: the two local files, one in the data directory and one for the status.

A cluster is identified by namespace and name, so a recreated one keeps its archive. Reading is never restricted. The
record prevents mistakes; it does not stop a client that has the store's credentials.
"""
