"""The daemon that archives and prefetches WAL for one PostgreSQL server.

PostgreSQL requests one WAL file at a time. The first request makes the archiver upload all ready files (``sender``).
Each stored file gets a marker that ``archive_command`` checks first, so later requests cost only a ``test -e``. During
recovery, the next segments are prefetched (``loader``). A primary's incomplete segment is sent in pieces
(``tail_sender``).

The daemon is optional. Without it, the client (``ask``) does the same work more slowly, except for those pieces.
"""
