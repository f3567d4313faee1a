"""Decides which objects of the source stay behind, and why. :mod:`differences.intended` reports each of them.

An object stays behind if the user excluded it, if it is an extension that the target lacks, or if it is one of the
helpers that pgherd and Spilo add to each database. ``pg_depend`` supplies the objects that depend on it.

* A table stays behind only if the user excluded it or its parent. If it needs such an object, the target refuses it.
* A helper moves if an object of the user needs it.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import cache
from importlib import resources

from pgherd_instance.jobs import bootstrap
from pgherd_instance.jobs.bootstrap import post_init, upgrade_objects
from pgherd_instance.jobs.transfer.servers.sides import Database

Address = tuple[int, int]
"""The OID of a catalog, and that of an object in it."""
RELATION, SCHEMA, EXTENSION = 1259, 2615, 3079
HELPER_EXTENSIONS = frozenset({*post_init.IN_EACH_DATABASE, "pg_mon"})
EXCLUDED = """
WITH RECURSIVE found (cause, oid) AS (
  SELECT x.cause, c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, LATERAL (
    SELECT 'schema ' || n.nspname WHERE n.nspname = ANY (%(schemas)s) UNION ALL
    SELECT 'table ' || name FROM unnest(%(tables)s::text[]) name
    WHERE name = n.nspname || '.' || c.relname OR name = n.nspname || '.*' AND c.relkind IN ('r', 'p')) x (cause)
  WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f', 'S')
  UNION SELECT cause, inhrelid FROM found JOIN pg_inherits ON inhparent = found.oid)
SELECT cause, 1259::oid, oid FROM found UNION ALL
SELECT 'schema ' || nspname, tableoid, oid FROM pg_namespace WHERE nspname = ANY (%(schemas)s) ORDER BY 1
"""
HELPERS = """
SELECT n.nspname::text, o.name::text, o.tableoid, o.oid, n.oid FROM pg_namespace n, LATERAL (
  SELECT tableoid, oid, proname, proowner FROM pg_proc WHERE pronamespace = n.oid UNION ALL
  SELECT tableoid, oid, relname, relowner FROM pg_class WHERE relnamespace = n.oid AND relkind = 'v'
) o (tableoid, oid, name, owner)
WHERE n.nspname = ANY (%s) AND ARRAY[n.nspowner, o.owner] <@ ARRAY(SELECT oid FROM pg_roles WHERE rolsuper)
"""
# The first branch finds dependents, the second the whole of a part, such as the view of a rule.
# The search ends at a table that stays, and at an extension's table of which only the rows are excluded.
DEPENDENTS = """
WITH RECURSIVE found (cause, classid, objid, is_part) AS (
  SELECT *, true FROM unnest(%(causes)s::int[], %(catalogs)s::oid[], %(objects)s::oid[])
  UNION
  SELECT f.cause, d.classid, d.objid, f.is_part AND d.is_part FROM found f, LATERAL (
    SELECT classid, objid, deptype <> 'n' FROM pg_depend WHERE refclassid = f.classid AND refobjid = f.objid UNION ALL
    SELECT refclassid, refobjid, false FROM pg_depend
    WHERE classid = f.classid AND objid = f.objid AND objsubid = 0 AND deptype IN ('i', 'e')
  ) d (classid, objid, is_part)
  WHERE f.classid <> 1259 OR NOT EXISTS (
    SELECT FROM pg_class c WHERE c.oid = f.objid AND c.relkind IN ('r', 'p')
      AND (c.oid IN (SELECT unnest(%(relations)s::oid[]))) = EXISTS (
        SELECT FROM pg_depend WHERE classid = 1259 AND objid = c.oid AND deptype = 'e')))
SELECT cause, classid, objid, bool_or(is_part), classid = 1259 AND EXISTS (
    SELECT FROM pg_class c WHERE c.oid = f.objid AND c.relkind IN ('r', 'p')
      AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 1259 AND objid = c.oid AND deptype = 'e'))
FROM found f GROUP BY 1, 2, 3
"""
NO_JIT = "SELECT set_config('jit', 'off', false) WHERE current_setting('jit', true) IS NOT NULL"
"""The planner overestimates a recursive query, and would compile it."""


class Reason(Enum):
    EXCLUDED = auto()
    UNAVAILABLE = auto()
    HELPER = auto()


@dataclass
class Cause:
    """One reason why objects stay behind.

    ``name`` is ``KIND NAME``. ``objects`` are all that stay behind for it.

    ``parts`` of them belong to the ``roots``, as an index belongs to its table. The others only depend on them.
    ``needed_by`` are the OIDs of the tables that depend on them and do not stay behind.
    """

    reason: Reason
    name: str
    roots: list[Address]
    objects: set[Address] = field(default_factory=set)
    parts: set[Address] = field(default_factory=set)
    needed_by: set[int] = field(default_factory=set)


def causes(source: Database) -> list[Cause]:
    """Return everything that stays behind."""
    found = _with_dependents(source, [*_excluded(source), *_unavailable(source), *_helpers(source)])
    helpers = [cause for cause in found if cause.reason is Reason.HELPER]
    others = [cause for cause in found if cause.reason is not Reason.HELPER]
    unwanted = set().union(*(cause.parts for cause in helpers), *(cause.objects for cause in others))
    return others + [cause for cause in helpers if cause.objects <= unwanted and not cause.needed_by]


def relations(source: Database) -> set[int]:
    """Return the OIDs of the tables, sequences and views that stay behind. No helper holds data."""
    found = _with_dependents(source, [*_excluded(source, with_upgrade=False), *_unavailable(source)])
    return {oid for cause in found for catalog, oid in cause.objects if catalog == RELATION}


def schemas(source: Database) -> list[str]:
    """Return the schemas that stay behind with all of their content."""
    return [upgrade_objects.NAME, *source.server.selection.schemas]


@cache
def helper_names() -> dict[str, frozenset[str]]:
    """Return the functions and views that this cluster creates in each database, by schema."""
    names = defaultdict(set, {"pooler": {"user_lookup"}})
    for script in resources.files(bootstrap).joinpath("sql").iterdir():
        for schema, name in re.findall(r"REPLACE \w+ (metric_helpers|user_management)\.(\w+)", script.read_text()):
            names[schema].add(name)
    return {schema: frozenset(found) for schema, found in names.items()}


def _excluded(source: Database, *, with_upgrade: bool = True) -> list[Cause]:
    selection = source.server.selection
    roots = defaultdict(list)
    names = {"schemas": schemas(source) if with_upgrade else list(selection.schemas), "tables": list(selection.tables)}
    if names["tables"] or (names["schemas"] and _has_schema(source, names["schemas"])):
        for name, catalog, oid in source.session.execute(EXCLUDED, names).fetchall():
            roots[name].append((catalog, oid))
    return [Cause(Reason.EXCLUDED, name, addresses) for name, addresses in roots.items()]


def _has_schema(source: Database, names: Sequence[str]) -> bool:
    return bool(source.value("SELECT 1 FROM pg_namespace WHERE nspname = ANY (%s)", names))


def extensions(source: Database) -> dict[str, int]:
    """Return the OIDs of the extensions that initdb has not created, by name."""
    return dict(source.run("SELECT extname::text, oid FROM pg_extension WHERE oid >= 16384 ORDER BY 1").fetchall())


def _is_helper(source: Database, extension: str) -> bool:
    return source.server.is_local and extension in HELPER_EXTENSIONS


def _unavailable(source: Database) -> Iterator[Cause]:
    selection = source.server.selection
    if selection.target:
        for name, oid in extensions(source).items():
            if name not in selection.extensions() and not _is_helper(source, name):
                yield Cause(Reason.UNAVAILABLE, f"extension {name}", [(EXTENSION, oid)])


def _helpers(source: Database) -> Iterator[Cause]:
    """Yield the helpers of pgherd and Spilo.

    A schema of the user can have the same name, and so can a function. It does not have most of the functions.
    """
    rows = source.run(HELPERS, list(helper_names())).fetchall()
    for schema, names in helper_names().items():
        found = [row for row in rows if row[0] == schema and row[1] in names]
        if 2 * len({name for _, name, *_ in found}) > len(names):
            yield Cause(Reason.HELPER, f"schema {schema}", [(SCHEMA, found[0][4])])
            for _, name, catalog, oid, _ in found:
                kind = "view" if catalog == RELATION else "function"
                yield Cause(Reason.HELPER, f"{kind} {schema}.{name}", [(catalog, oid)])
    for name, oid in extensions(source).items():
        if _is_helper(source, name):
            yield Cause(Reason.HELPER, f"extension {name}", [(EXTENSION, oid)])


def _with_dependents(source: Database, found: list[Cause]) -> list[Cause]:
    """Add the dependents to the causes."""
    if not found:
        return found
    source.run(NO_JIT)
    roots = [(number, *root) for number, cause in enumerate(found) for root in cause.roots]
    excluded = {
        oid for number, catalog, oid in roots if catalog == RELATION and found[number].reason is Reason.EXCLUDED
    }
    columns: dict[str, Collection[int]] = {"relations": list(excluded)}
    columns |= dict(zip(("causes", "catalogs", "objects"), map(list, zip(*roots, strict=True)), strict=True))
    for number, catalog, oid, is_part, is_table in source.session.execute(DEPENDENTS, columns).fetchall():
        cause = found[number]
        if is_table and oid not in excluded:
            cause.needed_by.add(oid)
            continue
        cause.objects.add((catalog, oid))
        if is_part:
            cause.parts.add((catalog, oid))
    return found
