"""Base backups over PostgreSQL's replication protocol.

https://www.postgresql.org/docs/current/protocol-replication.html: ``UPLOAD_MANIFEST`` gives the server the manifest of
an earlier backup, ``BASE_BACKUP … INCREMENTAL`` sends what changed since. psycopg's connections do not know this
protocol, its wrapper of libpq does.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Iterable, Iterator, Sequence

from psycopg import pq
from psycopg.conninfo import make_conninfo

from pgarchive.server import ServerError, refusal
from pgjobs.values import parse_lsn

logger = logging.getLogger(__name__)

NAMED_PAGES = 5
"""Maximum number of corrupt pages that a backup names. The log has more."""
_CORRUPT_PAGE = re.compile(r'checksum verification failed in file "(?:\./)?(.+)", block (\d+)')
_DATA_CORRUPTED = b"XX001"
_NEW_ARCHIVE, _DATA, _MANIFEST = b"n", b"d", b"m"
_OPTIONS = (
    "LABEL 'pgarchive', CHECKPOINT 'fast', WAIT false, TABLESPACE_MAP true, MANIFEST 'yes', MANIFEST_CHECKSUMS 'CRC32C'"
)


class ReplicationConnection:
    """``places``: each as for ``server.connect``. The first one that the server accepts is used: ``pg_hba.conf`` may
    allow replication through one of them only. Raises ServerError."""

    def __init__(self, places: Sequence[str]) -> None:
        self._pages: list[str] = []
        refusals = []
        for conninfo in places:
            self._connection = pq.PGconn.connect(make_conninfo(conninfo, replication="true").encode())
            if self._connection.status == pq.ConnStatus.OK:
                self._connection.notice_handler = self._notice
                return
            refusals.append(self._connection.get_error_message().strip())
            self._connection.finish()
        raise ServerError(f"cannot open a replication connection: {'; '.join(refusals)}")

    def close(self) -> None:
        self._connection.finish()

    def _notice(self, notice: pq.abc.PGresult) -> None:
        if notice.error_field(pq.DiagnosticField.SEVERITY_NONLOCALIZED) != b"WARNING":
            return
        message = notice.get_error_message()
        logger.warning("the server reports: %s", message)
        if (page := _CORRUPT_PAGE.search(message)) and len(self._pages) < NAMED_PAGES:
            self._pages.append(f"block {page[2]} of {page[1]}")

    @refusal("the server aborted the base backup")
    def corrupt_pages(self) -> Sequence[str]:
        """Name the pages that the finished base backup found corrupt. Raises ServerError.

        The server fails the command for them only after it has sent a complete backup.
        """
        while result := self._connection.get_result():
            if result.error_field(pq.DiagnosticField.SQLSTATE) == _DATA_CORRUPTED:
                # The warnings may be suppressed or translated.
                return self._pages or ["pages that the server's log names"]
            if result.status == pq.ExecStatus.FATAL_ERROR and not self._pages:
                raise ServerError(f"the base backup failed: {result.get_error_message()}")
        return self._pages

    @refusal("the server rejected the manifest of the earlier backup")
    def upload_manifest(self, pieces: Iterable[bytes]) -> None:
        """Send the parent's manifest. Raises ServerError."""
        self._connection.send_query(b"UPLOAD_MANIFEST")
        while result := self.result():
            if result.status == pq.ExecStatus.COPY_IN:
                for piece in pieces:
                    self._connection.put_copy_data(piece)
                self._connection.put_copy_end()

    @refusal("cannot start the base backup")
    def start_incremental_backup(self) -> BaseBackup:
        """Returns when the server begins to send. Raises ServerError."""
        self._connection.send_query(f"BASE_BACKUP ({_OPTIONS}, INCREMENTAL)".encode())
        start, _, copy = self.result(), self.result(), self.result()
        if start is None or copy is None or copy.status != pq.ExecStatus.COPY_OUT:
            raise ServerError("the server did not start the base backup")
        return BaseBackup(self, parse_lsn(_text(start, 0)), int(_text(start, 1)))

    def result(self) -> pq.abc.PGresult | None:
        """The next result of the last command, None after the last one. Raises ServerError."""
        result = self._connection.get_result()
        if result is not None and result.status == pq.ExecStatus.FATAL_ERROR:
            raise ServerError(f"the base backup failed: {result.get_error_message()}")
        return result

    def messages(self) -> Iterator[memoryview]:
        """Yield COPY messages. If the stream ends with an error, ``result`` raises it."""
        while True:
            with refusal("the server aborted the base backup"):
                size, message = self._connection.get_copy_data(0)
            if size < 0:
                return
            yield memoryview(message)


class BaseBackup:
    """A base backup that the server is sending: ``archives`` first, then ``finish``."""

    def __init__(self, connection: ReplicationConnection, start_lsn: int, timeline: int) -> None:
        self.start_lsn = start_lsn
        self.timeline = timeline
        self._connection = connection
        self._messages = connection.messages()
        self._next: str | None = None
        """The archive whose beginning was received already; None at the end."""
        self._end: pq.abc.PGresult | None = None

    def archives(self) -> Iterator[tuple[str, Iterator[memoryview]]]:
        """Name and content of each tar; at the end the manifest, without a name. Each must be read before the next
        one."""
        for _ in self._content():
            raise ServerError("the server sent data before an archive header")
        while self._next is not None:
            yield self._next, self._content()

    def _content(self) -> Iterator[memoryview]:
        """Up to the beginning of the next archive. Raises ServerError where the server gives up."""
        for message in self._messages:
            kind = bytes(message[:1])
            if kind == _DATA:
                yield message[1:]
            elif kind == _NEW_ARCHIVE:
                self._next = bytes(message[1:]).partition(b"\0")[0].decode()
                return
            elif kind == _MANIFEST:
                self._next = ""
                return
        self._next, self._end = None, self._connection.result()

    def finish(self) -> int:
        """Returns the position at which the backup ends. Raises ServerError."""
        if self._end is None or self._end.status != pq.ExecStatus.TUPLES_OK:
            raise ServerError("the server did not complete the base backup")
        if int(_text(self._end, 1)) != self.timeline:
            raise ServerError(f"the replica left timeline {self.timeline}, on which the backup starts")
        return parse_lsn(_text(self._end, 0))


def _text(result: pq.abc.PGresult, column: int) -> str:
    return (result.get_value(0, column) or b"").decode()
