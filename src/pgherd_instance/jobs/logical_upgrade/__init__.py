"""Major upgrade by logical replication: the new version catches up next to the running primary, then takes over.

Invariant: **either the new server has every row that the old one committed, or the old one keeps serving.** The last
changes are copied while no client can reach either server.

1. :mod:`obstacles` first reports anything that logical replication cannot transfer.
2. :mod:`preparation` takes a physical copy of the primary, recovers it to the exact position at which the replication
   slots begin (:mod:`publisher`), and upgrades it. The new server subscribes from that position (:mod:`subscriber`).
   Clients are not affected. The program holds a lock. If it dies, the supervisor drops its slots so that they retain no
   WAL, and the next attempt starts over.
3. When the lag is small, the old server stops, as in an in-place upgrade (``pgherd_instance.jobs.upgrade``).
   The new one replicates until clients pause (:mod:`follower`).
4. :mod:`handover` starts both servers privately. It compares the :mod:`schemas`, and transfers the last changes and
   what logical replication omits: sequences, roles (:mod:`differences`), owners and refreshes (:mod:`views`). A crash
   up to this point returns to the old version.
5. The directories are swapped and the new version serves. The old data stays intact for a :mod:`rollback`.

The downtime does not depend on the size of the data.

A second cluster would force clients and backups to move. Blocking clients through ``pg_hba.conf`` could leave them
locked out after a crash. ``pg_createsubscriber`` needs PostgreSQL 17. Patroni's permanent slots lag on replicas, so
they cannot guarantee a lossless rollback after a failover.
"""
