"""Finds out what the server from which this member streams has to offer."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping

import psycopg
from psycopg.conninfo import make_conninfo

from pgherd_instance.sampler.replication.reading import Obstacle, Offer, Reading
from pgjobs.log_records import SAMPLER
from pgjobs.replication import Cause
from pgjobs.values import parse_lsn

LONGEST_SILENCE = 33.0
"""Seconds between two messages of a quiet source. A receiver asks for one after half of ``wal_receiver_timeout``."""
LOGIN = {
    "application_name": SAMPLER,
    "connect_timeout": "4",
    "tcp_user_timeout": "4000",
    "keepalives_idle": "4",
}
_CAUSES = {
    "password authentication failed|no password supplied": Cause.PASSWORD,
    "pg_hba.conf|not permitted to log in|start (WAL sender|walsender)": Cause.NOT_ALLOWED,
    "has already been removed|can no longer (access|get changes from) replication slot": Cause.WAL_MISSING,
    "replication slot": Cause.SLOT,
    "timeline|is ahead of the WAL flush position": Cause.DIVERGED,
}


def ask(reading: Reading, leader: Mapping[str, str] | None, logged: str) -> Offer | Obstacle:
    """Return the source's position, or why nothing streams. ``logged`` is the receiver's recent error, if any.

    ``leader`` is the address that a replica should follow. A stream from there that is alive needs no connection.
    """
    receiver = reading.receiver
    if receiver and receiver.silence < LONGEST_SILENCE and (leader is None or leader["host"] == receiver.host):
        return Offer(receiver.offered, receiver.silence)
    if not reading.conninfo:
        return Obstacle(Cause.NO_STREAM, "primary_conninfo is empty")
    try:
        conninfo = make_conninfo(reading.conninfo, **LOGIN, replication="true", **(leader or {}))
    except psycopg.Error:
        return Obstacle(Cause.NO_STREAM, "primary_conninfo is malformed")  # the error could quote a password
    try:
        identifier, position = _identify(conninfo)
    except psycopg.Error as error:
        return _obstacle(str(error).removeprefix("connection failed: "), Cause.UNREACHABLE)
    if identifier != reading.identifier:
        return Obstacle(Cause.OTHER_DATA, f"its system identifier is {identifier}, not {reading.identifier}")
    return Offer(position) if receiver else _obstacle(logged, Cause.NO_STREAM)


def _identify(conninfo: str) -> tuple[str, int]:
    """Return the server's system identifier and position. Raises psycopg.Error."""
    with contextlib.closing(psycopg.connect(conninfo, autocommit=True)) as connection:
        result = connection.pgconn.exec_(b"IDENTIFY_SYSTEM")
    if not result.ntuples:
        raise psycopg.OperationalError(result.get_error_message())
    identifier, position = (bytes(result.get_value(0, column) or b"").decode() for column in (0, 2))
    return identifier, parse_lsn(position)


def _obstacle(error: str, otherwise: Cause) -> Obstacle:
    """Use only the first line. The others are hints, or the errors of a second attempt without TLS."""
    line = error.partition("\n")[0]
    return Obstacle(next((cause for words, cause in _CAUSES.items() if re.search(words, line)), otherwise), line)
