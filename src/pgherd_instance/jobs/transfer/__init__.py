"""Imports and exports: moves running databases between this cluster and any other PostgreSQL server.

Invariant: **at most one side accepts writes, and the target opens only when it has every committed row.**

The program runs in the primary's pod and needs no superuser on the other server. It keeps its state in the databases
(:mod:`servers.state_storage`), so it can be killed at any point, and a promoted replica continues from the state that matches its data.

1. :mod:`check` reports obstacles and changes nothing. :mod:`check.survey` does so before the cluster exists.
2. :mod:`follow.follower` copies :mod:`properties.roles` and :mod:`schema.definitions`, then the rows by logical :mod:`rows.replication`. A
   :mod:`servers.fence` keeps clients from writing to the target. :mod:`rows.publisher_guard` and :mod:`rows.rate` protect the source.
   :mod:`follow.changes` replaces the objects that DDL has changed. :mod:`servers.left_out` decides what stays behind, and the target
   decides the rest: :mod:`schema.restore` records what it refuses, and :mod:`schema.remedies` make it accept the source's rows.
3. :mod:`rows.compare` proves that each table is equal. A table that differs is copied again. A failover of the target can
   lose rows that the source will not send twice, so it voids all results. :mod:`differences` compares all the rest, and
   holds the switch until the user has accepted what does not move. Before that, the :mod:`rehearsal` has tried the
   next two steps.
4. :mod:`switch.handover` fences the source, waits for the last change, copies what replication omits (:mod:`rows.direct`), records
   the decision in the target, and opens it. The way back is the same procedure with the sides exchanged.
5. :mod:`ending.cleanup` removes slots, publications and state, after a confirmation or a cancellation.

The source stays as it was: its subscribers (:mod:`rows.consumers`) and event triggers (:mod:`schema.triggers`) notice nothing. The
load on it is linear in its tables (:mod:`rows.first_copy`) and almost none while it is idle (:mod:`worker.schedule`). The number of
connections does not grow with its databases (:mod:`servers.sides`, :mod:`rows.subscription_limit`).

:mod:`worker` runs these steps in a loop, and :mod:`main` starts it. An error that repeats blocks the transfer, with its
message and its fix (:mod:`servers.failures`, :mod:`rows.replication_errors`).

Lists of known obstacles always missed one, so the program tries and compares instead. Keeping every row in a failover
would need synchronous replication or a second slot. Without a superuser, nothing can forbid DDL, and clients can
override a read-only default, so changes are detected and triggers stop the writes.
"""
