"""A PostgreSQL archive: WAL and base backups in WAL-G's layout, in a directory or an object store.

The package does not depend on pgherd or Kubernetes. The operator and the CLI import only its pure modules (names,
sentinels, backup selection, retention) and :mod:`.system.network`. Other modules run in pods and jobs.

With that layout, existing archives stay usable, and an independent tool can restore our backups. WAL-G itself cannot be
installed from wheels, reads changed files completely, and does not check a recovery target before it restores.
pgBackRest and Barman use other layouts. This package uses PostgreSQL's own manifests and incremental backups.

Recorded switches say which data served when, and ``locate`` answers from them. Upload times cannot, because copying a
bucket changes them. :mod:`unrecorded` infers the switches of older archives.
"""
