"""Imports and exports: moves running databases between this cluster and any other PostgreSQL server.

Invariant: **at most one side accepts writes, and the target opens only when it has every committed row.**
Read :mod:`decision` first. It says when each side accepts writes.

The program runs in the primary's pod and needs no superuser on the other server. It keeps its state in the databases
(:mod:`servers.state`). So it can be killed at any point, and a promoted replica has the state that matches its data.

:mod:`main` starts the :mod:`worker`, which takes these steps:

1. :mod:`check` reports obstacles and changes nothing.
2. :mod:`follow` copies the :mod:`properties`, the :mod:`schema` and the :mod:`rows`, and proves each table equal. A
   failover of the target can lose rows that the source will not send twice, so it voids all proofs.
3. :mod:`rehearsal` tries the switch and the cleanup while clients write.
4. :mod:`differences` compares all the rest, and delays the switch until the user has accepted what does not move.
5. :mod:`switch` moves the writes. The return is the same procedure with the sides exchanged.
6. :mod:`ending` removes slots, publications and state.

The source stays as it was: its subscribers and event triggers notice nothing. The load on it is linear in its tables,
and almost none while it is idle. The number of connections does not grow with its databases.

Lists of known obstacles always missed one, so the program tries and compares instead. Keeping every row in a failover
would need synchronous replication or a second slot. Without a superuser, nothing can forbid DDL, and clients can
override a read-only default, so changes are detected and triggers stop the writes.
"""
