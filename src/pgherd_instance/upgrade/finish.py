"""After the promotion of an upgraded primary: statistics, extensions, and the former folder goes.

Clients work already. A crash repeats all of it, which harms nothing.

The planner's statistics after an upgrade, which clients need for fast queries.
"""

from __future__ import annotations

import logging
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from typing import Any

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from pgherd_instance.bootstrap.post_init import UPDATED_HERE
from pgherd_instance.server import connection, passwords
from pgherd_instance.upgrade import journal
from pgherd_instance.upgrade.journal import Journal, Phase
from pgherd_instance.upgrade.place import Place, remove
from pgherd_instance.upgrade.store import Store

logger = logging.getLogger(__name__)

DATABASES = "SELECT datname FROM pg_catalog.pg_database WHERE datallowconn ORDER BY datname"
OUTDATED = """
SELECT extname FROM pg_catalog.pg_extension JOIN pg_catalog.pg_available_extensions ON name = extname
WHERE default_version <> extversion
"""


def is_due(place: Place) -> bool:
    entry = journal.read(place)
    return entry is not None and entry.phase is Phase.FINISH


def begin() -> None:
    """In a session of its own: Patroni ends a running callback when a newer event comes."""
    subprocess.Popen(
        [sys.executable, "-m", "pgherd_instance", "finish-upgrade"], stdin=subprocess.DEVNULL, start_new_session=True
    )


def main(_: Sequence[str]) -> int:
    """Returns the exit status of the program."""
    patroni = connection.patroni()
    place, entry = Place.configured(patroni), journal.read(Place.configured(patroni))
    if entry is None or entry.phase is not Phase.FINISH:
        return 0
    server = connection.local()
    if entry.moment:
        # Those that the pods log in with may have been others then.
        passwords.keep(make_conninfo(**server), connection.roles())
        _end(place, entry, f"the data of {entry.moment} serve", patroni)
        return 0
    complaints = _update_extensions(make_conninfo(**server))
    if not entry.logical:  # else they were made beforehand
        complaints += update_statistics(server, entry.target)
    remove(place.old)
    since = "again, with all that was written since" if entry.beside else "since the upgrade"
    message = "; ".join([f"PostgreSQL {entry.target} serves {since}", *complaints])
    _end(place, entry, message, patroni)
    return 0


def _end(place: Place, entry: Journal, message: str, patroni: Mapping[str, Any]) -> None:
    """The archive of the new data begins with a full backup."""
    _ask_for_a_backup(place)
    journal.write(place, entry.at(Phase.DONE, message))
    Store(patroni).report(entry.report("done", message))


def _update_extensions(conninfo: str) -> list[str]:
    """What could not be updated; its former version goes on. Some are updated after each promotion, so also now."""
    complaints = []
    with psycopg.connect(conninfo, autocommit=True) as server:
        databases = [str(name) for (name,) in server.execute(DATABASES).fetchall()]
    for database in databases:
        with psycopg.connect(make_conninfo(conninfo, dbname=database), autocommit=True) as server:
            outdated = {str(extension) for (extension,) in server.execute(OUTDATED).fetchall()}
            for extension in sorted(outdated - UPDATED_HERE):
                try:
                    server.execute(sql.SQL("ALTER EXTENSION {} UPDATE").format(sql.Identifier(extension)))
                except psycopg.Error as error:
                    complaints.append(
                        f"extension {extension} of {database}: {error.diag.message_primary or str(error).strip()}"
                    )
                    logger.warning("%s", complaints[-1])
    return complaints


def _ask_for_a_backup(place: Place) -> None:
    """The schedule of backups looks for this file."""
    archiver = place.data.with_name("archiver")
    if archiver.is_dir():
        (archiver / "backup-wanted").touch()


def analyze_options(major: str) -> tuple[tuple[str, ...], ...]:
    """Options of ``vacuumdb``, one call after the other. Each stage makes better plans for all tables before the next
    one begins.

    ``pg_upgrade`` carries statistics over from 18 on. The first stage would replace these by worse ones, so it is only
    for tables without any.
    """
    if int(major) < 18:
        return (("--analyze-in-stages",),)
    return ("--analyze-in-stages", "--missing-stats-only"), ("--analyze-only",)


def update_statistics(server: dict[str, str], major: str) -> list[str]:
    """What went wrong; ``server``: libpq's keywords."""
    environment, complaints = {**os.environ, "PGPASSWORD": server.pop("password")}, []
    for options in analyze_options(major):
        analyze = ["vacuumdb", "--all", *options, "--quiet", "--maintenance-db", make_conninfo(**server)]
        if status := subprocess.run(analyze, env=environment, stdin=subprocess.DEVNULL).returncode:
            complaints.append(f"vacuumdb --all {' '.join(options)} ended with {status}; run it again")
    return complaints
