"""Copies one table from a temporary clone into the running cluster.

Invariant: existing data is never changed. A dropped table returns to its schema with its owner, privileges, indexes,
sequences, triggers, and foreign keys in both directions. The keys are validated without blocking writers. If the name
is taken, the copy goes into a schema named after the timestamp. There it has no foreign keys or triggers and is not
attached as a partition, so it cannot affect the application.

pg_dump writes schema-qualified names, so the table is first moved to that schema in the clone, and moved back
afterwards. The table's location reveals a run that died in between.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from pgherd.client.queries import conninfo
from pgherd.client.recovery.transfer import SET_TIMEOUTS, Server, copy, require_disk_space
from pgherd.errors import PgherdError
from pgjobs.sql_quoting import identifier, literal

# The table, its partitions, and the dependent objects that may have been dropped with it.
_TABLE = """
SELECT pg_catalog.json_build_object(
  'schema', n.nspname, 'name', c.relname, 'kind', c.relkind,
  'owner', pg_catalog.pg_get_userbyid(c.relowner), 'schemaOwner', pg_catalog.pg_get_userbyid(n.nspowner),
  'size', (SELECT pg_catalog.sum(pg_catalog.pg_total_relation_size(p)) FROM parts p),
  'parts', (SELECT pg_catalog.json_agg(pg_catalog.json_build_array(pn.nspname, pc.relname)) FROM parts p
            JOIN pg_catalog.pg_class pc ON pc.oid = p JOIN pg_catalog.pg_namespace pn ON pn.oid = pc.relnamespace),
  'links', (SELECT pg_catalog.json_agg(pg_catalog.json_build_array(
              k.conrelid::pg_catalog.regclass::text, k.conname, pg_catalog.pg_get_constraintdef(k.oid)) ORDER BY k.oid)
            FROM pg_catalog.pg_constraint k
            WHERE k.contype = 'f' AND k.conparentid = 0 AND c.oid IN (k.conrelid, k.confrelid)),
  'statistics', (SELECT pg_catalog.json_agg(pg_catalog.pg_get_statisticsobjdef(s.oid) ORDER BY s.oid)
                 FROM pg_catalog.pg_statistic_ext s WHERE s.stxrelid = c.oid),
  'parent', (SELECT i.inhparent::pg_catalog.regclass::text FROM pg_catalog.pg_inherits i
             WHERE i.inhrelid = c.oid AND c.relispartition),
  'bound', pg_catalog.pg_get_expr(c.relpartbound, c.oid),
  'attached', (SELECT pg_catalog.json_agg(x.relname) FROM pg_catalog.pg_index i
               JOIN pg_catalog.pg_class x ON x.oid = i.indexrelid WHERE i.indrelid = c.oid AND x.relispartition),
  'publications', (SELECT pg_catalog.json_agg(DISTINCT pg_catalog.quote_ident(b.pubname))
                   FROM pg_catalog.pg_publication_rel r JOIN pg_catalog.pg_publication b ON b.oid = r.prpubid
                   WHERE r.prrelid IN (SELECT p FROM parts)),
  'views', (SELECT pg_catalog.json_agg(DISTINCT r.ev_class::pg_catalog.regclass::text)
            FROM pg_catalog.pg_depend d JOIN pg_catalog.pg_rewrite r ON r.oid = d.objid
            WHERE d.classid = 'pg_catalog.pg_rewrite'::pg_catalog.regclass
              AND d.refclassid = 'pg_catalog.pg_class'::pg_catalog.regclass
              AND d.refobjid = c.oid AND r.ev_class <> c.oid))
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = {oid}
"""
_PARTS = (
    "WITH parts(p) AS (SELECT {oid}::pg_catalog.oid"
    " UNION SELECT relid::pg_catalog.oid FROM pg_catalog.pg_partition_tree({oid}::pg_catalog.regclass))"
)
# parse_ident folds unquoted names to lower case.
_NAMED_SO = """
SELECT pg_catalog.json_agg(pg_catalog.format('%I.%I', n.nspname, c.relname) ORDER BY n.nspname)
FROM pg_catalog.parse_ident({name}) AS given, pg_catalog.pg_class c
  JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f') AND n.nspname !~ '^(pg_|information_schema$)'
  AND c.relname = given[pg_catalog.cardinality(given)]
"""
_EXISTS = "SELECT pg_catalog.to_json(pg_catalog.to_regclass({name}) IS NOT NULL)"
_HAS_SCHEMA = "SELECT pg_catalog.to_json(pg_catalog.to_regnamespace({name}) IS NOT NULL)"

# Dumps the definition, the data, then indexes and constraints, except for the excluded object types.
_DUMP = """
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
database=$1 without=$2
shift 2
section() {
  name=$1
  shift
  pg_dump -d "$database" --section="$name" -Fc -f "$folder/dump" "$@"
  pg_restore -l -f "$folder/all" "$folder/dump"
  grep -Ev "^[0-9]+; [0-9]+ [0-9]+ ($without) " "$folder/all" > "$folder/list"
  pg_restore -L "$folder/list" -f - "$folder/dump"
}
section pre-data "$@"
pg_dump -d "$database" --section=data "$@"
section post-data "$@"
"""
_LINKS = "FK CONSTRAINT"
_SIGNS, _ESCAPED = r"[][.{}()*+?^$|\\]", r"\\\g<0>"
"""Characters that are special to ``grep -E``, and their escape."""
_OF_A_COPY = f"{_LINKS}|TRIGGER|STATISTICS"


@dataclass(frozen=True)
class LostTable:
    """A table in the clone. ``facts`` come from the catalog, and ``place`` is the target schema."""

    facts: dict[str, Any]
    place: str
    beside: bool

    @property
    def origin(self) -> str:
        """The table's original name."""
        return f"{self.facts['schema']}.{self.facts['name']}"

    @property
    def name(self) -> str:
        """The table's name after recovery."""
        return f"{self.place}.{self.facts['name']}"

    @property
    def size(self) -> int:
        return int(self.facts["size"] or 0)


@dataclass(frozen=True)
class RecoveredTable:
    """Result of a recovery.

    ``links`` are failed statements with their errors. ``views`` and ``publications`` depended on the table and are not
    recovered.
    """

    size: int
    links: tuple[tuple[str, str], ...] = ()
    views: tuple[str, ...] = ()
    publications: tuple[str, ...] = ()


def schema_of(timestamp: datetime) -> str:
    """The schema for recovered tables whose name is taken."""
    return f"then_{timestamp:%Y%m%d_%H%M%S}"


async def _databases(clone: Server) -> list[str]:
    """Names of the clone's other databases."""
    query = """SELECT pg_catalog.json_agg(datname ORDER BY datname) FROM pg_catalog.pg_database
      WHERE datallowconn AND NOT datistemplate AND datname <> pg_catalog.current_database()"""
    return await clone.ask(query) or []


async def find_table(clone: Server, live: Server, text: str, timestamp: datetime) -> LostTable:
    """Find a table by its SQL name. Raises PgherdError if the clone lacks it or it was already recovered."""
    aside = schema_of(timestamp)
    facts = await _facts(clone, text)
    if facts is None:
        moved = f"{aside}.{text.rpartition('.')[2]}"
        if (facts := await _facts(clone, moved)) is None:
            fix = (
                await _elsewhere(clone, text)
                or f"pgherd psql {clone.cluster} -d {clone.database} -c '\\dt *.*' lists all"
            )
            raise PgherdError(f"{clone.cluster} has no table {text} in database {clone.database}. To fix: {fix}")
    if facts["schema"] == aside:  # an earlier run died
        home = text.rpartition(".")[0].strip('"') or "public"
        await clone.run(*_moves(facts["parts"], home))
        facts = await _facts(clone, identifier(home, facts["name"]))
        assert facts is not None
    beside = await live.ask(_EXISTS.format(name=literal(identifier(facts["schema"], facts["name"]))))
    if beside and await live.ask(_EXISTS.format(name=literal(identifier(aside, facts["name"])))):
        raise PgherdError(
            f"{aside}.{facts['name']} already exists in {live.cluster}. To fix: drop it and run this again"
        )
    return LostTable(facts, aside if beside else facts["schema"], beside)


async def _elsewhere(clone: Server, text: str) -> str:
    """Suggest options for tables of this name in other schemas or databases. Empty if there are none."""
    for database in (clone.database, *await _databases(clone)):
        there = clone.of(database)
        if found := await there.ask(_NAMED_SO.format(name=literal(text))):
            where = "" if database == clone.database else f" --dbname {shlex.quote(database)}"
            return " or ".join(f"--table {shlex.quote(name)}{where}" for name in found)
    return ""


async def recover_table(clone: Server, live: Server, table: LostTable) -> RecoveredTable:
    """Copy the table. If the copy fails, raises PgherdError and changes nothing."""
    await require_disk_space(live, table.size)
    if not table.beside:
        size = await _copy(clone, live, table, table.facts["parts"], _LINKS)
        lost = (tuple(table.facts[kind] or ()) for kind in ("views", "publications"))
        return RecoveredTable(size, await _link(live, table), *lost)
    await clone.run(
        f"CREATE SCHEMA IF NOT EXISTS {identifier(table.place)}", *_moves(table.facts["parts"], table.place)
    )
    moved = [(table.place, name) for _, name in table.facts["parts"]]
    try:
        return RecoveredTable(await _copy(clone, live, table, moved, _OF_A_COPY))
    finally:
        await clone.run(*(_move(table.place, name, schema) for schema, name in table.facts["parts"]))


async def _facts(server: Server, text: str) -> dict[str, Any] | None:
    """Read the table's catalog data. The name is resolved with the default search path, as the user expects."""
    find = f"SELECT pg_catalog.to_json(pg_catalog.to_regclass({literal(text)})::pg_catalog.oid::pg_catalog.int8)"
    oid = await server.ask(f"RESET search_path; {find}")
    if oid is None:
        return None
    found: dict[str, Any] = await server.ask(_PARTS.format(oid=oid) + _TABLE.format(oid=oid))
    return found


async def _copy(clone: Server, live: Server, table: LostTable, parts: Sequence[Sequence[str]], without: str) -> int:
    first = ""
    if not await live.ask(_HAS_SCHEMA.format(name=literal(identifier(table.place)))):
        owner = table.facts["owner"] if table.beside else table.facts["schemaOwner"]
        first = f"CREATE SCHEMA {identifier(table.place)} AUTHORIZATION {identifier(owner)};"
    words = [word for part in parts for word in ("-t", identifier(*part))]
    dump = await clone.script(_DUMP, conninfo(clone.database), f"{without}{_attachments(table)}", *words)
    return await copy(clone, live, dump, first, _attach(table))


def _attachments(table: LostTable) -> str:
    """Pattern that excludes a partition's ATTACH statements, which pg_dump runs before the indexes exist."""
    if not table.facts["parent"]:
        return ""
    names = [table.facts["name"], *(table.facts["attached"] or ())]
    place, *escaped = (re.sub(_SIGNS, _ESCAPED, name) for name in (table.place, *names))
    return f"|(TABLE|INDEX) ATTACH {place} ({'|'.join(escaped)})"


def _attach(table: LostTable) -> str:
    """The statement that attaches a complete partition to its parent again."""
    if table.beside or not table.facts["parent"]:
        return ""
    partition = identifier(table.place, table.facts["name"])
    return f"{SET_TIMEOUTS}; ALTER TABLE {table.facts['parent']} ATTACH PARTITION {partition} {table.facts['bound']};"


async def _link(live: Server, table: LostTable) -> tuple[tuple[str, str], ...]:
    """Create extended statistics and foreign keys one by one, because referenced objects may be missing too.

    Returns the statements that failed.
    """
    refused = []
    for statement in table.facts["statistics"] or ():
        try:
            await live.run(statement)
        except PgherdError as error:
            refused.append((statement, str(error)))
    for child, name, definition in table.facts["links"] or ():
        checked, constraint = definition.removesuffix(" NOT VALID"), identifier(name)
        add = f"ALTER TABLE {child} ADD CONSTRAINT {constraint} {checked} NOT VALID"
        for statement in (add, f"ALTER TABLE {child} VALIDATE CONSTRAINT {constraint}"):
            try:
                await live.run(statement)
            except PgherdError as error:
                refused.append((statement, str(error)))
                break
    return tuple(refused)


def _moves(parts: Sequence[Sequence[str]], place: str) -> list[str]:
    return [_move(schema, name, place) for schema, name in parts]


def _move(schema: str, name: str, place: str) -> str:
    return f"ALTER TABLE {identifier(schema, name)} SET SCHEMA {identifier(place)}"
