"""The SQL side of a backup: server identity and backup mode.

Backup mode is tied to the session, and ends automatically when the session ends.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import psycopg

from pgarchive.errors import ArchiveError
from pgarchive.names import Segment, Timeline, history_file
from pgarchive.sentinel import Tablespace
from pgjobs.session_options import USUAL_DEFAULTS
from pgjobs.values import parse_lsn

_LABEL_TIMELINE = re.compile(r"^START TIMELINE: (\d+)$", re.MULTILINE)
_RENAMED_IN = 150000


class ServerError(ArchiveError):
    """The server rejected a request or changed in a way that invalidates the backup."""

    def __init__(self, message: str) -> None:
        # PostgreSQL's hints are for callers of its backup functions. One calls the discarded backup corrupt.
        super().__init__(re.sub(r"\nHINT: .*is corrupt.*", "", message))


@dataclass(frozen=True)
class Identity:
    """``version`` as 170004; ``segment_size`` in bytes; ``in_recovery``: it is a replica."""

    version: int
    system_identifier: int
    segment_size: int
    in_recovery: bool


@dataclass(frozen=True)
class Started:
    """The start position of a backup. ``segment`` gives the backup its name."""

    lsn: int
    segment: Segment


@dataclass(frozen=True)
class Stopped:
    """``label`` and ``tablespace_map`` are files that belong in the backup."""

    lsn: int
    label: str
    tablespace_map: str


@contextmanager
def refusal(what: str) -> Iterator[None]:
    """Convert psycopg errors to a ServerError prefixed with ``what``. Also works as a decorator."""
    try:
        yield
    except psycopg.Error as error:
        raise ServerError(f"{what}: {error}") from None


@refusal("cannot connect to the server")
def connect(conninfo: str) -> psycopg.Connection[tuple[object, ...]]:
    """Connect with a libpq conninfo string. The ``PG*`` variables supply defaults. Raises ServerError."""
    connection = psycopg.connect(conninfo, autocommit=True, client_encoding="UTF8", application_name="pgarchive")
    connection.execute("SET statement_timeout = 0; SET default_transaction_isolation = 'read committed'")
    connection.execute(USUAL_DEFAULTS)
    return connection


@refusal("cannot identify the server")
def identify(connection: psycopg.Connection[tuple[object, ...]]) -> Identity:
    row = connection.execute(
        "SELECT system_identifier, bytes_per_wal_segment, pg_is_in_recovery()"
        " FROM pg_control_system(), pg_control_init()"
    ).fetchone()
    assert row is not None
    system_identifier, segment_size, in_recovery = row
    return Identity(
        connection.info.server_version, int(str(system_identifier)), int(str(segment_size)), bool(in_recovery)
    )


@refusal("cannot read summarize_wal")
def summarizes_wal(connection: psycopg.Connection[tuple[object, ...]]) -> bool:
    """True if the server writes the WAL summaries that incremental backups need (17 and later)."""
    row = connection.execute("SELECT current_setting('summarize_wal', true)").fetchone()
    return row == ("on",)


@refusal("cannot read data_checksums")
def has_checksums(connection: psycopg.Connection[tuple[object, ...]]) -> bool:
    """True if the server's pages have checksums, and its pages and files have the usual size."""
    query = "SELECT current_setting('data_checksums'), current_setting('block_size'), current_setting('segment_size')"
    return connection.execute(query).fetchone() == ("on", "8192", "1GB")


@refusal("cannot read the server's timeline")
def timeline(connection: psycopg.Connection[tuple[object, ...]]) -> Timeline:
    """Return the server's timeline with its history."""
    row = connection.execute("SELECT timeline_id FROM pg_control_checkpoint()").fetchone()
    assert row is not None
    number = int(str(row[0]))
    history = connection.execute(
        "SELECT pg_read_file('pg_wal/' || %s::text, 0, 1000000, true)", [history_file(number)]
    ).fetchone()
    return Timeline.parse(number, str(history[0] or "") if history else "")


@refusal("cannot read the database sizes")
def size(connection: psycopg.Connection[tuple[object, ...]]) -> int:
    """Bytes of all databases. The data directory has a little more."""
    row = connection.execute("SELECT sum(pg_database_size(oid))::int8 FROM pg_database").fetchone()
    return int(str(row[0])) if row else 0


@refusal("cannot switch the WAL file on the primary")
def switch_wal(conninfo: str) -> bool:
    """Let a primary begin a new segment, so that the last one is archived. False for a standby. Raises ServerError."""
    with connect(conninfo) as connection:
        return bool(connection.execute("SELECT pg_switch_wal() WHERE NOT pg_is_in_recovery()").fetchone())


@refusal("cannot read the archiver's position")
def last_archived(conninfo: str) -> str:
    """Return the name of the file that the server has archived last, or ''. Raises ServerError."""
    with connect(conninfo) as connection:
        ((name,),) = connection.execute("SELECT last_archived_wal FROM pg_stat_archiver").fetchall()
        return str(name or "")


@refusal("cannot read the received position")
def received(connection: psycopg.Connection[tuple[object, ...]]) -> int:
    """Return the position up to which a standby's WAL files are written. Raises ServerError.

    A replay up to the end of a segment does not count: a WAL switch is replayed before its padding has arrived.
    """
    query = "SELECT coalesce(pg_last_wal_receive_lsn(), '0/0')::text, pg_last_wal_replay_lsn()::text"
    ((streamed, replayed),) = connection.execute(query).fetchall()
    return max(parse_lsn(str(streamed)), parse_lsn(str(replayed)) - 1)


@refusal("cannot enter backup mode")
def start(connection: psycopg.Connection[tuple[object, ...]], identity: Identity, label: str) -> Started:
    """Put the server into backup mode, after a checkpoint at full speed. Raises ServerError."""
    function = "pg_backup_start(%s, true)" if identity.version >= _RENAMED_IN else "pg_start_backup(%s, true, false)"
    row = connection.execute(f"SELECT {function}::text", [label]).fetchone()
    control = connection.execute("SELECT timeline_id FROM pg_control_checkpoint()").fetchone()
    assert row is not None
    assert control is not None
    lsn, timeline = parse_lsn(str(row[0])), int(str(control[0]))
    _require_no_other(connection, timeline)
    return Started(lsn, Segment.at(lsn, timeline, identity.segment_size))


@refusal("cannot list the tablespaces")
def tablespace_links(connection: psycopg.Connection[tuple[object, ...]]) -> Collection[str]:
    """The names in ``pg_tblspc``."""
    return {str(oid) for (oid,) in connection.execute("SELECT oid FROM pg_tablespace")}


@refusal("cannot complete the backup")
def stop(connection: psycopg.Connection[tuple[object, ...]], identity: Identity, started: Started) -> Stopped:
    """Leave backup mode, without waiting for the archive.

    :raises ServerError: the session was lost or the timeline changed, which invalidates the copy.
    """
    function = "pg_backup_stop(false)" if identity.version >= _RENAMED_IN else "pg_stop_backup(false, false)"
    row = connection.execute(f"SELECT lsn::text, labelfile, spcmapfile FROM {function}").fetchone()  # noqa: S608
    assert row is not None
    lsn, label, tablespace_map = (str(value or "") for value in row)
    timeline = _LABEL_TIMELINE.search(label)
    if timeline and int(timeline[1]) != started.segment.timeline:
        raise ServerError("the server followed another timeline while the backup started; take it again")
    _require_no_other(connection, started.segment.timeline)
    return Stopped(parse_lsn(lsn), label, tablespace_map)


def _require_no_other(connection: psycopg.Connection[tuple[object, ...]], timeline: int) -> None:
    """Raise ServerError if a replica has changed timeline since the backup's starting checkpoint.

    A backup's WAL is looked up only on the timeline in its name.
    """
    row = connection.execute("SELECT min_recovery_end_timeline FROM pg_control_recovery()").fetchone()
    if row not in ((0,), (timeline,)):
        raise ServerError(f"the replica left timeline {timeline}, on which the backup starts; take it again")


def tablespaces(tablespace_map: str) -> tuple[Tablespace, ...]:
    """From the file's lines ``<oid> <location>``, in which a backslash stands before a line break and a backslash."""
    lines = re.findall(r"^(\d+) ((?:\\[\s\S]|[^\\\n])+)$", tablespace_map, re.MULTILINE)
    return tuple(Tablespace(oid, re.sub(r"\\([\s\S])", r"\1", location)) for oid, location in lines)
