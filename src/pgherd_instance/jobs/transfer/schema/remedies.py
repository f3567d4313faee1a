"""Makes the target accept the rows that the source holds, although a restore would reject them.

* Rows can violate a constraint: it is NOT VALID, or its result has changed since they were written. The constraint is
  *lifted* while the rows arrive. It returns NOT VALID unless they satisfy it.
* A function can find names through ``search_path``, which is empty in replication and restores. It is *pinned* to the
  path of its database.

Invariant: a constraint is dropped in the transaction that records how to add it again.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator
from typing import LiteralString

import psycopg
from psycopg import errors, sql

from pgherd_instance.jobs.transfer.schema import search_path
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgherd_instance.jobs.transfer.servers.state import LiftedConstraint
from pgherd_instance.jobs.transfer.servers.tables import Table

AS_REPLICA: LiteralString = "SET LOCAL session_replication_role = replica; SET LOCAL lock_timeout = '1min'"
"""Turns off triggers, foreign keys and the fence."""
# An inherited constraint can only be dropped from the table that defines it.
CONSTRAINTS = """
WITH RECURSIVE family (oid) AS (
  SELECT to_regclass(name)::oid FROM unnest(%(tables)s::text[]) name
  UNION SELECT inhparent FROM family JOIN pg_inherits ON inhrelid = family.oid)
SELECT (pg_identify_object(k.tableoid, k.oid, 0)).identity, quote_ident(conname), pg_get_constraintdef(k.oid),
  convalidated, quote_literal(obj_description(k.oid, 'pg_constraint')), greatest(conrelid, contypid),
  CASE WHEN contypid = 0 THEN conrelid::regclass::text ELSE contypid::regtype::text END, contypid <> 0
FROM pg_constraint k WHERE contype IN ('c', 'n') AND coninhcount = 0 AND CASE
  WHEN %(name)s::text IS NULL THEN NOT convalidated AND (contypid <> 0 OR conrelid IN (TABLE family))
  WHEN %(domain)s::text IS NULL THEN conname = %(name)s AND conrelid IN (TABLE family)
  ELSE conname = %(name)s AND contypid = to_regtype(%(domain)s) END
"""
OWNER_EXISTS = "SELECT FROM pg_class WHERE oid = %s UNION ALL SELECT FROM pg_type WHERE oid = %s"


def apply(link: Link, error: psycopg.Error, table: Table | None = None) -> bool:
    """Remove the cause of the error from the target. ``table`` was being copied. False if there is no remedy."""
    found = error.diag
    if isinstance(error, errors.CheckViolation) and found.constraint_name and table:
        domain = found.datatype_name and sql.Identifier(found.schema_name or "", found.datatype_name).as_string()
        return _lift(link.target, [table], found.constraint_name, domain)
    return pin(link, error.sqlstate or "", found.context or "")


def pin(link: Link, sqlstate: str, context: str) -> bool:
    """Pin the functions that the context of an error names. False if there are none."""
    target = link.target
    called = [one for one in search_path.failed_functions(target, sqlstate, context) if not one.of_extension]
    for function in called:
        with link.source.with_new_session() as source:  # indexes are created in threads
            statement = search_path.pinning_statement(source, function)
        with _changing(target):
            target.session.execute(statement.encode())
            target.state.pinned_functions.set(function.identity, statement)
    return bool(called)


def lift_unvalidated(target: Database, chosen: Collection[Table]) -> None:
    """Lift the NOT VALID constraints that apply to these tables, before they are copied."""
    if chosen:
        _lift(target, chosen, None, None)


def reinstate(target: Database) -> None:
    """Add the lifted constraints again. No copy of a table may be running."""
    for identity, lifted in target.state.lifted_constraints.all().items():
        with _changing(target):
            target.state.lifted_constraints.delete(identity)
            # DDL at the source may have replaced the table, or only the constraint.
            if target.run(OWNER_EXISTS, lifted.owner, lifted.owner).rowcount:
                _succeeds(target, lifted.add, errors.DuplicateObject)
                if lifted.validate and not _succeeds(target, lifted.validate, errors.CheckViolation):
                    target.state.weakened_constraints.set(identity, f"{lifted.drop}; {lifted.add}")


def repeat(rehearsed: Database, target: Database) -> None:
    """Make the changes in the target that a scratch database needed."""
    for needed, made in (
        (rehearsed.state.pinned_functions, target.state.pinned_functions),
        (rehearsed.state.weakened_constraints, target.state.weakened_constraints),
    ):
        for identity, statement in needed.all().items():
            with _changing(target):
                target.session.execute(statement.encode())
                made.set(identity, statement)


def _lift(target: Database, chosen: Collection[Table], name: str | None, domain: str | None) -> bool:
    asked = {"tables": [table.identifier.as_string() for table in chosen], "name": name, "domain": domain}
    found = target.session.execute(CONSTRAINTS, asked).fetchall()
    for identity, it, definition, is_valid, comment, owner, owner_name, of_domain in found:
        alter = f"ALTER {'DOMAIN' if of_domain else 'TABLE'} {owner_name}"
        add = f"{alter} ADD CONSTRAINT {it} {definition}{' NOT VALID' if is_valid else ''}"
        if comment:
            add += f"; COMMENT ON CONSTRAINT {it} ON {'DOMAIN ' if of_domain else ''}{owner_name} IS {comment}"
        drop = f"{alter} DROP CONSTRAINT {it}"
        validate = f"{alter} VALIDATE CONSTRAINT {it}" if is_valid else ""
        with _changing(target):
            target.state.lifted_constraints.set(identity, LiftedConstraint(owner, drop, add, validate))
            target.session.execute(drop.encode())
    return bool(found)


@contextlib.contextmanager
def _changing(target: Database) -> Iterator[None]:
    """Run a transaction that waits a minute for a lock, or without a limit if the session does."""
    with target.session.transaction():
        is_patient = target.value("SHOW lock_timeout") == "0"
        target.run(AS_REPLICA + ("; SET LOCAL lock_timeout = 0" if is_patient else ""))
        yield


def _succeeds(target: Database, statement: str, expected: type[psycopg.Error]) -> bool:
    """Run the statement, and return False for the expected error.

    A domain that is used in an array cannot be validated at all.
    """
    try:
        with target.session.transaction():
            target.session.execute(statement.encode())
    except (expected, errors.FeatureNotSupported):
        return False
    return True
