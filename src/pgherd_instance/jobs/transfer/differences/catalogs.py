"""Reads the user's objects from all catalogs of one database, in one snapshot.

A first query returns one number for each row. Only the rows whose numbers differ are then read, so time and memory are
linear in the objects and small.
"""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from pgherd_instance.jobs.transfer.differences import columns
from pgherd_instance.jobs.transfer.differences.columns import Catalog
from pgherd_instance.jobs.transfer.servers.sides import Database
from pgjobs.transfer import PREFIX

REFERENCES_SINCE = 14
# A new copy has no statistics, and a nested loop would then be quadratic.
PLANNER = """
SELECT set_config(name, 'off', true) FROM pg_settings WHERE name IN ('enable_nestloop', 'jit')
"""
COLUMNS = """
SELECT c.relname::text, a.attname::text, t.typname::text FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
JOIN pg_type t ON t.oid = a.atttypid
WHERE c.relnamespace = 'pg_catalog'::regnamespace AND c.relkind = 'r' AND c.oid < 16384
  AND (a.attnum > 0 OR a.attname = 'oid') AND a.attname ~ '^[a-z0-9_]+$' AND c.relname ~ '^[a-z0-9_]+$'
ORDER BY 1, a.attnum
"""
REFERENCES = """
SELECT fkcols[1], pktable::text FROM pg_get_catalog_foreign_keys() WHERE cardinality(fkcols) = 1 AND pkcols = '{oid}'
"""
# An address is one number: the OID of the catalog in the upper half, and that of the object in the lower.
EDGES = """
SELECT refclassid::bigint << 32 | refobjid::bigint AS whole, classid::bigint << 32 | objid::bigint AS part,
  deptype, classid, objid
FROM pg_depend WHERE objid >= 16384 AND objsubid = 0 AND (deptype <> 'n' OR refclassid = 'pg_namespace'::regclass)
"""
CONTENTS = f"""
WITH RECURSIVE edges AS ({EDGES}), contents (whole, part) AS (
  SELECT whole, part FROM edges WHERE whole IN (SELECT unnest(%s::bigint[]))
  UNION SELECT c.whole, e.part FROM contents c JOIN edges e ON e.whole = c.part)
SELECT DISTINCT part FROM contents WHERE part <> whole
"""  # noqa: S608
TRANSIENT = """
SELECT 'pg_namespace'::regclass::oid::bigint << 32 | oid::bigint FROM pg_namespace
WHERE nspname ~ '^pg_' OR strpos(nspname, %s) = 1
UNION ALL SELECT 'pg_class'::regclass::oid::bigint << 32 | oid::bigint FROM pg_class WHERE relkind = 't'
"""
# PostgreSQL creates these with another object, and chooses their names. The exceptions are objects in their own right,
# or have this kind of dependency only in some versions.
IMPLIED = f"""
WITH RECURSIVE edges AS ({EDGES}), members (part) AS (
  SELECT part FROM edges WHERE deptype = 'e'
  UNION SELECT e.part FROM members m JOIN edges e ON e.whole = m.part AND e.deptype = 'i')
SELECT part FROM members UNION SELECT part FROM edges
WHERE deptype = 'i' AND classid::regclass::text NOT IN ('pg_class', 'pg_attrdef', 'pg_amop', 'pg_amproc')
   OR deptype IN ('I', 'P') AND (classid = 'pg_trigger'::regclass
     OR classid = 'pg_constraint'::regclass AND objid IN (SELECT oid FROM pg_constraint WHERE contype = 'f'))
"""  # noqa: S608
EXTENSIONS = """
SELECT extname::text, extversion, 'pg_extension'::regclass::oid::bigint << 32 | oid::bigint FROM pg_extension
"""
MEMBERS = f"SELECT part FROM ({EDGES}) e WHERE deptype = 'e' AND whole IN (SELECT unnest(%s::bigint[]))"  # noqa: S608
PROVIDED = """
SELECT 'pg_namespace'::regclass::oid::bigint << 32 | oid::bigint FROM pg_namespace WHERE nspname = 'public'
UNION ALL SELECT 'pg_extension'::regclass::oid::bigint << 32 | oid::bigint FROM pg_extension
"""
NAMES = """
SELECT address, (it).type, (it).identity FROM (
  SELECT address, pg_identify_object((address >> 32)::oid, (address & 4294967295)::oid, 0) AS it
  FROM unnest(%s::bigint[]) address OFFSET 0) named WHERE (it).identity IS NOT NULL
"""
# OFFSET keeps the planner from naming rows that the conditions exclude. A temporary table may be gone by then.
ROWS = """
SELECT address, (it).type, (it).identity, sub, fields,
  ('x' || left(md5(address >> 32 || (it).identity || fields), 16))::bit(64)::bigint AS digest
FROM (SELECT {address} AS address, pg_identify_object({catalog}, {oid}, {sub}) AS it, {sub} AS sub,
        json_build_array({fields})::text AS fields
      FROM {table} c {join} WHERE {condition} OFFSET 0) named
WHERE strpos((it).identity, '{prefix}') = 0 AND (it).schema IS DISTINCT FROM 'information_schema'
"""
OF_USER = """({oid} >= 16384 OR {address} = ANY ('{provided}'::bigint[]))
  AND NOT EXISTS (SELECT FROM unnest('{skipped}'::bigint[]) skipped WHERE skipped = {address})"""
INITIAL = "LEFT JOIN pg_init_privs i ON (i.classoid, i.objoid, i.objsubid) = ({catalog}, {oid}, {sub})"
CHANGED_PRIVILEGES = """{acl} IS NOT NULL AND {acl} IS DISTINCT FROM i.initprivs
  AND ({oid} < 16384 OR {address} IN (SELECT unnest('{members}'::bigint[])))
  AND {address} <> ALL ('{provided}'::bigint[])"""
NEEDLESS = re.compile(r'"([a-z_][a-z0-9_]*)"(?!")|("(?:[^"]|"")*")|\bpg_catalog\.')


class Row(NamedTuple):
    """A row of a catalog. ``address`` is that of its object, or of its table if ``is_column``."""

    address: int
    type: str
    identity: str
    is_column: bool
    values: Mapping[str, Any]

    @property
    def key(self) -> tuple[int, str]:
        """The identity of the object, which is the same on both servers."""
        return self.address >> 32, unquoted(self.identity)

    @property
    def name(self) -> str:
        return f"{self.type} {unquoted(self.identity)}"


def unquoted(name: str) -> str:
    """Remove the quotes around keywords and the schema of built-in objects, because versions differ in both."""
    return NEEDLESS.sub(lambda found: found[1] or found[2] or "", name)


def _array(numbers: Iterable[int]) -> str:
    return "{" + ",".join(map(str, numbers)) + "}"


@dataclass
class Reader:
    """One side. ``skipped`` are the addresses that are not compared, by the OID of their catalog."""

    database: Database
    types: dict[str, dict[str, str]]
    extensions: dict[str, tuple[str, int]]
    provided: str
    skipped: dict[int, list[int]]

    @classmethod
    @contextlib.contextmanager
    def of(cls, side: Database) -> Iterator[Reader]:
        with side.session.transaction(force_rollback=True):
            side.run("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            side.run(PLANNER)
            types: dict[str, dict[str, str]] = {}
            for catalog, column, kind in side.run(COLUMNS).fetchall():
                types.setdefault(catalog, {})[column] = kind
            extensions = {name: (version, address) for name, version, address in side.run(EXTENSIONS).fetchall()}
            yield cls(side, types, extensions, _array(address for (address,) in side.run(PROVIDED).fetchall()), {})

    def _numbers(self, query: str, *parameters: object) -> set[int]:
        return {number for (number,) in self.database.session.execute(query.encode(), parameters or None)}

    def references(self) -> dict[str, str]:
        """Return the catalog that each column refers to, if this version tells."""
        is_known = self.database.major >= REFERENCES_SINCE
        return dict(self.database.session.execute(REFERENCES).fetchall()) if is_known else {}

    def contents(self, addresses: Iterable[int]) -> set[int]:
        """Return the objects that belong to these, such as the tables of a schema and the indexes of a table."""
        return self._numbers(CONTENTS, _array(addresses))

    def members(self, extensions: Iterable[str]) -> set[int]:
        return self._numbers(MEMBERS, _array(self.extensions[name][1] for name in extensions))

    def names(self, addresses: Iterable[int]) -> dict[int, tuple[str, str]]:
        """Return the type and identity of each object."""
        rows = self.database.run(NAMES, _array(addresses)).fetchall()
        return {address: (kind, identity) for address, kind, identity in rows}

    def skip_all_but(self, equal_extensions: Collection[str]) -> None:
        """Leave out what the user has not created. Users' additions to an extension show only next to an equal one."""
        transient = self._numbers(TRANSIENT, PREFIX)
        others = (address for name, (_, address) in self.extensions.items() if name not in equal_extensions)
        for address in transient | self.contents([*transient, *others]) | self._numbers(IMPLIED):
            self.skipped.setdefault(address >> 32, []).append(address)

    def digests(self, catalog: Catalog, oldest: int) -> set[int]:
        """Return one number for each row of the user's objects. Raises psycopg.Error if the catalog cannot be read."""
        with self.database.session.transaction():
            return self._numbers(f"SELECT digest FROM ({self._of_user(catalog, oldest)}) r")  # noqa: S608

    def rows(self, catalog: Catalog, oldest: int, digests: Collection[int]) -> list[Row]:
        if not digests:
            return []
        query = f"SELECT * FROM ({self._of_user(catalog, oldest)} OFFSET 0) r"  # noqa: S608
        return self._rows(
            f"{query} WHERE digest IN (SELECT unnest('{_array(digests)}'::bigint[]))", catalog.expressions()
        )

    def changed_privileges(self, catalog: Catalog, members: Iterable[int]) -> list[Row]:
        """Return the objects of PostgreSQL and of extensions whose privileges have changed since their creation."""
        parts = _address(catalog)
        acl = catalog.privileges
        fields = {"now": catalog.or_default(acl), "initially": catalog.or_default("i.initprivs")}
        fields["owner"] = f"pg_get_userbyid({catalog.owner})" if catalog.owner else "''"
        condition = CHANGED_PRIVILEGES.format(acl=acl, members=_array(members), provided=self.provided, **parts)
        return self._rows(_query(catalog, fields.values(), condition, INITIAL.format(**parts)), fields)

    def _rows(self, query: str, fields: Collection[str]) -> list[Row]:
        return [
            Row(address, kind, identity, bool(sub), dict(zip(fields, json.loads(values), strict=True)))
            for address, kind, identity, sub, values, _ in self.database.session.execute(query.encode())
        ]

    def _of_user(self, catalog: Catalog, oldest: int) -> str:
        parts = _address(catalog)
        present = self.types[catalog.name]
        if "::regclass" in parts["catalog"]:
            skipped = self.skipped.get(self._numbers(f"SELECT {parts['catalog']}::bigint").pop(), [])
        else:
            skipped = [address for addresses in self.skipped.values() for address in addresses]
        condition = OF_USER.format(provided=self.provided, skipped=_array(skipped), **parts)
        fields = (text if name in present else columns.REMOVED[name] for name, text in catalog.expressions().items())
        return _query(catalog, fields, f"{catalog.condition(oldest)} AND {condition}")


def _address(catalog: Catalog) -> dict[str, str]:
    assert catalog.address is not None
    parts = dict(zip(("catalog", "oid", "sub"), catalog.address, strict=True))
    return {**parts, "address": "({catalog}::bigint << 32 | {oid}::bigint)".format(**parts)}


def _query(catalog: Catalog, fields: Iterable[str], condition: str, join: str = "") -> str:
    parts = {"table": catalog.name, "fields": ", ".join(fields), "condition": condition, "join": join}
    return ROWS.format(prefix=PREFIX, **parts, **_address(catalog))


def common(source: Reader, target: Reader) -> list[Catalog]:
    """Return the catalogs that either side has, each with the columns that all sides with that catalog have."""
    references = source.references() | target.references()
    catalogs = []
    for name in sorted((source.types.keys() | target.types.keys()) - columns.ELSEWHERE - columns.DERIVED):
        sides = [side.types[name] for side in (source, target) if name in side.types]
        types = {column: kind for column, kind in sides[0].items() if column in sides[-1] or column in columns.REMOVED}
        catalogs.append(Catalog(name, types.pop("oid", None) is not None, types, references))
    return catalogs
