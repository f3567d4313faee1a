"""The definitions of a masked copy, from pg_dump. They have no owners and no privileges."""

from __future__ import annotations

import re
import tempfile
from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path

from pgherd_instance.jobs.masking import catalog
from pgherd_instance.jobs.masking.snapshot import Snapshot
from pgherd_instance.jobs.one_database import dump
from pgherd_instance.jobs.one_database.server import output
from pgherd_instance.jobs.transfer.schema.definitions import OMITTED, Entry, parsed
from pgherd_instance.postgres import sessions
from pgjobs.dumps import own_objects

RELATION, POLICY = 1259, 3256
"""The OIDs of ``pg_class`` and ``pg_policy``."""
_OMITTED_KINDS = re.compile(
    "FOREIGN DATA WRAPPER|SERVER|USER MAPPING|FOREIGN TABLE|EVENT TRIGGER|STATISTICS DATA|BLOB.*|LARGE OBJECT.*"
)
_COUNTED_KINDS = ("TABLE", "FOREIGN TABLE", "VIEW", "MATERIALIZED VIEW", "FUNCTION")


@dataclass(frozen=True)
class Definitions:
    """The entries ``before`` and ``after`` the rows. ``relations`` are their OIDs, in the order of dependencies."""

    before: list[Entry] = field(default_factory=list)
    after: list[Entry] = field(default_factory=list)
    relations: list[int] = field(default_factory=list)
    dependents: list[Entry] = field(default_factory=list)
    """The tables, views and functions that need an omitted object."""


def read(programs: Path, snapshot: Snapshot, extensions: Collection[str]) -> Definitions:
    """Return the definitions in the snapshot, for a database with these extensions. Raises InstanceError."""
    policies = {(POLICY, oid) for oid, _ in catalog.role_policies(snapshot.connection)}
    has_logs = snapshot.connection.info.dbname == "postgres"
    definitions, omitted = Definitions(), set[str]()
    for entry in _entries(programs, snapshot):
        if own_objects.is_about_one(entry.statement, with_log_tables=has_logs):
            omitted.add(entry.number)
        elif _is_omitted(entry, extensions) or entry.address in policies or entry.needs & omitted:
            omitted.add(entry.number)
            if entry.kind in _COUNTED_KINDS:
                definitions.dependents.append(entry)
        else:
            (definitions.before if entry.early else definitions.after).append(entry)
            if entry.address[0] == RELATION:
                definitions.relations.append(entry.address[1])
    return definitions


def _is_omitted(entry: Entry, extensions: Collection[str]) -> bool:
    if entry.kind == "EXTENSION":
        return entry.name not in extensions
    return bool(_OMITTED_KINDS.fullmatch(entry.kind)) or entry.statement.startswith("COMMENT ON EXTENSION ")


def _entries(programs: Path, snapshot: Snapshot) -> list[Entry]:
    def run(program: str, *arguments: str) -> str:
        snapshot.progress += 1
        return b"".join(output([programs / program, *arguments], password=snapshot.credentials.password)).decode()

    schemas = (*dump.helper_schemas(snapshot.connection), own_objects.WORK_SCHEMAS)
    name = sessions.value(snapshot.connection, "SELECT pg_export_snapshot()")
    options = ["--schema-only", "--format=custom", "--encoding=UTF8", "--quote-all-identifiers", *OMITTED]
    options += [*(f"--exclude-schema={schema}" for schema in schemas), "--no-privileges", f"--snapshot={name}"]
    with tempfile.NamedTemporaryFile() as file:
        run("pg_dump", *options, "--no-password", f"--file={file.name}", f"--dbname={snapshot.conninfo}")
        return parsed(lambda *arguments: run("pg_restore", "--no-owner", *arguments, file.name), "the source")
