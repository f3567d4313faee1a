"""The statements and rows of a masked copy. A receiver and a file get the same ones."""

from __future__ import annotations

import re
from collections.abc import Collection, Generator, Iterable, Iterator
from dataclasses import dataclass, field

from pgherd_instance.jobs.masking import catalog, definitions, snapshot
from pgherd_instance.jobs.masking.definitions import Definitions
from pgherd_instance.jobs.masking.snapshot import Snapshot
from pgherd_instance.jobs.masking.stop import Stop
from pgherd_instance.jobs.masking.survey import path_setting, survey
from pgherd_instance.jobs.one_database.server import Server
from pgherd_instance.jobs.transfer.schema.definitions import Entry
from pgherd_instance.system.errors import InstanceError
from pgjobs.masking import rules
from pgjobs.masking.check import Check
from pgjobs.masking.protocol import Masking
from pgjobs.masking.tables import Table
from pgjobs.sql_quoting import identifier, literal

STALLED_AFTER = 300.0
"""Seconds without progress after which the copy frees its snapshot."""
SHOWN = 5
"""Most obstacles in one message."""
_SETTINGS = """SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SET statement_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET check_function_bodies = false;
SET client_min_messages = error;
SET xmloption = content;
SET array_nulls = on;
SET lc_monetary = 'C';
"""


@dataclass(frozen=True)
class Step:
    """Statements about one ``subject``. A ``COPY`` has ``rows``, which must be read before the next step."""

    subject: str
    sql: str = field(repr=False)
    rows: Iterator[bytes] | None = None
    may_freeze: bool = False


class MaskedCopy:
    """One copy of a database. Creating it checks the rules. All errors are InstanceError."""

    def __init__(self, server: Server, masking: Masking, stop: Stop, stalled_after: float = STALLED_AFTER) -> None:
        self._server, self._masking = server, masking
        self.stop, self.stalled_after = stop, stalled_after
        self.survey = survey(server, masking)
        self.omitted = dict(self.survey.omitted)
        require_none(self.survey.obstacles)

    def steps(self, extensions: Collection[str]) -> Generator[Step]:
        """Yield the copy for a database with these extensions. The snapshot ends with the last row."""
        with snapshot.opened(self._server, self._masking.database, self.stop, self.stalled_after) as source:
            check = Check(catalog.read(source.connection), rules.read(self._masking.tables))
            require_none(check.obstacles())
            defined = definitions.read(self._server.programs, source, extensions)
            if defined.dependents:
                self.omitted["objects that need an omitted one"] = len(defined.dependents)
            last = [*map(_definition, defined.after), *_last_steps(source, defined)]
            path = path_setting(self.survey.search_path)
            source.connection.execute(path.encode())
            tables = _rows(source, check, defined)
            for step in (Step("the settings", f"{_SETTINGS}{path};"), *map(_definition, defined.before), *tables):
                source.progress += 1
                yield step
        yield from last


def require_none(obstacles: Iterable[str]) -> None:
    """Raise InstanceError with the first obstacles."""
    if found := list(obstacles):
        more = [f"pgherd masking lists {len(found) - SHOWN} more"] if found[SHOWN:] else []
        raise InstanceError("; ".join([*found[:SHOWN], *more]))


def as_script(steps: Iterable[Step]) -> Iterator[bytes]:
    """Yield a plain dump. By its first and last comment, ``pgherd load`` detects a file that was cut off."""
    yield b"--\n-- PostgreSQL database dump\n--\n-- Masked by pgherd. The rows are pseudonymous, not anonymous.\n\n"
    for step in steps:
        if step.rows is None:
            yield f"{step.sql}\n\n".encode()
        else:
            yield f"{step.sql};\n".encode()
            yield from filter(None, step.rows)
            yield b"\\.\n\n"
    yield b"--\n-- PostgreSQL database dump complete\n--\n"


def _definition(entry: Entry) -> Step:
    """The receiver has already created the schemas of extensions."""
    return Step(entry.key, re.sub(r"\ACREATE SCHEMA ", r"\g<0>IF NOT EXISTS ", entry.statement))


def _rows(source: Snapshot, check: Check, defined: Definitions) -> Iterator[Step]:
    """Read each partition by itself. A query on the parent would also read foreign and newly attached ones."""
    created = set(defined.relations)
    names = {relation.quoted for relation in source.relations if relation.oid in created}
    for table in check.copied:
        selected = ", ".join(check.expressions(table))
        for part in filter(names.__contains__, table.parts):
            rows = source.rows(f"SELECT {selected} FROM ONLY {part}", table.name)  # noqa: S608
            yield Step(f"the rows of {table.name}", _copy(table), rows, may_freeze=part == table.quoted)


def _copy(table: Table) -> str:
    columns = ", ".join(identifier(column.name) for column in table.stored)
    return f"COPY {table.quoted} {f'({columns}) ' if columns else ''}FROM stdin"


def _last_steps(source: Snapshot, defined: Definitions) -> Iterator[Step]:
    """Set the sequences, free the tables that lose a policy, and compute the materialized views."""
    found = {relation.oid: relation for relation in source.relations}
    relations = [found[oid] for oid in dict.fromkeys(defined.relations) if oid in found]
    for sequence in (one.quoted for one in relations if one.kind == "S"):
        [(value, is_called)] = source.connection.execute(f"SELECT last_value, is_called FROM {sequence}".encode())  # noqa: S608
        yield Step(f"SEQUENCE {sequence}", f"SELECT pg_catalog.setval({literal(sequence)}, {value}, {is_called});")
    freed = {table for _, table in catalog.role_policies(source.connection)}
    for table in (one.quoted for one in relations if one.oid in freed):
        yield Step(f"TABLE {table}", f"ALTER TABLE {table} NO FORCE ROW LEVEL SECURITY;")
    for view in (one.quoted for one in relations if one.kind == "m"):
        yield Step(f"MATERIALIZED VIEW {view}", f"REFRESH MATERIALIZED VIEW {view};")
