"""Refreshes the materialized views of a target, and tries its views.

A view reads with the rights of its owner. An owner that was a superuser at the source is none at the target.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator, Sequence
from typing import Any, LiteralString

import psycopg
from psycopg import errors, sql

from pgherd_instance.jobs.transfer.schema import remedies
from pgherd_instance.jobs.transfer.servers import failures, tables
from pgherd_instance.jobs.transfer.servers.failures import Failure
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgherd_instance.jobs.transfer.servers.state import Refusal
from pgjobs.differences import Difference

VIEWS: LiteralString = """
SELECT c.oid, c.relkind = 'm', n.nspname, c.relname, pg_get_userbyid(c.relowner)::text
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE (c.relkind = 'v' OR c.relkind = 'm' AND c.relispopulated) AND n.nspname !~ %s
  AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e') ORDER BY c.oid
"""
AS_CLIENT: LiteralString = """
SET LOCAL search_path TO DEFAULT; SET LOCAL timezone TO DEFAULT; SET LOCAL datestyle TO DEFAULT;
SET LOCAL intervalstyle TO DEFAULT; SET LOCAL lc_monetary TO DEFAULT; SET LOCAL extra_float_digits TO DEFAULT;
SET LOCAL bytea_output TO DEFAULT; SET LOCAL xmloption TO DEFAULT; SET LOCAL row_security TO DEFAULT;
SET LOCAL array_nulls TO DEFAULT"""
"""The content of a materialized view depends on the settings of the database."""
STATE: LiteralString = "SELECT (pg_relation_filenode({text}), count(*), sum(xmin::text::bigint))::text FROM {view}"
View = tuple[str, str, str]
"""The schema, the name and the owner."""


def materialized(link: Link) -> list[View]:
    """Return the materialized views that the source has populated and the target has."""
    return _of_both(link, is_materialized=True)


def refresh(link: Link, skipped: Collection[str] = (), *, adapts: bool = False) -> list[Refusal]:
    """Refresh the materialized views whose keys are not ``skipped``, and return the refusals.

    One that reads another is tried again. With ``adapts``, functions are pinned if that helps (:mod:`remedies`).
    """
    waiting = [view for view in materialized(link) if _key("MATERIALIZED VIEW", view) not in skipped]
    failed: dict[View, psycopg.Error] = {}
    with link.target.with_new_session() as target:  # a new session has the current settings of the database
        while waiting:
            outcomes = {view: _refresh(Link(link.source, target), view, adapts=adapts) for view in waiting}
            failed = {view: error for view, error in {**failed, **outcomes}.items() if error}
            postponed = [view for view in waiting if isinstance(outcomes[view], errors.ObjectNotInPrerequisiteState)]
            waiting = postponed if len(postponed) < len(waiting) else []
    consequence = "Its content is missing or outdated after the switch"
    return [_refusal(link, "MATERIALIZED VIEW", view, error, consequence) for view, error in failed.items()]


def require_refreshed(link: Link, skipped: Collection[str] = ()) -> None:
    """Refresh the materialized views. Raises Failure with the first view that cannot be refreshed."""
    for refusal in refresh(link, skipped):
        raise Failure(f"cannot run {refusal.key} in {link.target}: {refusal.message}", refusal.fix)


def record_content(link: Link) -> None:
    """Record the state of the target's materialized views for :func:`unchanged`."""
    link.target.state.views_at_switch.update(_view_fingerprints(link))


def unchanged(link: Link) -> set[str]:
    """Return the keys of those that were not refreshed since. On the way back, the source keeps its own content."""
    recorded = link.target.state.views_at_switch.all()
    return {key for key, current in _view_fingerprints(link).items() if recorded.get(key) == current}


def _view_fingerprints(link: Link) -> dict[str, str]:
    """Return a fingerprint of each materialized view. A refresh gives a view a new file, or changes its rows."""
    fingerprints = {}
    for view in materialized(link):
        it = sql.Identifier(*view[:2])
        name = sql.Literal(it.as_string())
        # A view whose refresh was refused cannot be read.
        with contextlib.suppress(errors.ObjectNotInPrerequisiteState):
            fingerprints[_key("MATERIALIZED VIEW", view)] = link.target.value(STATE, view=it, text=name)
    return fingerprints


def recomputed(source: Database) -> Iterator[Difference]:
    """Announce that the materialized views are refreshed. No statement can copy the rows of a materialized view."""
    found = (row for row in tables.moved(source, VIEWS) if row[1])
    if names := [f"materialized view {tables.name_of(*row[2:4])}" for row in found]:
        consequence = "It then shows the current rows, instead of those of its last refresh"
        yield Difference.of(source.name, names, "is refreshed for the switch", consequence, "", needs_acceptance=False)


def broken(link: Link) -> Iterator[Refusal]:
    """Yield the views that their owners can read at the source, but not at the target."""
    for view in _of_both(link, is_materialized=False):
        if error := _plan(link.target, view):
            before = _plan(link.source, view)
            if not before or failures.message(before) != failures.message(error):
                yield _refusal(link, "VIEW", view, error, "Its queries fail after the switch")


def _of_both(link: Link, *, is_materialized: bool) -> list[View]:
    rows: Sequence[tuple[Any, ...]] = [row for row in tables.moved(link.source, VIEWS) if row[1] == is_materialized]
    names = [sql.Identifier(schema, name).as_string() for _, _, schema, name, _ in rows]
    query = "SELECT ARRAY(SELECT to_regclass(name) IS NOT NULL FROM unnest(%s::text[]) name)"
    return [row[2:] for row, exists in zip(rows, link.target.value(query, names), strict=True) if exists]


def _refresh(link: Link, view: View, *, adapts: bool) -> psycopg.Error | None:
    target = link.target
    try:
        with target.session.transaction():
            target.run(AS_CLIENT + "; SET LOCAL lock_timeout = '1min'")
            target.run("REFRESH MATERIALIZED VIEW {view}", view=sql.Identifier(*view[:2]))
    except psycopg.Error as error:
        if failures.is_transient(error):
            error.add_note(f"cannot refresh {tables.name_of(*view[:2])} in {target}")
            raise
        return _refresh(link, view, adapts=adapts) if adapts and remedies.apply(link, error) else error
    return None


def _plan(database: Database, view: View) -> psycopg.Error | None:
    """Plan a query of the view, and return its error.

    EXPLAIN checks the privileges and reads no row. It runs as the owner if the user may act as that role.
    """
    try:
        with database.session.transaction(force_rollback=True):
            database.run(AS_CLIENT)
            with contextlib.suppress(errors.InsufficientPrivilege), database.session.transaction():
                database.run("SET LOCAL ROLE {owner}", owner=sql.Identifier(view[2]))
            database.run("EXPLAIN SELECT * FROM {view}", view=sql.Identifier(*view[:2]))
    except psycopg.Error as error:
        # The remote server of a foreign table raises class 08 too.
        if database.session.closed or isinstance(error, errors.LockNotAvailable):
            raise
        return error
    return None


def _key(kind: str, view: View) -> str:
    return f"{'the query' if kind == 'VIEW' else 'the refresh'} of {kind} {tables.name_of(*view[:2])}"


def _refusal(link: Link, kind: str, view: View, error: psycopg.Error, consequence: str) -> Refusal:
    fix = failures.fix_for(error.sqlstate, "change or drop it at the source")
    if isinstance(error, errors.InsufficientPrivilege):
        owner = sql.Identifier(view[2]).as_string()
        change = f"ALTER {kind} {sql.Identifier(*view[:2]).as_string()} OWNER TO a role that has it"
        fix = f"in database {link.source.name} of the source, GRANT that privilege to its owner {owner}, or {change}"
    return Refusal(key=_key(kind, view), message=failures.message(error), fix=fix, consequence=consequence)
