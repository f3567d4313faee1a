"""Finds out why PostgreSQL's replication workers fail, and removes the cause if it can.

No catalog holds a worker's error. So the copy of a table is repeated in a session of ours, and the error of the apply
worker is read from the target's log.
"""

from __future__ import annotations

import contextlib
import csv
import re
from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import NamedTuple

import psycopg

from pgdiagnosis import log_texts
from pgherd_instance.jobs.transfer.rows import direct, replication
from pgherd_instance.jobs.transfer.schema import remedies
from pgherd_instance.jobs.transfer.servers import failures
from pgherd_instance.jobs.transfer.servers.failures import Backoff
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgherd_instance.jobs.transfer.servers.tables import Table, name_of

COPYING = """
SELECT n.nspname, c.relname, (SELECT max(pid) FROM pg_stat_subscription WHERE subid = srsubid AND relid = srrelid)
FROM pg_subscription_rel JOIN pg_class c ON c.oid = srrelid JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE srsubstate = 'd' AND srsubid IN (SELECT subid FROM pg_stat_subscription WHERE subname = %s)
"""
LOG = """
SELECT pg_read_binary_file(file, greatest((pg_stat_file(file)).size - 1048576, 0), 1048576)
FROM pg_current_logfile('csvlog') file
"""
ENTRY = re.compile(r"^(?=\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d+ \S+,)", re.MULTILINE)
PROCESS, SEVERITY, SQLSTATE, MESSAGE, CONTEXT = 3, 11, 12, 13, 18
"""Columns of the CSV log."""
RESTARTS = 3
"""Observations with a failure after which it counts as repeated."""
QUIET = 5
"""Observations without a failure after which it is over."""


class LoggedError(NamedTuple):
    sqlstate: str
    message: str
    context: str


class ErrorFinder:
    """Watches the workers of one subscription. ``max_rate`` limits the bytes per second of a repeated copy."""

    def __init__(self, link: Link, max_rate: int) -> None:
        self._link = link
        self._reading = direct.Reading(max_rate=max_rate)
        self._workers: dict[str, int | None] = {}
        self._restarts: Counter[str] = Counter()
        self._problems: dict[str, str] = {}
        self._backoffs: dict[str, Backoff] = defaultdict(Backoff)
        self._errors: int | None = None
        self._failing_rounds = self._quiet_rounds = 0
        self._recopied: set[str] = set()

    def of_copies(self, unfinished: Sequence[Table]) -> str:
        """Return why a table cannot be copied, with the fix; empty if the copies proceed."""
        rows = self._link.target.run(COPYING, replication.name_of(self._link)).fetchall()
        workers = {name_of(schema, name): pid for schema, name, pid in rows}
        for name, pid in workers.items():
            if pid is None or pid != self._workers.get(name, pid):
                self._restarts[name] += 1
        self._workers = workers
        self._problems = {name: problem for name, problem in self._problems.items() if name in workers}
        for table in unfinished:
            if table.name in workers and self._restarts[table.name] >= RESTARTS and self._backoffs[table.name].is_due:
                with self._backoffs[table.name].attempt():
                    self._try(table)
        is_failing = self._keeps_failing()
        if self._problems:
            more = f" (and {len(self._problems) - 1} more tables)" if len(self._problems) > 1 else ""
            return min(self._problems.values()) + more
        return self._described("tables cannot be copied", last_error(self._link), None) if is_failing else ""

    def of_changes(self, replicated: Sequence[Table]) -> str:
        """Return why changes cannot be applied, with the fix; empty if a remedy was found."""
        link = self._link
        error = last_error(self._link)
        quoted = f"{error.message} {error.context}".split('"') if error else ()
        table = next((one for one in replicated if ".".join(one.parts) in quoted), None)
        if error and remedies.pin(link, error.sqlstate, error.context):
            return ""
        if error and table and not error.sqlstate.startswith(failures.TRANSIENT) and table.name not in self._recopied:
            # This skips the change. The new copy either succeeds, or its error has a remedy or a fix.
            self._recopied.add(table.name)
            replication.withdraw(link.source, [table])
            return ""
        return self._described(f"changes {f'of {table.name} ' if table else ''}cannot be applied", error, table)

    def _try(self, table: Table) -> None:
        link = self._link
        error = direct.try_table(self._link, table, self._reading)
        with replication.without_lock_timeout(link.target):  # the failing copy holds a lock
            if error and not remedies.apply(link, error, table):
                self._problems[table.name] = str(direct.refused(link, table, error))
                return
        self._problems.pop(table.name, None)
        self._restarts[table.name] = 0
        if error:
            self._failing_rounds = 0

    def _keeps_failing(self) -> bool:
        """True if copies fail for a reason that is not in their rows. The trials of these get their turn first."""
        errors = replication.failed_copies(self._link)
        if self._errors is not None and errors > self._errors:
            self._failing_rounds += 1
            self._quiet_rounds = 0
        else:
            self._quiet_rounds += 1
            if self._quiet_rounds >= QUIET:
                self._failing_rounds = 0
        self._errors = errors
        return self._failing_rounds > 2 * RESTARTS

    def _described(self, problem: str, error: LoggedError | None, table: Table | None) -> str:
        link = self._link
        if error is None:
            fix = f"look there for the errors of the subscription {replication.name_of(link)}"
            return f"{problem}, and pgherd cannot read the reason in the log of {link.target.server}{failures.FIX}{fix}"
        fix = failures.fix_for(error.sqlstate) + (f"; or pass --exclude-table {'.'.join(table.parts)}" if table else "")
        message = log_texts.error_message(error.message, error.sqlstate, error.context)
        return f"{problem}: {message}{failures.in_function(error.context)}{failures.FIX}{fix}"


def last_error(link: Link) -> LoggedError | None:
    """Return the newest error of the subscription's workers. Each logs its start with the subscription's name."""
    name = replication.name_of(link)
    workers = set()
    found = None
    for row in _log(link.target):
        if name in row[MESSAGE]:
            workers.add(row[PROCESS])
        if row[PROCESS] in workers and row[SEVERITY] != "LOG" and row[SQLSTATE][:2] not in ("00", "01", "57"):
            found = LoggedError(row[SQLSTATE], " ".join(row[MESSAGE].split()), row[CONTEXT])
    return found


def _log(target: Database) -> list[list[str]]:
    """Return the last entries; none if the server has no CSV log, or the user may not read it."""
    try:
        content = target.value(LOG) or b""
    except (psycopg.ProgrammingError, psycopg.errors.UndefinedFile):
        return []
    rows = []
    for entry in ENTRY.split(content.decode(errors="replace").replace("\0", ""))[1:]:
        with contextlib.suppress(csv.Error):
            rows.append(next(csv.reader(entry.splitlines(keepends=True))))
    return [row for row in rows if len(row) > CONTEXT]
