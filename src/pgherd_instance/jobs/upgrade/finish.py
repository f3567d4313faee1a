"""Last step of a switch. After an upgrade, it updates extensions and statistics, and deletes the old directory.

Runs after the promotion, while clients are already connected. It is safe to repeat, and the supervisor repeats it
until it succeeds.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import pgjobs
from pgarchive.system.progress import Progress, listening
from pgherd_instance.dcs.reports import report_progress, report_switch
from pgherd_instance.generations import journal, unsent_wal
from pgherd_instance.generations.journal import Journal, Kind, Phase
from pgherd_instance.jobs.upkeep import analyze, extensions
from pgherd_instance.postgres import connection, sessions
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.postgres.restarts import repeat_after_restart
from pgherd_instance.system import lock, supervision

if TYPE_CHECKING:
    from pgherd_instance.dcs.client import Dcs

TABLES = "SELECT count(*) FROM pg_catalog.pg_class WHERE relkind IN ('r', 'm')"


def is_due(layout: InstanceLayout) -> bool:
    entry = journal.read(layout)
    return entry is not None and entry.phase is Phase.FINISH


def request_backup(layout: InstanceLayout) -> None:
    """Request the full backup with which the new archive begins.

    Call this before the promotion starts a backup. One that began before the request does not satisfy it.
    """
    if layout.archiver.is_dir():
        layout.backup_needed.touch()


def main(_: Sequence[str]) -> int:
    """Finish the upgrade or restore, if one is pending. Return the exit status."""
    layout = InstanceLayout.configured(connection.patroni())
    unfinished = layout.directory / lock.UNFINISHED
    if not is_due(layout):
        unfinished.unlink(missing_ok=True)
        return 0
    # An earlier run survives a restart, and each promotion starts another.
    with lock.locked(layout.directory / lock.FINISHING):
        unfinished.touch()
        if not repeat_after_restart(sessions.local(), _finish):
            return 1
        unfinished.unlink()
        return 0


def _finish() -> bool:
    """Run the remaining steps, if the journal still needs them. Raises psycopg.Error, OSError."""
    patroni = connection.patroni()
    layout = InstanceLayout.configured(patroni)
    entry = journal.read(layout)
    if entry is None or entry.phase is not Phase.FINISH:
        return True
    unsent_wal.keep(layout, entry)
    if entry.kind is Kind.RESTORE:
        # Imported on demand: the role change callback imports this module, and needs nothing of the archive.
        from pgherd_instance.jobs.restore import restore_in_place

        _end(layout, entry, restore_in_place.finish(entry), patroni)
        return True
    outdated = extensions.update(sessions.local())
    errors = [f"database {name}: {problem}" for name, problems in outdated.items() for problem in problems]
    if entry.kind is Kind.IN_PLACE or layout.unanalyzed.exists():
        with listening(lambda line: report_progress(layout, _dcs(patroni), line)):
            errors += _update_statistics(entry.target)
        layout.unanalyzed.unlink(missing_ok=True)
    delete_scratch(layout.old)
    since = "again, with all writes since the upgrade" if entry.kind is Kind.ROLLBACK else "after the upgrade"
    message = "; ".join([f"PostgreSQL {entry.target} is running {since}", *errors])
    _end(layout, entry, message, patroni)
    return True


def _end(layout: InstanceLayout, entry: Journal, message: str, patroni: Mapping[str, Any]) -> None:
    # A restart may have interrupted the requested backup.
    supervision.schedule_backup_check()
    journal.write(layout, entry.at(Phase.DONE, message))
    report_switch(layout, _dcs(patroni), entry.operation, pgjobs.Phase.DONE, message)


def _dcs(patroni: Mapping[str, Any]) -> Dcs:
    # Imported on demand: the role change callback imports this module, and needs nothing of Patroni.
    from pgherd_instance.dcs.client import Dcs

    return Dcs(patroni)


def analyze_options(major: str) -> tuple[tuple[str, ...], ...]:
    """Return the options for each call of ``vacuumdb``. Each stage covers all tables before the next one refines it.

    From version 18 on, ``pg_upgrade`` preserves statistics. The first stage would make them worse, so it is limited to
    tables that have none.
    """
    if int(major) < 18:
        return (("--analyze-in-stages",),)
    return ("--analyze-in-stages", "--missing-stats-only"), ("--analyze-only",)


def _update_statistics(major: str) -> list[str]:
    """Analyze all databases and return the errors."""
    tables = sum(sessions.value(server, TABLES) for server in sessions.in_each_database(sessions.local()))
    failed = sorted({name for one in analyze_options(major) for name in analyze.analyze(one, _progress(one, tables))})
    analyze.report(failed)
    return [f"database {name}: statistics are incomplete" for name in failed]


def _progress(options: Sequence[str], tables: int) -> Progress:
    if "--missing-stats-only" in options:
        return Progress("collecting missing statistics", 0, unit="tables")
    if "--analyze-in-stages" in options:
        return Progress("collecting statistics in three passes", 3 * tables, unit="tables")
    return Progress("refreshing statistics", tables, unit="tables")
