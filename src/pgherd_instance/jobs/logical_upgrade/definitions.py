"""Records the definitions of one database, and names those that differ from such a record.

The catalogs are read as for an import (:mod:`pgherd_instance.jobs.transfer.differences.catalogs`). Both sides of the
comparison have the same version and the same OIDs, so it also covers what an import must leave out, such as the
expressions of policies and views.
"""

from __future__ import annotations

import contextlib
import gzip
import io
import json
import zlib
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import msgspec

from pgherd_instance.jobs.bootstrap.post_init import IN_EACH_DATABASE, UPDATED_HERE
from pgherd_instance.jobs.bootstrap.upgrade_objects import NAME
from pgherd_instance.jobs.transfer.differences import catalogs, columns, privileges
from pgherd_instance.jobs.transfer.differences.catalogs import Reader, Row
from pgherd_instance.jobs.transfer.differences.columns import Catalog
from pgherd_instance.jobs.transfer.differences.objects import INVALID
from pgherd_instance.jobs.transfer.schema.catalogs import CLASSES, ROWS, STORAGE
from pgherd_instance.jobs.transfer.servers.sides import Database

EXACT = {
    # A table that was created again has other rows. No other catalog that is compared has the query of a view.
    "relfilenode": """CASE WHEN relkind = 'r' THEN c.oid::text
      WHEN relkind IN ('v', 'm') THEN (SELECT md5(ev_action::text) FROM pg_rewrite
        WHERE ev_class = c.oid AND rulename = '_RETURN')
      WHEN relkind = 'S' THEN (SELECT min(refobjid || '.' || refobjsubid) FROM pg_depend
        WHERE classid = c.tableoid AND objid = c.oid AND refclassid = c.tableoid) END""",
    # Without the grantors, which change with the table's owner.
    "attacl": """CASE WHEN attacl <> '{}' THEN
      ARRAY(SELECT DISTINCT regexp_replace(one, '/[^/]*$', '') FROM unnest(attacl::text[]) one ORDER BY 1) END""",
    "relowner": "pg_get_userbyid(relowner)",
    "stxkind": "stxkind",
    # Each switch updates the extensions, and pg_upgrade does not keep their owners.
    "extversion": "",
    "extowner": "",
}
EXACT_TYPES = ("pg_node_tree", "int2vector", "_int2")
SET_UP_HERE = UPDATED_HERE | {"hypopg"}
"""Extensions to which each new primary adds privileges and policies."""
# Each new primary defines its helpers and log tables again, for its version.
OWN = f"""
WITH helpers AS (SELECT oid FROM pg_namespace WHERE nspname IN ('metric_helpers', 'user_management', 'cron')),
  superusers AS (SELECT oid FROM pg_roles WHERE rolsuper)
SELECT tableoid::bigint << 32 | oid::bigint FROM (
  SELECT tableoid, oid FROM pg_namespace WHERE nspname = '{NAME}'
  UNION ALL SELECT tableoid, oid FROM pg_publication WHERE pubname = '{NAME}'
  UNION ALL SELECT tableoid, oid FROM pg_event_trigger WHERE evtname IN ('{NAME}', '{NAME}_drop')
  UNION ALL SELECT tableoid, oid FROM pg_proc WHERE pronamespace IN (TABLE helpers) AND proowner IN (TABLE superusers)
    AND proacl::text ~ '[{{,](cron_)?admin='
  UNION ALL SELECT tableoid, oid FROM pg_class WHERE relowner IN (TABLE superusers) AND (
    relkind = 'v' AND relnamespace IN (TABLE helpers) AND relacl::text ~ '[{{,]admin='
    OR relnamespace = to_regnamespace('public') AND relname ~ '^(postgres_log|failed_authentication)(_[0-9_]+)?$')
) own
"""  # noqa: S608
# It also adds these to a database that lacks them. The schemas may have objects of the user.
ADDED_HERE = """
SELECT tableoid::bigint << 32 | oid::bigint FROM pg_extension WHERE extname = ANY (%s)
UNION ALL SELECT tableoid::bigint << 32 | oid::bigint FROM pg_namespace
WHERE nspname IN ('metric_helpers', 'user_management') AND nspowner IN (SELECT oid FROM pg_roles WHERE rolsuper)
"""
GRANTED_HERE = {"pg_catalog.pg_stat_activity": ("admin", "SELECT"), "pg_catalog.pg_switch_wal()": ("admin", "EXECUTE")}
OUTSIDE_CATALOGS = f"""
SELECT 'subscription ' || subname FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
WHERE datname = current_database() AND subname <> '{NAME}'
UNION ALL SELECT 'replication slot ' || slot_name FROM pg_replication_slots
WHERE database = current_database() AND NOT temporary AND NOT starts_with(slot_name, '{NAME}')
UNION ALL SELECT 'tablespace ' || spcname FROM pg_tablespace WHERE oid >= 16384 AND current_database() = 'postgres'
"""  # noqa: S608
"""The objects that an import does not read from the catalogs of a database."""
CATALOGS = """
SELECT relname::text, ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0
  AND c.relname = 'pg_class' ORDER BY attnum)
FROM pg_class c WHERE oid < 16384 AND relkind = 'r' AND relnamespace = 'pg_catalog'::regnamespace ORDER BY 1
"""
OF_SEQUENCES = """pg_depend WHERE classid = 'pg_class'::regclass
  AND objid IN (SELECT oid FROM pg_class WHERE relkind = 'S' AND relpersistence <> 't')"""
ROLES = """pg_roles WHERE oid IN (SELECT refobjid FROM pg_shdepend
  WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database()))"""
SUM = "(SELECT count(*) || '/' || coalesce(sum({}), 0) FROM {})"
KEYWORDS = {
    "composite type": "TYPE",
    "foreign-data wrapper": "FOREIGN DATA WRAPPER",
    "statistics object": "STATISTICS",
    **dict.fromkeys(("aggregate", "function", "procedure"), "ROUTINE"),
}
"""The types of objects that ``ALTER … OWNER TO`` calls by another name."""


class Line(NamedTuple):
    """A row of a catalog in a record. Only a row with an owner has ``values``."""

    catalog: str
    digest: int
    address: int
    name: str
    values: str = ""


class Owners(NamedTuple):
    recorded: str
    current: str


class Differences(NamedTuple):
    """``changes`` are sentences. ``owners`` has each object with another owner, as ``ALTER`` names it."""

    changes: list[str]
    owners: dict[str, Owners]


class _ExactCatalog(Catalog):
    def _expression(self, column: str, kind: str) -> str:
        if column in EXACT:
            return EXACT[column]
        return f"md5({column}::text)" if kind in EXACT_TYPES else super()._expression(column, kind)


class _Reader(Reader):
    def compared(self) -> list[Catalog]:
        """Leave out the objects of PostgreSQL, extensions and pgherd, and return the catalogs."""
        self.skip_all_but(self.extensions.keys() - SET_UP_HERE)
        # REINDEX CONCURRENTLY is allowed, and has an invalid index while it runs.
        own = self._numbers(OWN) | self._numbers(INVALID)
        for address in own | self.contents(own) | self._numbers(ADDED_HERE, [*IN_EACH_DATABASE, "pg_mon"]):
            self.skipped.setdefault(address >> 32, []).append(address)
        return [_ExactCatalog(**vars(one)) for one in catalogs.common(self, self) if one.address]

    def lines(self, catalog: Catalog) -> Iterator[Line]:
        values = "fields" if catalog.owner else "''"
        rows = self._of_user(catalog, self.database.major)
        query = f"SELECT digest, address, type || ' ' || identity, {values} FROM ({rows}) r"  # noqa: S608
        return (Line(catalog.name, *row) for row in self.database.session.cursor().stream(query.encode()))

    def other_lines(self, compared: list[Catalog]) -> set[Line]:
        """Return the objects outside the catalogs, and the privileges on those of PostgreSQL and of extensions."""
        found = {Line("", 0, 0, name) for (name,) in self.database.session.execute(OUTSIDE_CATALOGS.encode())}
        members = self.members(self.extensions.keys() - SET_UP_HERE)
        for row in (row for one in compared if one.privileges for row in self.changed_privileges(one, members)):
            granted, revoked = privileges.since_creation(row.values, self.database.major)
            grants = sorted(one for one in granted if one != GRANTED_HERE.get(row.identity)), sorted(revoked)
            if any(grants):
                found.add(Line("", zlib.crc32(repr(grants).encode()), row.address, _name(row)))
        return found


@contextlib.contextmanager
def _reading(database: Database) -> Iterator[tuple[_Reader, list[Catalog]]]:
    with _Reader.of(database) as reader:
        assert isinstance(reader, _Reader)
        yield reader, reader.compared()


def fingerprint(database: Database) -> str:
    """Return a text that changes with each definition. It costs a fraction of a comparison.

    Temporary objects, TRUNCATE and refreshes do not change it.
    """
    listed = dict(database.run(CATALOGS).fetchall())
    rest = listed.keys() - {"pg_class", *(rows.split()[0] for rows in ROWS)} - columns.ELSEWHERE - columns.DERIVED
    defining = ", ".join(name for name in listed["pg_class"] if name not in STORAGE.split())
    sums = [SUM.format("xmin::text::bigint", rows) for rows in (*ROWS, *sorted(rest), OF_SEQUENCES)]
    hashed = {f"({defining})::text": CLASSES, "oid || rolname::text": ROLES, "name": f"({OUTSIDE_CATALOGS}) o (name)"}
    sums += [SUM.format(f"hashtextextended({text}, 0)", rows) for text, rows in hashed.items()]
    query = f"SET jit = off; SELECT ARRAY[{', '.join(sums)}]::text"
    result = database.session.execute(query.encode(), prepare=False)
    result.nextset()
    return str(result.fetchall()[0][0])


def record(database: Database) -> bytes:
    """Return the definitions as compressed lines. They contain no passwords or options."""
    content = io.BytesIO()
    with _reading(database) as (reader, compared), gzip.GzipFile(fileobj=content, mode="wb", compresslevel=1) as file:
        for lines in (*([one] for one in reader.other_lines(compared)), *map(reader.lines, compared)):
            file.writelines(msgspec.json.encode(line) + b"\n" for line in lines)
    return content.getvalue()


def compare(database: Database, recorded: bytes) -> Differences:
    """Return how the database differs from a :func:`record`."""
    with _reading(database) as (reader, compared):
        present = {one.name: reader.digests(one, database.major) for one in compared}
        others, gone, known = reader.other_lines(compared), [], set[int]()
        with gzip.GzipFile(fileobj=io.BytesIO(recorded)) as file:
            for line in map(msgspec.json.Decoder(Line).decode, file):
                if line.digest in present.get(line.catalog, ()):
                    known.add(line.digest)
                elif line in others:
                    others.remove(line)
                else:
                    gone.append(line)
        rows = [(one, row) for one in compared for row in reader.rows(one, database.major, present[one.name] - known)]
    by_name = {one.name: one for one in compared}
    before = {(line.catalog, line.name): line for line in gone}
    owners, added = {}, list(others)
    for catalog, row in rows:
        if catalog.owner and (was := before.get((catalog.name, _name(row)))):
            old = dict(zip(row.values, json.loads(was.values), strict=True))
            names = Owners(old.get(catalog.owner, ""), row.values.get(catalog.owner, ""))
            if names.recorded != names.current and row.type != "index":  # an index follows its table
                owners[f"{KEYWORDS.get(row.type, row.type.upper())} {row.identity}"] = names
            if _under(names, catalog, old, database.major) == _under(names, catalog, row.values, database.major):
                del before[was.catalog, was.name]
                continue
        added.append(Line(catalog.name, 0, row.address, _name(row)))
    return Differences(_sentences(list(before.values()), added, by_name), owners)


def _name(row: Row) -> str:
    return f"{row.type} {row.identity}"


def _under(owners: Owners, catalog: Catalog, values: Mapping[str, Any], major: int) -> dict[str, Any]:
    """Return the values that a row has once its owner is the current one, who also gets the previous one's grants."""
    changed: dict[str, Any] = {catalog.owner: owners.current}
    if catalog.privileges:
        grants = privileges.parse(values[catalog.privileges], major)
        is_recorded = values[catalog.owner] == owners.recorded
        changed[catalog.privileges] = {
            (owners.current if is_recorded and role == owners.recorded else role, word) for role, word in grants
        }
    return {**values, **changed}


def _sentences(gone: list[Line], added: list[Line], by_name: Mapping[str, Catalog]) -> list[str]:
    """Name each object once, and no column or comment of one that was created or dropped."""

    def objects(lines: list[Line]) -> set[str]:
        return {one.name for one in lines if (by_name[one.catalog].has_objects if one.catalog else not one.address)}

    old, new = objects(gone), objects(added)
    verbs = dict.fromkeys(old - new, "dropped") | dict.fromkeys(new - old, "created")
    wholes = {(one.address, verbs[one.name]) for one in gone + added if one.catalog == "pg_class" and one.name in verbs}
    parts = {
        one.name
        for one in gone + added
        if one.catalog == "pg_attribute" and (one.address, verbs.get(one.name)) in wholes
    }
    return [f"{name} was {verbs.get(name, 'changed')}" for name in sorted({one.name for one in gone + added} - parts)]
