"""Lets an upgrade skip ``pg_upgrade --check`` and the trial of the schema, if its upgrade check has just passed them.

``pgherd upgrade`` checks before it changes the manifest. These two take most of that time, and grow with the schema.

Invariant: a result serves one upgrade, and only while the server, its logical slots and each row of its catalogs are
the same as before those checks began. All other checks run again, and ``pg_upgrade`` repeats its own before it links.
"""

from __future__ import annotations

import hashlib
import logging
import time
from dataclasses import dataclass
from pathlib import Path

from psycopg import sql

from pgherd_instance.generations.journal import Journal
from pgherd_instance.postgres import sessions
from pgherd_instance.system import whole_files
from pgherd_instance.system.volume import VolumeLayout

logger = logging.getLogger(__name__)

RECORD = "passed-schema"
"""The file in the upgrade directory that has the fingerprint of the last schema that passed."""
VALID_FOR = 60.0
"""Seconds. The fingerprint lacks the files outside the data directory, such as those of tablespaces."""
_SERVER = """
SELECT pg_catalog.pg_postmaster_start_time()::text, ARRAY(
    SELECT ROW(slot_name, plugin, database)::text FROM pg_catalog.pg_replication_slots
    WHERE slot_type = 'logical' AND NOT temporary ORDER BY slot_name
)
"""
_CATALOGS = """
SELECT relname FROM pg_catalog.pg_class WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r'
AND relname NOT IN ('pg_statistic', 'pg_statistic_ext_data', 'pg_largeobject') ORDER BY relname
"""
# A new or changed row has a later xmin. VACUUM and ANALYZE update pg_class in place, and keep it.
_ROWS = sql.SQL("SELECT {}, count(*), sum(xmin::text::bigint) FROM {}")


@dataclass(frozen=True)
class SchemaChecks:
    """The checks of the schema within one job. Only a job that merely checks has a ``fingerprint``."""

    file: Path
    fingerprint: str = ""
    have_passed: bool = False

    @classmethod
    def begin(cls, layout: VolumeLayout, request: Journal, conninfo: str, *, only_checks: bool) -> SchemaChecks:
        """Use up the last result. Call this before the checks read the schema. Raises psycopg.Error."""
        file = layout.directory / RECORD
        recorded = file.read_text() if file.exists() and 0 <= time.time() - file.stat().st_mtime < VALID_FOR else ""
        file.unlink(missing_ok=True)
        if only_checks:
            return cls(file, _fingerprint(request, conninfo))
        have_passed = bool(recorded) and recorded == _fingerprint(request, conninfo)
        if have_passed:
            logger.info("the schema has not changed since it passed the upgrade check")
        return cls(file, have_passed=have_passed)

    def record_success(self) -> None:
        whole_files.write(self.file, self.fingerprint)


def _fingerprint(request: Journal, conninfo: str) -> str:
    with sessions.connect(conninfo) as server:
        facts: list[object] = [request.kind, request.target, server.execute(_SERVER).fetchall()]
        catalogs = [name for (name,) in server.execute(_CATALOGS)]
    rows = sql.SQL(" UNION ALL ").join(_ROWS.format(name, sql.Identifier("pg_catalog", name)) for name in catalogs)
    facts += [sorted(server.execute(rows).fetchall()) for server in sessions.in_each_database(conninfo)]
    return hashlib.sha256(repr(facts).encode()).hexdigest()
