"""Computes a digest of the catalogs that the operator manages. The operator reads them when it changes.

The digest covers the versions of rows instead of their content, so it reveals no password. It also covers the number of
writes: otherwise an object that is created and dropped between two readings would leave no trace.

A database needs its own login, which the server logs. So it is visited only after something has changed. Replicas
have no digest, but visit too: only a login shows that their copy of a database is usable.
"""

from __future__ import annotations

import contextlib
import hashlib
import re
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
    pg_is_in_recovery(),
    concat_ws(' ', {_versions("pg_authid", "pg_auth_members", "pg_database", "pg_db_role_setting", "pg_subscription")},
        {_versions("pg_shdescription")},
        (SELECT count(*) FROM pg_authid WHERE rolvaliduntil < now()), (SELECT sum(datconnlimit) FROM pg_database),
        pg_conf_load_time(),
        ARRAY(SELECT (slot_name, restart_lsn IS NULL) FROM pg_replication_slots WHERE NOT temporary ORDER BY 1)),
    (SELECT json_object_agg(datname, json_build_array(oid::text, CASE
        WHEN current_setting('track_counts')::bool OR pg_is_in_recovery()
        THEN concat_ws(' ', pg_stat_get_db_tuples_inserted(oid), pg_stat_get_db_tuples_updated(oid),
            pg_stat_get_db_tuples_deleted(oid))
        ELSE pg_current_wal_lsn()::text END))
     FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND datname NOT IN ('template0', 'template1')))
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
# An error at the login has no SQLSTATE.
_DAMAGE = re.compile(
    r"could not (open|read) (file|block|relation mapping)(?!.*Too many open files)|relation mapping file|invalid page"
    r"|not a valid data directory|database subdirectory|could not access directory|unexpected zero page"
)
_REBUILD = "pgherd rebuild for this member"
_REPLACE = f"pgherd switchover, and then {_REBUILD}. Without a healthy replica, restore a backup"
_READ_AT_LOGIN = (".", "PG_VERSION", "pg_filenode.map")

_Databases = dict[str, tuple[str, str]]
"""Name → OID, and a text that changes with each write."""


class _Visit(NamedTuple):
    """``activity`` is what showed from outside before the visit."""

    at: float = float("-inf")
    activity: str = ""
    versions: str = ""
    problem: str = ""
    is_damaged: bool = False


class CatalogDigest:
    """``login`` has the superuser's libpq keywords."""

    def __init__(self, data: Path, login: Mapping[str, str], pause: float = PAUSE) -> None:
        self._data, self._login, self._pause = data, login, pause
        self._visits: dict[str, _Visit] = {}
        self._is_replica = False

    def read(self, server: Connection) -> str:
        """Return the digest; empty on a replica. Raises Unavailable."""
        self._is_replica, shared, found = server.read_as_superuser(_SHARED, tuple[bool, str, _Databases | None])
        databases = found or {}
        self._visits = {name: self._visits.get(name, _Visit()) for name in sorted(databases)}
        began = time.monotonic()
        for name, last in sorted(self._visits.items(), key=lambda item: item[1].at):
            oid, writes = databases[name]
            activity = f"{shared} {writes} {self._files_changed(oid)}"
            is_due = last.problem or (activity != last.activity and began >= last.at + self._pause)
            if is_due and time.monotonic() < began + BUDGET:
                self._visits[name] = self._visit(name, activity)
        versions = [shared, *(visit.versions for visit in self._visits.values())]
        return "" if self._is_replica else hashlib.sha256(repr(versions).encode()).hexdigest()[:12]

    @property
    def unread(self) -> list[str]:
        """Describe the databases whose last visit has failed for a cause that may pass."""
        failed = ((name, one) for name, one in self._visits.items() if one.problem and not one.is_damaged)
        return [f"database {name} cannot be read: {one.problem}" for name, one in failed]

    @property
    def damaged(self) -> list[str]:
        """Describe the databases whose files the server cannot use."""
        fix = _REBUILD if self._is_replica else _REPLACE
        failed = ((name, one) for name, one in self._visits.items() if one.is_damaged)
        return [f"database {name} is damaged: {one.problem}. To fix: {fix}" for name, one in failed]

    def _files_changed(self, oid: str) -> list[float]:
        times = []
        for directory in (self._data / "base" / oid, *self._data.glob(f"pg_tblspc/*/*/{oid}")):
            for name in _READ_AT_LOGIN:
                with contextlib.suppress(OSError):
                    times.append((directory / name).stat().st_ctime)
        return times

    def _visit(self, database: str, activity: str) -> _Visit:
        try:
            with connect({**self._login, "dbname": database}, _OPTIONS) as connection:
                ((versions,),) = connection.execute(_INSIDE.encode()).fetchall()
        except psycopg.Error as error:
            first_line = str(error).partition("\n")[0]
            problem = first_line.rpartition("FATAL:")[2].strip()
            return _Visit(time.monotonic(), problem=problem, is_damaged=bool(_DAMAGE.search(str(error))))
        return _Visit(time.monotonic(), activity, versions)
