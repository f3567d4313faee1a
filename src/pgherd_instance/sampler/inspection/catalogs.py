"""Computes a digest of the catalogs that the operator manages. The operator reads them when it changes.

The digest covers the versions of rows instead of their content, so it reveals no password. It also covers the number of
writes: otherwise an object that is created and dropped between two readings would leave no trace.

A database needs its own login, which the server logs. So it is visited only after something has changed.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

import psycopg

from pgherd_instance.sampler.server import Connection, connect

PAUSE = 30.0
"""Least seconds between two visits of a database."""
BUDGET = 0.5
"""Seconds after which one reading starts no further visit."""


def _versions(*catalogs: str) -> str:
    """Return expressions whose values change with each write to these catalogs."""
    return ", ".join(
        f"(SELECT sum(xmin::text::bigint) FROM {name}), pg_stat_get_tuples_inserted('{name}'::regclass),"  # noqa: S608
        f" pg_stat_get_tuples_updated('{name}'::regclass)"
        for name in catalogs
    )


# An interrupted DROP DATABASE sets datconnlimit to -2 without a new version of the row.
_SHARED = f"""
SELECT json_build_array(
    concat_ws(' ', {_versions("pg_authid", "pg_auth_members", "pg_database", "pg_db_role_setting", "pg_subscription")},
        (SELECT count(*) FROM pg_authid WHERE rolvaliduntil < now()), (SELECT sum(datconnlimit) FROM pg_database),
        pg_conf_load_time(),
        ARRAY(SELECT (slot_name, restart_lsn IS NULL) FROM pg_replication_slots WHERE NOT temporary ORDER BY 1)),
    (SELECT json_object_agg(datname, json_build_array(oid::text, CASE
        WHEN current_setting('track_counts')::bool
        THEN concat_ws(' ', pg_stat_get_db_tuples_inserted(oid), pg_stat_get_db_tuples_updated(oid),
            pg_stat_get_db_tuples_deleted(oid))
        ELSE pg_current_wal_lsn()::text END))
     FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND datname NOT IN ('template0', 'template1')))
WHERE NOT pg_is_in_recovery()
"""  # noqa: S608
_INSIDE = f"""
SELECT concat_ws(' ',
    {_versions("pg_namespace", "pg_extension", "pg_default_acl", "pg_publication", "pg_publication_rel")},
    (SELECT sum(xmin::text::bigint) FROM pg_proc WHERE proname = 'user_lookup'))
"""  # noqa: S608
# The owner of a database can set most of these. session_replication_role keeps login triggers from firing.
_OPTIONS = (
    "-c search_path=pg_catalog -c role=none -c session_replication_role=replica -c statement_timeout=2s -c jit=off"
    " -c lock_timeout=100ms -c log_statement=none -c log_min_duration_statement=-1 -c log_disconnections=off"
    " -c pg_stat_statements.track=none"
)


class _Visit(NamedTuple):
    """``activity`` is what showed from outside before the visit."""

    at: float = float("-inf")
    activity: str = ""
    versions: str = ""
    problem: str = ""


class CatalogDigest:
    """``login`` has the superuser's libpq keywords."""

    def __init__(self, data: Path, login: Mapping[str, str], pause: float = PAUSE) -> None:
        self._data, self._login, self._pause = data, login, pause
        self._visits: dict[str, _Visit] = {}

    def read(self, server: Connection) -> str:
        """Return the digest; empty on a replica. Raises Unavailable."""
        shared, databases = server.read_as_superuser(
            f"""SELECT coalesce(({_SHARED}), '["", {{}}]')""", tuple[str, dict[str, tuple[str, str]]]
        )
        self._visits = {name: self._visits.get(name, _Visit()) for name in sorted(databases)}
        began = time.monotonic()
        for name, last in sorted(self._visits.items(), key=lambda item: item[1].at):
            oid, writes = databases[name]
            activity = f"{shared} {writes} {self._files_changed(oid)}"
            is_due = last.problem or (activity != last.activity and began >= last.at + self._pause)
            if is_due and time.monotonic() < began + BUDGET:
                self._visits[name] = self._visit(name, activity)
        versions = [shared, *(visit.versions for visit in self._visits.values())]
        return hashlib.sha256(repr(versions).encode()).hexdigest()[:12] if shared else ""

    @property
    def unread(self) -> list[str]:
        """Describe the databases whose last visit has failed."""
        return [f"database {name} cannot be read: {one.problem}" for name, one in self._visits.items() if one.problem]

    def _files_changed(self, oid: str) -> float:
        try:
            return (self._data / "base" / oid).stat().st_ctime
        except OSError:
            return 0.0

    def _visit(self, database: str, activity: str) -> _Visit:
        try:
            with connect({**self._login, "dbname": database}, _OPTIONS) as connection:
                ((versions,),) = connection.execute(_INSIDE.encode()).fetchall()
        except psycopg.Error as error:
            first_line = str(error).partition("\n")[0]
            return _Visit(time.monotonic(), problem=first_line.rpartition("FATAL:")[2].strip())
        return _Visit(time.monotonic(), activity, versions)
