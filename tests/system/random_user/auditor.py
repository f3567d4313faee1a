"""Asks the real systems whether a cluster is what its manifest says.

It is the independent judge of the status. So it imports nothing of pgherd, and never reads the resource's status.
"""

from __future__ import annotations

import base64
import contextlib
import select
import time
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import urllib3

from tests.support.kube.api_client import Api, ApiRefusal

TABLE = "CREATE TABLE audits (mark text PRIMARY KEY)"
"""The cluster's first database must have it."""
ROW_ARRIVES_WITHIN = 3.0
"""Seconds. A slow machine can look like a fault, so callers repeat the audit."""
FLAGS = {"superuser": "rolsuper", "createdb": "rolcreatedb", "createrole": "rolcreaterole", "bypassrls": "rolbypassrls"}
PROTECTING = ("archive_command", "fsync", "full_page_writes", "synchronous_commit", "synchronous_standby_names")
ERRORS_IN_FILES = """
    SELECT error FROM pg_file_settings WHERE error IS NOT NULL
    UNION ALL SELECT error FROM pg_hba_file_rules WHERE error IS NOT NULL"""
UNREAD_MESSAGES = "SELECT count(*) FROM pg_logical_slot_peek_changes(%s, NULL, NULL) WHERE data LIKE %s"
ANSWERS_WITHIN = 5
SENTINELS = "basebackups_005/*_sentinel.json"
SEGMENTS = f"wal_005/{'?' * 24}.lz4"
UNREADABLE = (psycopg.Error, ApiRefusal, urllib3.exceptions.HTTPError, LookupError, OSError)


def patroni_of(spec: dict[str, Any]) -> dict[str, Any]:
    """Return ``spec.patroni`` with the defaults that the manual promises."""
    return {"ttl": 30, "synchronous_mode": True, **spec.get("patroni", {})}


@dataclass
class Auditor:
    """``secret_of`` gives the name of a role's Secret, and ``data_of`` the data directory of a pod.

    ``archive`` is the folder of an archive that no restore or rollback has branched.
    """

    api: Api
    name: str
    secret_of: Callable[[str], str]
    data_of: Callable[[str], Path]
    standby: str = ""
    archive: Path | None = None

    def find_fault(self) -> str:
        """Return the first difference, or '' if there is none. Whatever cannot be read is one."""
        spec = self._spec(self.name)
        inside = (self._roles, self._databases, self._slots)
        for check in (self._objects, self._members, *inside, self._logins, self._replication, self._backups):
            try:
                if found := next(check(spec), ""):
                    return found
            except UNREADABLE as error:
                return f"{check.__name__.lstrip('_')}: {error!r}"
        return ""

    def _objects(self, spec: dict[str, Any]) -> Iterator[str]:
        if self._get("apps/v1", "statefulsets", self.name)["spec"]["replicas"] != spec["numberOfInstances"]:
            yield "the StatefulSet has another size"
        self._get("policy/v1", "poddisruptionbudgets", f"postgres-{self.name}-pdb")
        if self._get("batch/v1", "cronjobs", f"logical-backup-{self.name}")["spec"].get("suspend"):
            yield "the dumps are suspended"
        has_pooler_pods = spec["enableConnectionPooler"] and not spec.get("connectionPooler", {}).get("sidecar")
        if has_pooler_pods and not self._get("apps/v1", "deployments", f"{self.name}-pooler")["spec"]["replicas"]:
            yield "the pooler has no pods"

    def _backups(self, _: dict[str, Any]) -> Iterator[str]:
        if self.archive is None:
            return
        starts = [_segment(file.name.removeprefix("base_")) for file in self.archive.glob(SENTINELS)]
        stored = {_segment(file.name) for file in self.archive.glob(SEGMENTS)}
        if not starts:
            yield "there is no base backup"
        elif missing := set(range(max(starts), max(stored))) - stored:
            yield f"segment {min(missing):X} is missing after the newest base backup"

    def _members(self, spec: dict[str, Any]) -> Iterator[str]:
        database, owner = next(iter(spec["databases"].items()))
        for pod, address in self._addresses(self.name).items():
            if self.data_of(pod).stat().st_mode & 0o027:
                yield f"PostgreSQL would refuse the mode of the data directory of {pod}"
            dynamic = self.api.pool.request("GET", f"http://{address}:8008/config").json()
            if dynamic.get("pause") or dynamic["ttl"] != patroni_of(spec)["ttl"]:
                yield "Patroni's configuration is not the declared one"
            with self._connect(address, "postgres") as session:
                yield from (f"{pod} could not start: {error}" for (error,) in session.execute(ERRORS_IN_FILES))
                altered = session.execute("SELECT name FROM pg_settings WHERE sourcefile LIKE '%auto.conf'")
                yield from (f"{name} is overridden on {pod}" for (name,) in altered if name in PROTECTING)
            with self._connect(address, owner, database) as session:
                for name, declared in spec["postgresql"]["parameters"].items():
                    if (value := _value(session, "SELECT current_setting(%s)", name)) != str(declared):
                        yield f"{name} is {value} on {pod}"
                if not session.pgconn.used_password:
                    yield f"{pod} asks for no password"
            self._connect(address, "standby", replication="true").close()
            for prepared in spec.get("preparedDatabases", {}):
                self._connect(address, "postgres", prepared).close()

    def _roles(self, spec: dict[str, Any]) -> Iterator[str]:
        with self._connect(self._service(""), "postgres") as session:
            for role, declared in spec["users"].items():
                for flag, column in FLAGS.items():
                    if _value(session, f"SELECT {column} FROM pg_roles WHERE rolname = %s", role) != (flag in declared):
                        yield f"{flag} of {role} is not as declared"

    def _databases(self, spec: dict[str, Any]) -> Iterator[str]:
        for database, owner in spec["databases"].items():
            with self._connect(self._service(""), "postgres", database) as session:
                query = "SELECT datdba::regrole::text FROM pg_database WHERE datname = current_database()"
                if _value(session, query) != owner:
                    yield f"{database} has another owner"
        for database, prepared in spec.get("preparedDatabases", {}).items():
            with self._connect(self._service(""), "postgres", database) as session:
                installed = _value(session, "SELECT array_agg(extname::text) FROM pg_extension")
                yield from (f"{database} lacks {name}" for name in prepared["extensions"] if name not in installed)
                if not _value(
                    session, "SELECT pg_has_role(%s, %s, 'USAGE')", f"{database}_writer", f"{database}_reader"
                ):
                    yield f"the writers of {database} cannot read"

    def _slots(self, spec: dict[str, Any]) -> Iterator[str]:
        """No consumer runs, so each logical slot must still have the message with its name."""
        for name, slot in (patroni_of(spec).get("slots") or {}).items():
            with self._connect(self._service(""), "postgres", slot["database"]) as session:
                if not _value(session, UNREAD_MESSAGES, name, f"%prefix: {name},%"):
                    yield f"the slot {name} has lost an unread change"

    def _logins(self, spec: dict[str, Any]) -> Iterator[str]:
        database = next(iter(spec["databases"]))
        services = {"": True, "-repl": spec["numberOfInstances"] > 1, "-pooler": spec["enableConnectionPooler"]}
        for suffix in filter(services.get, services):
            for role in spec["users"]:
                with contextlib.closing(self._connect(self._service(suffix), role, database)) as session:
                    if _is_read_only(session) != (suffix == "-repl"):
                        yield f"{role} gets the wrong kind of session at {self.name}{suffix}"

    def _replication(self, spec: dict[str, Any]) -> Iterator[str]:
        database, mark = next(iter(spec["databases"])), uuid.uuid4().hex
        with self._connect(self._service(""), "postgres", database) as session:
            confirming = _value(
                session, "SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')"
            )
            if patroni_of(spec)["synchronous_mode"] and spec["numberOfInstances"] > 1 and not confirming:
                yield "commits wait for no replica"
            session.execute("SET synchronous_commit = local")
            session.execute("INSERT INTO audits VALUES (%s)", [mark])
        deadline = time.monotonic() + ROW_ARRIVES_WITHIN
        for pod, address in (
            self._addresses(self.name) | (self._addresses(self.standby) if self.standby else {})
        ).items():
            with self._connect(address, "postgres", database) as session:
                while not _value(session, "SELECT count(*) FROM audits WHERE mark = %s", mark):
                    if time.monotonic() > deadline:
                        yield f"a new row does not reach {pod}"
                        break
                    time.sleep(0.1)

    def _get(self, group: str, plural: str, name: str) -> Any:
        return self.api.get(f"{self.api.root(group)}/{plural}/{name}")

    def _spec(self, cluster: str) -> dict[str, Any]:
        return self._get("acid.zalan.do/v1", "postgresqls", cluster)["spec"]

    def _service(self, suffix: str) -> str:
        return self._get("v1", "services", self.name + suffix)["spec"]["clusterIP"]

    def _addresses(self, cluster: str) -> dict[str, str]:
        pods = (f"{cluster}-{ordinal}" for ordinal in range(self._spec(cluster)["numberOfInstances"]))
        return {pod: self._get("v1", "pods", pod)["status"]["podIP"] for pod in pods}

    def _connect(self, host: str, role: str, database: str = "postgres", **options: str) -> psycopg.Connection[Any]:
        secret = self._get("v1", "secrets", self.secret_of(role))["data"]
        user, password = (base64.b64decode(secret[key]).decode() for key in ("username", "password"))
        login = {
            "host": host,
            "dbname": database,
            "user": user,
            "password": password,
            "connect_timeout": ANSWERS_WITHIN,
        }
        return psycopg.connect(**login, **options, autocommit=True, prepare_threshold=None)


def _is_read_only(session: psycopg.Connection[Any]) -> bool:
    """Raises TimeoutError. A paused pooler can accept a login, and then no timeout of the server applies."""
    connection = session.pgconn
    connection.send_query(b"SHOW transaction_read_only")
    while connection.is_busy():
        if not select.select([connection.socket], [], [], ANSWERS_WITHIN)[0]:
            raise TimeoutError("a query gets no answer")
        connection.consume_input()
    result = connection.get_result()
    if not result.ntuples:
        raise psycopg.OperationalError(result.error_message.decode())
    return result.get_value(0, 0) == b"on"


def _segment(name: str) -> int:
    """Return the number of the 16 MB segment with whose name ``name`` begins."""
    return int(name[8:16], 16) * 256 + int(name[16:24], 16)


def _value(session: psycopg.Connection[Any], query: str, *arguments: str) -> Any:
    return session.execute(query, arguments or None).fetchall()[0][0]
