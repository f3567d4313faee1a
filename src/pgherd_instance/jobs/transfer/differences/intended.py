"""The differences that the transfer has caused knowingly, each with its reason.

These are the objects that stay behind (:mod:`servers.left_out`), those that the target has refused
(:mod:`schema.refusals`), and those that were changed so that the rows arrive (:mod:`schema.remedies`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from pgherd_instance.jobs.transfer.schema import refusals, views
from pgherd_instance.jobs.transfer.schema.definitions import Entry
from pgherd_instance.jobs.transfer.servers import left_out
from pgherd_instance.jobs.transfer.servers.left_out import Address, Cause, Reason
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgjobs.differences import Difference

Identity = tuple[str, str]
"""The type and the identity of ``pg_identify_object``. They are the same on both servers."""
# Before 14, an object that was just dropped would raise an error.
IDENTIFY = """
SELECT a.classid, a.objid, o.type, o.identity, coalesce(o.schema, ''),
  EXISTS (SELECT FROM pg_depend d WHERE d.classid = a.classid AND d.objid = a.objid AND d.objsubid = 0
          AND d.deptype IN ('i', 'e') AND (d.refclassid, d.refobjid) <> (a.classid, a.objid))
FROM (SELECT * FROM unnest(%s::oid[], %s::oid[]) a (classid, objid) WHERE classid = 2615
      OR EXISTS (SELECT FROM pg_depend d WHERE d.classid = a.classid AND d.objid = a.objid) OFFSET 0) a,
  pg_identify_object(a.classid, a.objid, 0) o
"""
PARTS = """
WITH RECURSIVE found (classid, objid) AS (
  SELECT * FROM unnest(%s::oid[], %s::oid[]) UNION SELECT part.* FROM found f, LATERAL (
    SELECT classid, objid FROM pg_depend
    WHERE refclassid = f.classid AND refobjid = f.objid AND deptype IN ('i', 'I', 'P', 'e') UNION ALL
    SELECT child.tableoid, child.oid FROM pg_constraint k JOIN pg_inherits ON inhparent = k.conrelid
    JOIN pg_constraint child ON child.conrelid = inhrelid AND child.conname = k.conname AND NOT child.conislocal
    WHERE k.tableoid = f.classid AND k.oid = f.objid) part)
TABLE found
"""
UNVALIDATED = """
SELECT o.type, o.identity FROM pg_constraint k, pg_identify_object(k.tableoid, k.oid, 0) o WHERE NOT convalidated
"""
WITH_PATH = """
SELECT o.identity FROM pg_proc p, pg_identify_object(p.tableoid, p.oid, 0) o
WHERE p.oid >= 16384 AND EXISTS (SELECT FROM unnest(proconfig) setting WHERE setting ~ '^search_path=')
"""
OF_TABLE = ("TABLE ATTACH", "INDEX ATTACH", "ROW SECURITY", "RULE")
"""Entries that change the relation of their name."""
GONE = "It does not exist after the switch"


def differences(link: Link) -> list[Difference]:
    """List what was left out, refused or changed. The target must have a state."""
    name = link.source.name
    refused = refusals.differences(name, refusals.read(link.target))
    return [*staying_behind(link.source), *refused, *_adapted(link), *views.recomputed(link.source)]


def staying_behind(source: Database) -> Iterator[Difference]:
    """Yield what is left out. This needs no database at the target."""
    causes = left_out.causes(source)
    excluded = set(left_out.schemas(source))
    inside = set().union(*(cause.parts for cause in causes))
    for cause in (cause for cause in causes if cause.reason is not Reason.HELPER):
        others = _identified(source, cause.objects - inside)
        names = [
            f"{kind} {name}" for _, _, kind, name, schema, is_part in others if not is_part and schema not in excluded
        ]
        yield from _of_cause(source, cause, [name for name in names if not name.startswith("publication")])
    if helpers := [cause.name for cause in causes if cause.reason is Reason.HELPER]:
        consequence = "The target lacks these helpers" if source.server.is_local else "This cluster has its own"
        yield Difference.of(
            source.name, helpers, "a helper of pgherd or Spilo", consequence, "", needs_acceptance=False
        )


def objects(link: Link, pending: Sequence[Entry] = ()) -> set[Identity]:
    """Return the objects that :func:`differences` explains, with their parts, and the helpers of the target.

    ``pending`` are the entries that the target lacks, because it has refused them or gets them in the switch.
    """
    source = link.source
    found = set[Identity]()
    later = {entry.address for entry in pending if entry.address[0]}
    later |= _relations(source, [entry for entry in pending if entry.kind in OF_TABLE])
    for side, more in ((source, _with_parts(source, later)), (link.target, set())):
        addresses = more.union(*(cause.objects for cause in left_out.causes(side)))
        found |= {(kind, name) for _, _, kind, name, *_ in _identified(side, addresses)}
    return found | {("function", name) for name in pinned(link)} | _weakened(link)


def pinned(link: Link) -> dict[str, str]:
    """Return the functions that have a search_path only at the target, with the statement that has set it."""
    if not (recorded := link.target.state.pinned_functions.all()):
        return {}
    names = {*link.target.run(WITH_PATH).fetchall()} - {*link.source.run(WITH_PATH).fetchall()}
    return {name: statement for name, statement in recorded.items() if (name,) in names}


def _weakened(link: Link) -> set[Identity]:
    """Return the constraints that are NOT VALID only at the target.

    A constraint of a partitioned table has the same name in each partition.
    """
    if not (recorded := {name.rpartition(" on ")[0] for name in link.target.state.weakened_constraints.all()}):
        return set()
    found = {*link.target.run(UNVALIDATED).fetchall()} - {*link.source.run(UNVALIDATED).fetchall()}
    return {(kind, name) for kind, name in found if name.rpartition(" on ")[0] in recorded}


def _adapted(link: Link) -> Iterator[Difference]:
    database = link.source.name
    for name, statement in pinned(link).items():
        what = "has a fixed search_path at the target, because replication and restores cannot call it without one"
        consequence = "It no longer finds names through the search_path of the session"
        yield Difference.of(
            database, [f"function {name}"], what, consequence, f"{statement} at the source", needs_acceptance=True
        )
    if names := [f"{kind} {name}" for kind, name in _weakened(link)]:
        what = "is NOT VALID at the target, because rows of the source violate it"
        fix = "correct these rows, and run VALIDATE CONSTRAINT after the switch"
        yield Difference.of(database, names, what, "It checks only new rows", fix, needs_acceptance=True)


def _of_cause(source: Database, cause: Cause, dependents: Sequence[str]) -> Iterator[Difference]:
    selection = source.server.selection
    (kind, _, name) = cause.name.partition(" ")
    if cause.reason is Reason.UNAVAILABLE:
        what = "left out, because the target lacks this extension"
        fix = "install it at the target"
        consequence = "Its objects and its data do not move, and queries that use them fail"
        yield Difference.of(source.name, [cause.name], what, consequence, fix, needs_acceptance=True)
    elif name in (*selection.schemas, *selection.tables):
        what = f"left out by --exclude-{kind}"
        fix = f"stop excluding {name}"
        yield Difference.of(
            source.name, [cause.name], what, f"{GONE}, and keeps its rows at the source", fix, needs_acceptance=False
        )
    else:
        yield Difference.of(
            source.name, [cause.name], "belongs to an upgrade of pgherd", GONE, "", needs_acceptance=False
        )
        return
    if dependents:
        what = f"left out, because it depends on the {cause.name}, which is left out"
        yield Difference.of(source.name, dependents, what, GONE, fix, needs_acceptance=True)


def _identified(database: Database, addresses: Collection[Address]) -> list[tuple[int, int, str, str, str, bool]]:
    return database.run(IDENTIFY, *map(list, zip(*addresses, strict=True))).fetchall() if addresses else []


def _with_parts(source: Database, addresses: Collection[Address]) -> set[Address]:
    return set(source.run(PARTS, *map(list, zip(*addresses, strict=True))).fetchall()) if addresses else set()


def _relations(source: Database, entries: Sequence[Entry]) -> set[Address]:
    """Return the relations that these entries change. The name of a rule starts with that of its table."""
    names = [(entry.schema, entry.name.partition(" ")[0] if entry.kind == "RULE" else entry.name) for entry in entries]
    query = """SELECT c.tableoid, c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE (n.nspname::text, c.relname::text) IN (SELECT * FROM unnest(%s::text[], %s::text[]))"""
    return set(source.run(query, *map(list, zip(*names, strict=True))).fetchall()) if names else set()
