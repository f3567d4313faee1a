"""A small Kubernetes for one machine: the embedded default of pgherd.

It is frozen (``docs/develop/decisions/004-localkube.md``): it gets only bug fixes and support for the objects that the
operator writes.
"""
