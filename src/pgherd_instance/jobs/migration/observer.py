"""Measures a migration on a clone, with event triggers, the log and samples. The command line judges the results."""

from __future__ import annotations

import csv
import secrets
import sys
import threading
import time
from collections import deque
from collections.abc import Iterator
from datetime import UTC, datetime
from importlib import resources
from pathlib import Path
from typing import NamedTuple

import psycopg
from psycopg import sql

from pgarchive.system.waiting import attempts
from pgdiagnosis.migration.measurements import UNTRIGGERED, Measurements, Record, Relation, Span
from pgdiagnosis.migration.opaque import Definition, opaque_uses
from pgherd_instance.jobs.migration.login import Connection
from pgherd_instance.postgres import remote_access
from pgherd_instance.system.errors import InstanceError
from pgjobs.remote_access import DISABLED, DisabledAccess

INTERVAL = 0.02
LOGGED_WITHIN = 60.0
TIME_ZONE_STEP = 900
"""Seconds of which the offset of every time zone is a multiple."""
_LOGGING = {
    "log_statement": "all", "log_duration": "on", "log_min_duration_statement": "-1", "lc_messages": "C",
    "log_min_messages": "warning", "log_min_error_statement": "error", "log_error_verbosity": "default",
}  # fmt: skip
_PLANS = {
    "auto_explain.log_min_duration": "2", "auto_explain.log_analyze": "on", "auto_explain.log_timing": "off",
    "auto_explain.log_format": "json", "auto_explain.log_verbose": "on", "auto_explain.log_nested_statements": "on",
    "auto_explain.sample_rate": "1", "auto_explain.log_level": "log",
}  # fmt: skip
_RELATIONS = """
SELECT c.oid, nspname || '.' || t.relname, c.relkind::text, pg_relation_filenode(c.oid)
FROM pg_class AS c LEFT JOIN pg_index ON indexrelid = c.oid JOIN pg_class AS t ON t.oid = coalesce(indrelid, c.oid)
    JOIN pg_namespace AS n ON n.oid = t.relnamespace
WHERE c.oid >= 16384 AND nspname <> 'pg_toast'"""
"""An index counts as its table, because planning a query locks all indexes of the table."""
_LOCKERS = "SELECT DISTINCT proname::text FROM pg_proc WHERE oid >= 16384 AND prosrc ~* ('\\m(?:' || %s || ')')"
_DEFINITIONS = """
SELECT proname::text, false, pg_get_functiondef(p.oid) FROM pg_proc AS p JOIN pg_language AS l ON l.oid = prolang
WHERE p.oid >= 16384 AND lanname NOT IN ('c', 'internal')
UNION ALL
SELECT relname::text, on_write, code FROM pg_class JOIN (
    SELECT tgrelid, true, tgfoid::regproc::text FROM pg_trigger WHERE NOT tgisinternal
    UNION ALL SELECT ev_class, ev_type <> '1', pg_get_ruledef(oid) FROM pg_rewrite WHERE oid >= 16384
    UNION ALL SELECT ev_class, true, 'UPDATE ' || pg_get_ruledef(oid) FROM pg_rewrite WHERE oid >= 16384
    UNION ALL SELECT adrelid, true, pg_get_expr(adbin, 0) FROM pg_attrdef
        JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum) WHERE attgenerated = ''
    UNION ALL SELECT inhparent, true, 'UPDATE ' || inhrelid::regclass FROM pg_inherits
    UNION ALL SELECT confrelid, true, 'UPDATE ' || conrelid::regclass FROM pg_constraint
        WHERE confdeltype IN ('c', 'n', 'd') OR confupdtype IN ('c', 'n', 'd')
) AS reached (relation, on_write, code) ON relation = oid WHERE code IS NOT NULL"""
"""A write also reaches the tables of a view, the partitions, and the tables with a cascading foreign key."""
_SEQUENCES = """
SELECT sequence, array_agg(DISTINCT filled) FROM pg_sequence JOIN (
    SELECT refobjid, adrelid FROM pg_depend JOIN pg_attrdef AS a ON (a.tableoid, a.oid) = (classid, objid)
    WHERE refclassid = 'pg_class'::regclass
    UNION ALL SELECT objid, refobjid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'i'
) AS used (sequence, filled) ON sequence = seqrelid GROUP BY 1"""
"""The tables whose defaults or identity columns use each sequence."""
_SAMPLE = """
SELECT extract(epoch FROM clock_timestamp())::float8, (pg_current_wal_insert_lsn() - '0/0')::int8, (
    SELECT coalesce(json_agg(json_build_array(pid, virtualtransaction, relation::int8, mode)), '[]') FROM pg_locks
    WHERE pid IN (SELECT pid FROM pg_stat_activity WHERE usename = %s) AND granted AND locktype = 'relation'
        AND relation BETWEEN 16384 AND %s::oid AND mode NOT IN ('AccessShareLock', 'ShareUpdateExclusiveLock'))"""
_SIZE = """
SELECT extract(epoch FROM clock_timestamp())::float8, pg_database_size(current_database()),
    current_setting('data_directory'), pg_current_logfile('csvlog')"""


class LogRow(NamedTuple):
    """The columns of PostgreSQL's CSV log that a rehearsal needs."""

    time: str
    user: str
    pid: str
    transaction: str
    severity: str
    message: str
    statement: str


_LOG_COLUMNS = (0, 1, 3, 9, 11, 13, 19)
"""The positions of the fields of :class:`LogRow`."""


def disable_remote_access(connection: Connection) -> list[str]:
    """Keep the clone from reaching other servers, and return what does not work in it. A kept clone may be open."""
    remote_access.disable_in(connection)
    ((wrappers, has_dblink),) = connection.execute(DISABLED)
    names = DisabledAccess(dict.fromkeys(wrappers, ""), has_dblink).names
    return [f"{what}: disabled, so that the clone reaches no other server" for what in names]


class Observer:
    """Observes the sessions of one role. ``samples`` and ``sizes`` each need a thread, and have a connection."""

    def __init__(self, samples: Connection, sizes: Connection, user: str) -> None:
        self._samples = samples
        self._sizes = sizes
        self._user = user
        self._unseen = disable_remote_access(samples)
        self._relations = {oid: Relation(*rest) for oid, *rest in samples.execute(_RELATIONS)}
        self._lockers = tuple(name for (name,) in samples.execute(_LOCKERS, [UNTRIGGERED]))
        self._definitions = self._read_definitions()
        self._sequences = self._read_sequences()
        self._newest = max(self._relations, default=0)
        self._spans: list[Span] = []
        self._open: dict[tuple[int, str, int, str], Span] = {}
        self._wal: list[tuple[float, int]] = []
        self._disk: list[tuple[float, int]] = []
        self._logs: dict[Path, int] = {}
        self._sampled = 0.0
        script = resources.files(__package__).joinpath("observer.sql").read_text()
        samples.execute(script.format(newest=self._newest).encode())
        self._sample()
        self._measure_size()
        self._logs = {path: path.stat().st_size for path in self._logs}

    def role_parameters(self) -> dict[str, str]:
        """Return the parameters that the role needs."""
        try:
            self._sizes.execute("LOAD 'auto_explain'")
        except psycopg.Error:
            self._unseen.append("scans and row counts of queries: the image lacks auto_explain")
            return _LOGGING
        loaded = self._sizes.execute("SHOW session_preload_libraries").fetchall()[0][0]
        return _LOGGING | _PLANS | {"session_preload_libraries": f"{loaded},auto_explain"}

    def sample(self, ended: threading.Event) -> None:
        """Record the role's locks and the WAL position until the event is set."""
        while not ended.wait(INTERVAL):
            self._sample()
        self._sample()

    def measure_sizes(self, ended: threading.Event) -> None:
        """Record the database's size until the event is set. This takes a tenth of the time, however many files it has.

        The quickest recent measurement sets the pause, so that one delay on a busy node does not hide a statement.
        """
        durations: deque[float] = deque([0.0], maxlen=5)
        while not ended.wait(max(INTERVAL, 10 * min(durations))):
            began = time.monotonic()
            self._measure_size()
            durations.append(time.monotonic() - began)

    def finish(self) -> Measurements:
        """Remove the triggers, and return the measurements. Both threads must have ended."""
        self._samples.execute("DROP SCHEMA IF EXISTS pgherd_rehearsal CASCADE")
        files = {oid: file for oid, _, _, file in self._samples.execute(_RELATIONS) if oid in self._relations}
        return Measurements(
            relations=self._relations,
            files=files,
            spans=self._spans,
            wal=self._wal,
            disk=self._disk,
            lockers=self._lockers,
            opaque=tuple(opaque_uses(self._definitions | self._read_definitions())),
            sequences=self._sequences,
            unseen=tuple(self._unseen),
        )

    def records(self) -> Iterator[Record]:
        """Yield the role's records. The log is written later, and in its own time zone, so a last record shows both."""
        last = f"end of rehearsal {secrets.token_hex(4)}"
        now = self._samples.execute("SELECT extract(epoch FROM clock_timestamp())::float8").fetchall()[0][0]
        self._samples.execute("SET log_min_messages = warning")
        self._samples.execute(sql.SQL("DO {}").format(f"BEGIN RAISE LOG '{last}'; END"))
        for _ in attempts(LOGGED_WITHIN, pause=0.1):
            if logged := next((row.time for row in self._rows() if row.message == last), ""):
                break
            self._measure_size()
        else:
            raise InstanceError("the statements did not appear in the clone's log")
        offset = round((_as_utc(logged) - now) / TIME_ZONE_STEP) * TIME_ZONE_STEP
        for row in self._rows():
            if row.user == self._user and row.severity in ("LOG", "ERROR", "FATAL"):
                is_error = row.severity != "LOG"
                at = _as_utc(row.time) - offset
                statement = row.statement if is_error else ""
                yield Record(at, int(row.pid), row.transaction, is_error, row.message, statement)

    def _read_definitions(self) -> set[Definition]:
        return {Definition(*row) for row in self._samples.execute(_DEFINITIONS)}

    def _read_sequences(self) -> dict[str, list[str]]:
        names = {oid: relation.name for oid, relation in self._relations.items()}
        return {
            names[sequence]: [names[table] for table in tables if table in names]
            for sequence, tables in self._samples.execute(_SEQUENCES)
            if sequence in names
        }

    def _rows(self) -> Iterator[LogRow]:
        csv.field_size_limit(sys.maxsize)
        for path, start in self._logs.items():
            with path.open(encoding="utf-8", errors="replace", newline="") as file:
                file.seek(start)
                for columns in csv.reader(file):
                    if len(columns) > _LOG_COLUMNS[-1]:
                        yield LogRow(*(columns[position] for position in _LOG_COLUMNS))

    def _sample(self) -> None:
        at, wal, locks = self._samples.execute(_SAMPLE, [self._user, self._newest], prepare=True).fetchall()[0]
        for span in self._open.values():
            span.after = at
        present = {}
        for pid, transaction, relation, mode in locks:
            key = (pid, transaction, relation, mode)
            present[key] = self._open.get(key) or Span(*key, self._sampled, at, at)
        self._spans += [span for key, span in present.items() if key not in self._open]
        self._open = present
        self._sampled = at
        _note_change(self._wal, at, wal)

    def _measure_size(self) -> None:
        at, size, data, log = self._sizes.execute(_SIZE).fetchall()[0]
        if not log:
            raise InstanceError("the clone writes no CSV log. To fix: add csvlog to the parameter log_destination")
        self._logs.setdefault(Path(data, log), 0)
        _note_change(self._disk, at, size)


def _note_change(totals: list[tuple[float, int]], at: float, total: int) -> None:
    if not totals or totals[-1][1] != total:
        totals.append((at, total))


def _as_utc(logged: str) -> float:
    return datetime.fromisoformat(logged[:23]).replace(tzinfo=UTC).timestamp()
