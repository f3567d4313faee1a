"""Copies the definitions of a database, one object at a time.

``pg_dump`` provides the statements. Each runs in one transaction with a record of its checksum, so none runs twice.
The records also show how the source has changed since: logical replication carries no DDL, and without a superuser
nothing can forbid it. New objects are added, and changed ones are replaced (:mod:`changes`).
"""

from __future__ import annotations

import contextlib
import hashlib
import logging
import re
import subprocess
import tempfile
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from typing import LiteralString

import psycopg
from psycopg import errors

from pgherd_instance.jobs.transfer import catalogs, tables
from pgherd_instance.jobs.transfer.request import PREFIX
from pgherd_instance.jobs.transfer.sides import Database, first_line
from pgherd_instance.system.errors import InstanceError

logger = logging.getLogger(__name__)

OMITTED = ("--no-publications", "--no-subscriptions", "--no-security-labels", "--no-tablespaces")
HEADER = re.compile(
    r"^--\n-- TOC entry (\d+) \(class \d+ OID \d+\)\n(?:-- Dependencies:(.*)\n)?"
    r"-- Name: (.*); Type: ([A-Z ]+); Schema: (.*); Owner: .*\n(?:-- Data Pos: .*\n)?--\n",
    re.MULTILINE,
)
TRAILER = re.compile(r"^(?:-- Completed on .*\n\n)?--\n-- PostgreSQL database dump complete\n--\n", re.MULTILINE)
NEXT_SETTINGS = re.compile(r"(?:\n+SET default_\w+ = [^\n]*;)*\s*\Z")
OWNERSHIP = re.compile(r"^ALTER [^\n]* OWNER TO [^\n]*;\Z", re.MULTILINE)
DROPS = re.compile(r"^(?:DROP|ALTER|CREATE OR REPLACE VIEW) .*?;$", re.MULTILINE | re.DOTALL)
OPTIONAL = frozenset({"ACL", "DEFAULT ACL", "COMMENT"})
"""Entries that may refer to an object that is not transferred."""
RECORD, DEFERRED = "definition:", "deferred:"
RESTORING: LiteralString = """
SET lock_timeout = 0; SET check_function_bodies = off; SET search_path = ''; SET session_replication_role = replica"""
"""The replica role keeps the source's event triggers from firing."""


@dataclass(frozen=True)
class Entry:
    """One object. An ``early`` one is needed before the rows arrive.

    ``number`` identifies it within one dump, and ``needs`` are the numbers of the entries that it depends on.
    """

    key: str
    kind: str
    statement: str = field(repr=False)
    early: bool
    schema: str
    name: str
    number: str
    needs: frozenset[str]

    @property
    def checksum(self) -> str:
        return hashlib.sha256(self.statement.encode()).hexdigest()[:32]

    @property
    def is_index(self) -> bool:
        return self.kind in ("INDEX", "CONSTRAINT")


class Definitions:
    """The definitions of one database. They are dumped again only if a catalog has changed."""

    def __init__(self) -> None:
        self._catalogs: catalogs.Fingerprint | None = None
        self._entries: list[Entry] = []

    def of(self, database: Database) -> list[Entry]:
        now = catalogs.fingerprint(database, self._catalogs)
        if now != self._catalogs:
            self._entries = dump(database)
        self._catalogs = now
        return self._entries


def dump(database: Database) -> list[Entry]:
    """Return the entries in the order of their dependencies. Raises InstanceError if pg_dump fails."""
    with archive(database) as file:
        return entries_of(database, file)


@contextlib.contextmanager
def archive(database: Database) -> Iterator[str]:
    """Dump the definitions into a temporary file, and yield its name."""
    excluded = [f"--exclude-schema={schema}" for schema in tables.own_schemas(database)]
    options = ["--schema-only", "--format=custom", "--encoding=UTF8", "--quote-all-identifiers", *OMITTED, *excluded]
    with tempfile.NamedTemporaryFile() as file:
        conninfo = database.server.conninfo(database.name)
        _run(database, "pg_dump", *options, "--lock-wait-timeout=10s", f"--file={file.name}", f"--dbname={conninfo}")
        yield file.name


def entries_of(database: Database, file: str) -> list[Entry]:
    """Read an :func:`archive`."""
    script = _run(database, "pg_restore", "--verbose", "--no-tablespaces", "--file=-", file)
    everything = _listed(_run(database, "pg_restore", "--list", file))
    early = _listed(_run(database, "pg_restore", "--list", "--section=pre-data", file))
    *_, end = TRAILER.finditer(script)
    _, *parts = HEADER.split(script[: end.start()])
    numbers = parts[::6]
    if sorted(numbers) != sorted(everything):
        raise InstanceError(
            f"the dump of {database} does not match its table of contents. To fix: report this as a bug"
        )
    entries: dict[str, Entry] = {}
    for number, needs, name, kind, schema, text in zip(*(parts[start::6] for start in range(6)), strict=True):
        if _is_omitted(kind, name):
            continue
        key = f"{kind} {name}"[:500] + ("" if schema == "-" else f" in schema {schema}")
        while key in entries:
            key += "+"
        statement = NEXT_SETTINGS.sub("", text).strip()
        # The target finds changed rows through the index of the replica identity.
        is_identity = kind in ("INDEX", "CONSTRAINT") and bool(re.search("PRIMARY KEY|REPLICA IDENTITY", statement))
        # Attaching a partition creates the indexes that it lacks, and their own entries would then fail.
        is_early = (number in early and kind != "TABLE ATTACH") or is_identity
        entries[key] = Entry(key, kind, statement, is_early, schema, name, number, frozenset((needs or "").split()))
    return list(entries.values())


def drop_statements(database: Database, file: str, entries: Collection[Entry]) -> list[str]:
    """Return the statements that drop these entries of the :func:`archive`, dependent objects first."""
    with tempfile.NamedTemporaryFile("w") as listing:
        listing.write("".join(f"{entry.number};\n" for entry in entries))
        listing.flush()
        script = _run(database, "pg_restore", "--clean", "--if-exists", f"--use-list={listing.name}", "--file=-", file)
    return DROPS.findall(script.partition("--\n-- Name: ")[0])


def checksum(entries: Sequence[Entry]) -> str:
    return hashlib.sha256("".join(sorted(entry.checksum for entry in entries)).encode()).hexdigest()


def missing(entries: Sequence[Entry], target: Database) -> list[Entry]:
    """Return the entries that the target lacks."""
    restored = target.group(RECORD)
    return [entry for entry in entries if entry.key not in restored]


def changed(entries: Sequence[Entry], target: Database) -> list[str]:
    """Return the keys of the objects that were altered or dropped since the target got them."""
    present = {entry.key: entry.checksum for entry in entries}
    return [key for key, recorded in target.group(RECORD).items() if present.get(key) != recorded]


def restore(entries: Sequence[Entry], target: Database, *, may_defer: bool = False) -> None:
    """Create the objects in a session of their own. Raises InstanceError with the object that failed.

    With ``may_defer``, a violated foreign key is left out. It refers to a table that is copied only at the switch.
    """
    if not entries:
        return
    with target.again() as database:
        database.session.execute(RESTORING)
        for entry in entries:
            try:
                _restore(entry, database)
            except psycopg.Error as error:
                if not (may_defer and isinstance(error, errors.ForeignKeyViolation)):
                    raise InstanceError(f"cannot create {entry.key} in {target}: {first_line(error)}") from None
                database.put(DEFERRED + entry.key, "true")


def _restore(entry: Entry, target: Database) -> None:
    with target.session.transaction():
        target.put(RECORD + entry.key, entry.checksum)
        # Only a superuser can assign every owner.
        for statement in (entry.statement, OWNERSHIP.sub("", entry.statement)):
            try:
                with target.session.transaction():
                    target.session.execute(statement.encode())
                return
            except errors.DuplicateSchema:  # the operator has created it
                return
            except psycopg.ProgrammingError as error:
                is_denied = isinstance(error, errors.InsufficientPrivilege) and bool(OWNERSHIP.search(statement))
                if entry.kind not in OPTIONAL and not is_denied:
                    raise
                logger.warning("%s is not copied completely to %s: %s", entry.key, target, first_line(error))


def _is_omitted(kind: str, name: str) -> bool:
    if kind == "EXTENSION" or (kind == "COMMENT" and name.startswith("EXTENSION ")):
        return not tables.is_transferred(name.removeprefix("EXTENSION ").strip('"'))
    return kind in ("TRIGGER", "EVENT TRIGGER") and f" {PREFIX}" in f" {name}"


def _listed(listing: str) -> set[str]:
    return set(re.findall(r"^(\d+);", listing, re.MULTILINE))


def _run(database: Database, program: str, *arguments: str) -> str:
    server = database.server
    done = subprocess.run(
        [str(server.programs / program), *arguments], env=server.environment, capture_output=True, check=False
    )
    if done.returncode:
        lines = done.stderr.decode(errors="replace").splitlines()
        reason = next((line for line in lines if "error" in line), f"{program} exited with status {done.returncode}")
        raise InstanceError(f"cannot read the definitions of {database}: {reason}")
    return done.stdout.decode()
