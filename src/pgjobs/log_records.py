"""Records of PostgreSQL's log, with the keys of ``jsonlog``: their text, and which of them are pgherd's own routine.

A client chooses its application name. So only a superuser's statements can count as routine, and the files keep all.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta, timezone

from pgjobs.values import parse_time

COLUMNS = (
    "timestamp", "user", "dbname", "pid", "remote_host", "session_id", "line_num", "ps", "session_start", "vxid",
    "txid", "error_severity", "state_code", "message", "detail", "hint", "internal_query", "internal_position",
    "context", "statement", "cursor_position", "location", "application_name", "backend_type", "leader_pid", "query_id",
)  # fmt: skip
"""The columns of ``csvlog``. PostgreSQL 12 lacks the last three, and 13 the last two."""
FEWEST_COLUMNS = COLUMNS.index("application_name") + 1
SEVERITIES = ("DEBUG", "INFO", "NOTICE", "LOG", "WARNING", "ERROR", "FATAL", "PANIC")
SOCKET = "[local]"
"""The host of a client that uses the pod's socket."""
SAMPLER = "pgherd sampler"
PROGRAMS = re.compile(rf"pgherd|{SAMPLER}|pgarchive|pg_isready|Patroni( heartbeat| restapi)?")
"""The application names under which pgherd's programs log in as the superuser."""
ROUTINE = "pgherd_routine"
"""The key that marks a routine record in a pod's log."""
LOOKAHEAD = 200
"""Number of records within which a login must end to be recognized as a whole."""

_NUMBERS = frozenset({"pid", "line_num", "txid", "internal_position", "cursor_position", "leader_pid", "query_id"})
_DETAILS = ("detail", "hint", "context", "statement")
_BEFORE_LOGIN = ("connection received: ", "connection authenticated: ")
_LOGIN = re.compile(r"connection authorized: user=\S+ database=\S+(?: application_name=(.*?)(?: SSL enabled.*)?$)?")
_CONNECTION = (*_BEFORE_LOGIN, "connection authorized: ", "disconnection: ")
_STATEMENT = ("statement: ", "execute ", "AUDIT: ")
_COMMAND = re.compile(r'user "[^"\n]{0,300}" runs pgherd \w+( for session \d+)?')
_UNIVERSAL = ("UTC", "GMT")
_SEASON = re.compile(r"[DS]?T$")

Record = Mapping[str, object]


def from_row(row: Sequence[str]) -> dict[str, str | int]:
    """Convert a row of ``csvlog``. Empty columns have no key."""
    record: dict[str, str | int] = {
        name: int(value) if name in _NUMBERS and value.removeprefix("-").isdecimal() else value
        for name, value in zip(COLUMNS, row, strict=False)
        if value and (name, value) != ("state_code", "00000")
    }
    host, _, port = str(record.get("remote_host", "")).rpartition(":")
    if port.isdecimal():
        record |= {"remote_host": host, "remote_port": int(port)}
    return record


def as_text(record: Record) -> str:
    """Format a record like PostgreSQL's text log, with the role, database, address and application of its client."""
    client = [f"{record['user']}@{record.get('dbname', '')}"] if "user" in record else []
    if client and "remote_host" in record:
        client.append(f"from {record['remote_host']}")
    if client and "application_name" in record:
        client.append(f"({record['application_name']})")
    head = [str(record.get("timestamp", "")), f"[{record.get('pid', '')}]", *client]
    parts = [f"{' '.join(head)} {record.get('error_severity', 'LOG')}:  {record.get('message', '')}"]
    parts += [f"{name.upper()}:  {record[name]}" for name in _DETAILS if name in record and not is_command(record)]
    # The indentation keeps a line of a statement from passing for a record.
    return "\n".join(map(str.rstrip, parts)).replace("\n", "\n\t")


def time_of(record: Record) -> datetime | None:
    """Return the time of a record, with the offset of ``log_timezone``. None if that is unknown.

    An abbreviation such as CST is ambiguous. But a record has the start of its session both in that zone and, as a part
    of the session's ID, in Unix time.
    """
    clock, _, zone = str(record.get("timestamp", "")).rpartition(" ")
    if not zone.isalpha() or zone in _UNIVERSAL:
        return parse_time(clock + ("Z" if zone in _UNIVERSAL else zone))
    start, _, zone_at_start = str(record.get("session_start", "")).rpartition(" ")
    if _SEASON.sub("", zone) != _SEASON.sub("", zone_at_start):
        return None
    try:
        began = datetime.fromtimestamp(int(str(record.get("session_id", "")).partition(".")[0], 16), UTC)
        offset = datetime.fromisoformat(f"{start}Z") - began + _season_change(zone_at_start, zone)
        return datetime.fromisoformat(clock).replace(tzinfo=timezone(offset))
    except (ValueError, OverflowError, OSError):
        return None


def _season_change(before: str, after: str) -> timedelta:
    """Summer time is EDT beside EST, and CEST beside CET."""
    if before == after:
        return timedelta()
    summer = max(before, after, key=lambda zone: (zone.endswith("DT"), zone.endswith("ST")))
    return timedelta(hours=1 if after == summer else -1)


def command_message(author: str, command: str, pid: int | None = None) -> str:
    """Return the message that records who runs a command, and for which session."""
    name = re.sub(r'["\x00-\x1f]', "?", author)[-300:]
    return f'user "{name}" runs pgherd {command}' + (f" for session {pid}" if pid else "")


def is_command(record: Record) -> bool:
    """True for a record with a :func:`command_message`."""
    return record.get("remote_host") == SOCKET and bool(_COMMAND.fullmatch(str(record.get("message", ""))))


def is_connection(record: Record) -> bool:
    """True for a step of a successful login, or a disconnection."""
    return record.get("error_severity") == "LOG" and str(record.get("message", "")).startswith(_CONNECTION)


def application(record: Record) -> str | None:
    """Return the application of a login, which only its message has. None for any other record."""
    login = _LOGIN.match(str(record.get("message", "")))
    return (login[1] or "") if login else None


def with_routine(records: Iterable[Record], superuser: str) -> Iterator[tuple[Record, bool]]:
    """Yield each record in order, with True if it is routine work of pgherd's programs.

    That is their logins and statements, and the errors of the sampler, which plans statements as the role that runs
    them. The first records of a login name no application, so they follow the one that does.
    """
    window: deque[Record] = deque()
    own_sessions: set[object] = set()

    def oldest() -> tuple[Record, bool]:
        record = window.popleft()
        if str(record.get("message", "")).startswith(_BEFORE_LOGIN):
            return record, is_connection(record) and record.get("session_id") in own_sessions
        own_sessions.discard(record.get("session_id"))
        return record, _is_routine(record, superuser)

    for record in records:
        window.append(record)
        if application(record) is not None and _is_routine(record, superuser):
            own_sessions.add(record.get("session_id", ""))
        if len(window) > LOOKAHEAD:
            yield oldest()
    while window:
        yield oldest()


def _is_routine(record: Record, superuser: str) -> bool:
    name = str(record.get("application_name") or application(record) or "")
    is_local = record.get("remote_host") == SOCKET
    if is_local and name == SAMPLER and (is_connection(record) or record.get("error_severity") == "ERROR"):
        return True
    if record.get("user") != superuser or record.get("error_severity") != "LOG":
        return False
    if PROGRAMS.fullmatch(name):
        return is_connection(record) or str(record.get("message", "")).startswith(_STATEMENT)
    # Patroni and the pod's jobs give no name. psql always does.
    return is_local and not name and is_connection(record)
