"""Writes PostgreSQL's log to standard output as JSON without row values, and extracts the events for a diagnosis.

PostgreSQL never writes to the pipe itself. If the container runtime stops reading, only this thread waits.

The logins of pgherd's programs through the pod's socket stay only in the files. Their other routine records are marked.
"""

from __future__ import annotations

import re
import threading
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from textwrap import shorten
from typing import BinaryIO, NoReturn

import msgspec

from pgdiagnosis import log_texts
from pgdiagnosis.causes import Change
from pgdiagnosis.own_statements import SUPERUSER
from pgdiagnosis.sql_text import normalized
from pgherd_instance.sampler import files
from pgherd_instance.sampler.log_file import LogFile
from pgjobs.log_records import ROUTINE, SOCKET, Record, application, is_command, is_connection, time_of, with_routine

INTERVAL = 1.0
MOST_LINES = 500
"""Lines per interval. Beyond that, routine records are left out first, and then all that are not important."""
MOST_CHANGES = 10
RECENT_ERROR = 30.0
"""Seconds for which an error of the WAL receiver counts. PostgreSQL tries again every five."""
_IMPORTANT = ("WARNING", "ERROR", "FATAL", "PANIC")
_TOO_MANY_CONNECTIONS = "53300"
_FAILED_LOGINS = {
    "28P01": "the password is wrong",
    "28000": "the login is not allowed",
    "3D000": "the database does not exist",
    _TOO_MANY_CONNECTIONS: "the limit of connections is reached",
}
_STATEMENT = re.compile(r"(?:statement|execute [^:]*): (.*)", re.DOTALL)
_DDL = re.compile(
    r"(?:CREATE|ALTER|DROP) (?:OR REPLACE )?(?:UNIQUE |CONSTRAINT )?"
    r"(?:INDEX|TABLE|STATISTICS|TRIGGER|VIEW|FUNCTION|POLICY)\b|ALTER (?:ROLE|USER|DATABASE)(?= .* (?:RE)?SET )",
    re.IGNORECASE,
)
_KILLED = re.compile(r".* \(PID (\d+)\) was terminated by signal 9\b")


@dataclass
class Events:
    """What the log has told since the last frame. ``killed`` are the PIDs that got SIGKILL."""

    changes: list[Change] = field(default_factory=list)
    connects: Counter[str] = field(default_factory=Counter)
    refused: int = 0
    failed_logins: Counter[str] = field(default_factory=Counter)
    killed: list[int] = field(default_factory=list)

    def note(self, record: Record) -> None:
        message = str(record.get("message", ""))
        if record.get("state_code") == _TOO_MANY_CONNECTIONS and " for " not in message.replace("reserved for", ""):
            # The same code reports the limit "for role" or "for database".
            self.refused += 1
        elif reason := _failed_login(record):
            self.failed_logins[f"{reason} {_role(record)}"] += 1
        elif (name := application(record)) is not None:
            self.connects[name or str(record.get("user", ""))] += 1
        elif killed := _KILLED.match(message):
            self.killed.append(int(killed[1]))
        elif (statement := _STATEMENT.match(message)) and len(self.changes) < MOST_CHANGES:
            self._note_statement(statement[1], record)

    def _note_statement(self, statement: str, record: Record) -> None:
        text = normalized(statement[: log_texts.LONGEST_FIELD])
        is_bootstrap = record.get("remote_host") == SOCKET and record.get("application_name", "pgherd") == "pgherd"
        if not is_bootstrap and (ddl := _DDL.search(text[:100])):
            names = (("role", "user"), ("application", "application_name"), ("from", "remote_host"))
            by = ", ".join(f"{word} {record[key]}" for word, key in names if key in record)
            what = shorten(text, 200, placeholder=" …") if files.is_enabled("STATEMENT_TEXTS") else ddl[0].upper()
            self.changes.append(Change(_time(record), ddl[0].upper(), what, by))


class LogForwarder:
    """Forwards to ``output``, or only collects events if that is None."""

    def __init__(self, log: LogFile, output: BinaryIO | None, superuser: str = SUPERUSER) -> None:
        self._log, self._output, self._superuser = log, output, superuser
        self._events, self._lock = Events(), threading.Lock()
        self._stream_error = ("", 0.0)

    def run(self) -> NoReturn:
        while True:
            self.forward()
            time.sleep(INTERVAL)

    def forward(self) -> None:
        """Handle the new records."""
        records = self._log.read()
        with self._lock:
            for record in records:
                self._events.note(record)
        for record in filter(_ends_stream, records):
            self._stream_error = (str(record.get("message", "")), _time(record))
        if self._output is not None and (records or self._log.skipped):
            self._output.write(b"".join(map(_line, self._limited(list(self._marked(records))))))
            self._output.flush()
        self._log.save()

    def take_events(self) -> Events:
        """Return the events since the last call."""
        with self._lock:
            events, self._events = self._events, Events()
        return events

    def stream_error(self) -> str:
        """Return why the last attempt to stream WAL failed; empty if none has failed recently."""
        message, at = self._stream_error
        return message if time.time() - at < RECENT_ERROR else ""

    def _marked(self, records: Sequence[Record]) -> Iterator[Record]:
        for record, is_routine in with_routine(records, self._superuser):
            if not is_routine:
                yield record
            elif record.get("remote_host") != SOCKET or not is_connection(record):
                yield {**record, ROUTINE: True}

    def _limited(self, records: Sequence[Record]) -> list[Record]:
        if len(records) > MOST_LINES:
            records = [record for record in records if ROUTINE not in record]
        kept = list(records) if len(records) <= MOST_LINES else list(filter(_is_important, records))[:MOST_LINES]
        omitted = [f"{len(records) - len(kept)} records"] if len(kept) < len(records) else []
        omitted += [f"{self._log.skipped} bytes"] if self._log.skipped else []
        self._log.skipped = 0
        if omitted:
            now = f"{datetime.now(UTC):%Y-%m-%d %H:%M:%S.%f}"[:-3]
            message = f"{' and '.join(omitted)} were not forwarded, and are only in the files in pg_log"
            kept.append({"timestamp": f"{now} UTC", "error_severity": "WARNING", "message": message})
        return kept


def _ends_stream(record: Record) -> bool:
    """PostgreSQL 12 does not log the type of a process."""
    is_fatal = record.get("backend_type", "walreceiver") == "walreceiver" and record.get("error_severity") == "FATAL"
    return "user" not in record and (is_fatal or str(record.get("message")).startswith("new timeline "))


def _failed_login(record: Record) -> str:
    return _FAILED_LOGINS.get(str(record.get("state_code")), "") if record.get("error_severity") == "FATAL" else ""


def _role(record: Record) -> str:
    """Users also type their password in place of the name, so only a role that exists is named."""
    exists = record.get("state_code") == _TOO_MANY_CONNECTIONS or "does not match" in str(record.get("detail"))
    return f"for role {record.get('user')}" if exists else "for some clients"


def _is_important(record: Record) -> bool:
    is_slow = str(record.get("message")).startswith("duration: ")
    return record.get("error_severity") in _IMPORTANT or is_slow or is_command(record)


def _line(record: Record) -> bytes:
    return msgspec.json.encode(log_texts.masked(record, with_statements=files.is_enabled("STATEMENT_TEXTS"))) + b"\n"


def _time(record: Record) -> float:
    """Return the record's time, or the present if the offset of its time zone is unknown."""
    exact = time_of(record)
    return exact.timestamp() if exact else time.time()
