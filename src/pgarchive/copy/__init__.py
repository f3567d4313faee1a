"""The copy of an archive in a second store.

Invariants:

* The copy is an ordinary archive, with the same names and keys. A restore reads one store alone.
* PostgreSQL, its backups and the first archive never wait for the copy.
* Deletions are never copied, and neither WAL nor the parts of a listed backup are replaced.
* The two stores are the only state. A new leader continues from their listings.

Modules:

* ``stores``: opens and claims the copy, and streams one object into it.
* ``follower``, ``heartbeats``: the archiver's threads, which copy the current WAL and show that the cluster runs.
* ``missing``, ``comparison``: which objects the copy lacks, and the job that copies them.
* ``watch``: the archiver's thread that requests that job if objects vanish from the copy.
* ``state``: the local files in which they all report.
"""
