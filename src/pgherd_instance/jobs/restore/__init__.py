"""Point-in-time recovery that replaces a cluster's own data, and its rollback.

Invariant: **the system identifier in the DCS decides which data the members serve.** The restored data gets a new one.
So the restore is committed by one write, a rollback is one write too, and no member can take over with the other data.

With a running primary (:mod:`job`, :mod:`restore_in_place`):

1. The primary restores the archive into ``data_new`` while it serves clients. After a restart of the pod or an
   outage of the store, the next job continues that copy. The supervisor has it deleted if none comes.
2. Patroni is paused, and the server stops. The restored data starts a timeline without ancestors, beyond the end of the
   old WAL. It overwrites nothing in the archive, so every time before and after the restore stays recoverable.
3. The switch is recorded in the restored data, and the directories are swapped. The old data becomes the primary's
   previous data, ``data_IDENTIFIER``.
4. The new identifier is written to the DCS, and the server starts. It gets the pods' passwords and a full backup.
5. The replicas see the new identifier and copy the leader. Old data stays until the new data has a second copy.

A journal covers steps 2 to 4. After a crash in step 2, the old data serves again. From step 3 on the restore continues,
unless the other members were resumed in the meantime.

Without a running server (:mod:`without_server`), no member is known to have all rows:

1. Each member reports the end of its WAL. The one with the most restores the archive, and stores the result as if it
   were previous data. Its record names the data that it replaces.
2. The operator writes the new identifier, and the member swaps the data in as for a rollback.
3. The other members find their identifier in the leader's record. They keep their data as a spare,
   ``data_spare_IDENTIFIER``, and copy the leader. A spare is never swapped in automatically.

For a rollback, the operator writes the previous identifier to the DCS; with etcd, :mod:`name_data` does that for it.
All servers stop. The member with that data records the switch, swaps the data in, and becomes the leader. It keeps the
restored data as its previous data, so a second rollback undoes the first. The other members copy it.

Previous data has unique rows, so it stays until the user confirms the restore.

The swaps are the same as in an upgrade: :mod:`pgherd_instance.generations.switch` on the primary, and
:mod:`pgherd_instance.generations.join` whenever the DCS names other data than a member has.

With the old identifier, a replica would be ahead of the restored data, and win the next election.
"""
