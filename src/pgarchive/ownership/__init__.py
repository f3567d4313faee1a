"""The cluster that an archive belongs to.

Invariant: a program that knows its cluster (``PGARCHIVE_CLUSTER``) writes and deletes only where the record names that
cluster. Both ``open_archive`` functions return a store that checks this, so no caller has to.

* ``record``: the stored record, and the atomic claim.
* ``description``: the owner's manifest.
* ``evidence``: which cluster may have an archive that has content but no record.
* ``guard``: the check, and the store that applies it.
* ``heartbeat``: the sign that the owner still runs.
* ``twins``: which of two clusters with one name may write.
* ``notes``: the local files, in the data directory and next to it.

A cluster is identified by namespace and name, so a recreated one keeps its archive. Reading is never restricted. The
record prevents mistakes; it does not stop a client that has the store's credentials.
"""
