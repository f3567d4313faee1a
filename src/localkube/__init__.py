"""A small Kubernetes for one machine: the embedded default of pgherd.

It is frozen: nothing is added to it any more (``docs/develop/decisions/004-localkube.md``). Faults are mended, and it
follows what the operator writes.
"""
