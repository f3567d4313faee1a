"""A PostgreSQL archive: WAL and base backups in WAL-G's layout, in a directory or an object store.

The package does not depend on pgherd or Kubernetes. The operator and the CLI import only its pure modules (names,
sentinels, backup selection, retention). Modules with I/O run in database pods and jobs.
"""
