"""Reads the definitions of a database, one object at a time.

``pg_dump`` provides the statements. :mod:`restore` runs each in one transaction with a record of its checksum.
The records also show how the source has changed since: logical replication carries no DDL, and without a superuser
nothing can forbid it. New objects are added, and changed ones are replaced (:mod:`follow.changes`).
"""

from __future__ import annotations

import contextlib
import hashlib
import re
import subprocess
import tempfile
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from psycopg import sql

from pgherd_instance.jobs.transfer.schema import catalogs
from pgherd_instance.jobs.transfer.servers import left_out
from pgherd_instance.jobs.transfer.servers.failures import Failure
from pgherd_instance.jobs.transfer.servers.sides import MORE_SESSIONS, Database
from pgherd_instance.system.errors import FixableError, InstanceError
from pgjobs.dumps.column_versions import without_versions
from pgjobs.transfer import PREFIX

OMITTED = ("--no-publications", "--no-subscriptions", "--no-security-labels", "--no-tablespaces")
HEADER = re.compile(
    r"^--\n-- TOC entry (\d+) \(class (\d+) OID (\d+)\)\n(?:-- Dependencies:(.*)\n)?"
    r"-- Name: (.*); Type: ([A-Z ]+); Schema: (.*); Owner: .*\n(?:-- Data Pos: .*\n)?--\n",
    re.MULTILINE,
)
TRAILER = re.compile(r"^(?:-- Completed on .*\n\n)?--\n-- PostgreSQL database dump complete\n--\n", re.MULTILINE)
NEXT_SETTINGS = re.compile(r"(?:\n+SET default_\w+ = [^\n]*;)*\s*\Z")
DROPS = re.compile(r"^(?:DROP|ALTER|CREATE OR REPLACE VIEW) .*?;$", re.MULTILINE | re.DOTALL)
OPTIONAL = frozenset({"ACL", "DEFAULT ACL", "COMMENT"})
"""Entries that may refer to an object that is not transferred."""
NAMES = """
SELECT n.nspname, c.relname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.oid = ANY (%s::oid[]) AND c.relkind IN ('r', 'p') AND n.nspname <> ALL (%s)
"""


@dataclass(frozen=True)
class Entry:
    """One object. An ``early`` one is needed before the rows arrive.

    ``number`` identifies it within one dump, and ``needs`` are the numbers of the entries that it depends on.
    ``address`` is its place in the catalogs; privileges, comments and attachments have the catalog 0.
    """

    key: str
    kind: str
    statement: str = field(repr=False)
    early: bool
    schema: str
    name: str
    number: str
    needs: frozenset[str]
    address: left_out.Address = (0, 0)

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
        self._offered = frozenset[str]()
        self.entries: list[Entry] = []

    def of(self, database: Database) -> list[Entry]:
        now = catalogs.fingerprint(database, self._catalogs)
        offered = database.server.selection.extensions()
        if (now, offered) != (self._catalogs, self._offered):
            with MORE_SESSIONS:
                self.entries = dump(database)
        self._catalogs = now
        self._offered = offered
        return self.entries


def dump(database: Database) -> list[Entry]:
    """Return the entries that move, in the order of their dependencies. Raises InstanceError if pg_dump fails."""
    staying = {address for cause in left_out.causes(database) for address in cause.objects}
    with archive(database, [oid for catalog, oid in staying if catalog == left_out.RELATION]) as file:
        entries = entries_of(database, file)
    numbers = {entry.number for entry in entries if entry.address in staying}
    for entry in entries:
        if not entry.address[0] and entry.needs & numbers:
            numbers.add(entry.number)
    return [entry for entry in entries if entry.number not in numbers]


@contextlib.contextmanager
def archive(database: Database, without: Sequence[int] = ()) -> Iterator[str]:
    """Dump the definitions into a temporary file, and yield its name.

    pg_dump locks each table, which needs a privilege. So it skips excluded schemas, and the tables with these OIDs.
    """
    schemas = left_out.schemas(database)
    excluded = [f"--exclude-schema={PREFIX}*", *(f"--exclude-schema={sql.Identifier(s).as_string()}" for s in schemas)]
    names = database.run(NAMES, list(without), schemas).fetchall() if without else ()
    excluded += [f"--exclude-table={sql.Identifier(*parts).as_string()}" for parts in names]
    options = ["--schema-only", "--format=custom", "--encoding=UTF8", "--quote-all-identifiers", *OMITTED, *excluded]
    with tempfile.NamedTemporaryFile() as file:
        conninfo = database.server.conninfo(database.name)
        _run(database, "pg_dump", *options, "--lock-wait-timeout=10s", f"--file={file.name}", f"--dbname={conninfo}")
        yield file.name


def programs_for(own: Path, major: int) -> Path | None:
    """Return the folder with a pg_dump that reads this version: ``own``, or that of a newer one beside it."""

    def version(folder: Path) -> int:
        return int(found[0]) if (found := re.match(r"\d+", folder.parent.name)) else 0

    if not 0 < version(own) < major:
        return own
    newer = [file.parent for file in own.parent.parent.glob("*/bin/pg_dump") if version(file.parent) >= major]
    return min(sorted(newer, reverse=True), key=version, default=None)


def entries_of(database: Database, file: str) -> list[Entry]:
    """Read an :func:`archive`."""
    entries = parsed(lambda *arguments: _run(database, "pg_restore", *arguments, file), str(database))
    return [
        replace(entry, early=_is_early(entry))
        for entry in entries
        if entry.kind not in ("TRIGGER", "EVENT TRIGGER") or f" {PREFIX}" not in f" {entry.name}"
    ]


def _is_early(entry: Entry) -> bool:
    # The target finds changed rows through the index of the replica identity.
    is_identity = entry.is_index and bool(re.search("PRIMARY KEY|REPLICA IDENTITY", entry.statement))
    # Attaching a partition creates the indexes that it lacks, and their own entries would then fail.
    return (entry.early and entry.kind != "TABLE ATTACH") or is_identity


def parsed(pg_restore: Callable[..., str], database: str) -> list[Entry]:
    """Return the entries of the archive that ``pg_restore`` reads. Those of the section pre-data are early."""
    script = pg_restore("--verbose", "--no-tablespaces", "--file=-")
    script = b"".join(without_versions([script.encode()])).decode()
    everything = _listed(pg_restore("--list"))
    early = _listed(pg_restore("--list", "--section=pre-data"))
    *_, end = TRAILER.finditer(script)
    _, *parts = HEADER.split(script[: end.start()])
    numbers = parts[::8]
    if sorted(numbers) != sorted(everything):
        raise FixableError(f"the dump of {database} does not match its table of contents", "report this as a bug")
    entries: dict[str, Entry] = {}
    for start in range(0, len(parts), 8):
        number, catalog, oid, needs, name, kind, schema, text = parts[start : start + 8]
        key = f"{kind} {name}"[:500] + ("" if schema == "-" else f" in schema {schema}")
        while key in entries:
            key += "+"
        statement = NEXT_SETTINGS.sub("", text).strip()
        needed = frozenset((needs or "").split())
        address = (int(catalog), int(oid))
        entries[key] = Entry(key, kind, statement, number in early, schema, name, number, needed, address)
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
    restored = target.state.definitions.all()
    return [entry for entry in entries if entry.key not in restored]


def changed(entries: Sequence[Entry], target: Database) -> list[str]:
    """Return the keys of the objects that were altered or dropped since the target got them."""
    present = {entry.key: entry.checksum for entry in entries}
    return [key for key, recorded in target.state.definitions.all().items() if present.get(key) != recorded]


def _listed(listing: str) -> set[str]:
    return set(re.findall(r"^(\d+);", listing, re.MULTILINE))


def _run(database: Database, program: str, *arguments: str) -> str:
    server = database.server
    if not (programs := programs_for(server.programs, database.major)):
        raise Failure(
            f"this cluster's image has no pg_dump for {database}", f"use an image with PostgreSQL {database.major}"
        )
    done = subprocess.run(
        [str(programs / program), *arguments], env=server.environment, capture_output=True, check=False
    )
    if done.returncode:
        lines = done.stderr.decode(errors="replace").splitlines()
        reason = next((line for line in lines if "error" in line), f"{program} exited with status {done.returncode}")
        raise InstanceError(f"cannot read the definitions of {database}: {reason}")
    return done.stdout.decode()
