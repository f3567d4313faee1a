"""Creates the definitions in a target. Each runs in one transaction with its record, so none runs twice.

An object that the target refuses is recorded (:mod:`refusals`), and the others are still created.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from enum import Enum, auto
from typing import LiteralString

import msgspec
import psycopg
from psycopg import errors, sql

from pgherd_instance.jobs.transfer.schema import definitions, refusals, remedies
from pgherd_instance.jobs.transfer.schema.definitions import OPTIONAL, Entry
from pgherd_instance.jobs.transfer.servers import failures, fence, left_out
from pgherd_instance.jobs.transfer.servers.failures import Failure
from pgherd_instance.jobs.transfer.servers.sides import Database, Link
from pgherd_instance.jobs.transfer.servers.state import Refusal

INDEX_JOBS = 2
OWNERSHIP = re.compile(r"^ALTER [^\n]* OWNER TO [^\n]*;\Z", re.MULTILINE)
HOME = re.compile(r'WITH SCHEMA "((?:[^"]|"")*)";')
RESTORING: LiteralString = """
SET lock_timeout = 0; SET check_function_bodies = off; SET search_path = ''; SET session_replication_role = replica"""
"""The replica role keeps the source's event triggers from firing."""
ELSEWHERE = """
SELECT 1 FROM pg_extension e JOIN pg_namespace n ON n.oid = extnamespace
WHERE extname = %s AND nspname <> %s AND extrelocatable AND pg_has_role(extowner, 'USAGE')
"""
ABSENT = (errors.UndefinedFunction, errors.UndefinedTable, errors.InvalidSchemaName)
"""A privilege or a comment can be that of an object which stays behind."""
VIOLATIONS = (errors.ForeignKeyViolation, errors.CheckViolation)


class Mode(Enum):
    PLAIN = auto()
    DEFERRING = auto()
    """A violated foreign key is left for later. It may refer to a table that is copied only at the switch."""
    FINAL = auto()
    """In the switch. Nothing may differ from what the user has accepted, so each refusal raises Failure."""


def wanted(entries: Sequence[Entry], target: Database) -> list[Entry]:
    """Return the entries that the target lacks and has not refused."""
    refused = {one.key: one.checksum for one in refusals.read(target) if not one.is_partial}
    return [entry for entry in definitions.missing(entries, target) if refused.get(entry.key) != entry.checksum]


def unvalidated(entries: Sequence[Entry], target: Database) -> list[Entry]:
    """Return the constraints that the switch adds as NOT VALID."""
    refused = {one.key: one.checksum for one in refusals.read(target) if one.is_unvalidated}
    return [entry for entry in definitions.missing(entries, target) if refused.get(entry.key) == entry.checksum]


def create(link: Link, entries: Iterable[Entry], mode: Mode = Mode.PLAIN) -> None:
    """Create the objects, and record the refusals. Raises Failure if rows cannot arrive without one of them."""
    found = attempt(link, entries, mode)
    if not found:
        return
    with link.target.with_new_session() as target:
        if fatal := [one for one in found if one.is_essential or (mode is Mode.FINAL and not one.is_partial)]:
            if mode is not Mode.FINAL:
                for earlier in refusals.read(target):
                    refusals.forget(target, earlier.key)  # it may be the cause, so it is tried again too
            raise failure(link.target, fatal[0], found)
        for refusal in found:
            refusals.record(target, refusal)


def create_late(link: Link, late: Sequence[Entry], mode: Mode = Mode.PLAIN) -> None:
    """Create the objects that follow the rows: first the indexes in parallel, then the others in order."""
    indexes = [entry for entry in late if entry.is_index]
    waiting = iter(indexes)  # each thread takes the next one
    with ThreadPoolExecutor(INDEX_JOBS) as pool:
        shares = [pool.submit(create, link, waiting, mode) for _ in indexes[:INDEX_JOBS]]
    for share in shares:
        share.result()
    create(link, [entry for entry in late if not entry.is_index], mode)


def create_unvalidated(link: Link, entries: Sequence[Entry]) -> None:
    """Add the constraints of :func:`unvalidated`. This reads no row."""
    target = link.target
    for entry in entries:
        with failures.concerning(f"cannot create {entry.key} in {target}"), target.session.transaction():
            target.run(remedies.AS_REPLICA)
            target.session.execute(_not_valid(entry))
            target.state.definitions.set(entry.key, entry.checksum)


def failure(target: Database, refusal: Refusal, among: Sequence[Refusal]) -> Failure:
    cause = next((one for one in among if one.key == refusal.cause), refusal)
    needs = "" if cause is refusal else f", because it needs {cause.key}"
    return Failure(f"cannot create {refusal.key} in {target}{needs}: {cause.message}", refusal.fix)


def without_owner(entry: Entry) -> Entry:
    return replace(entry, statement=OWNERSHIP.sub("", entry.statement))


def attempt(link: Link, entries: Iterable[Entry], mode: Mode = Mode.PLAIN) -> list[Refusal]:
    """Create the objects in a session of their own, and return those that the target refuses."""
    found: dict[str, Refusal] = {}
    with contextlib.ExitStack() as stack:
        own: Link | None = None
        for entry in entries:
            if own is None:
                own = Link(link.source, stack.enter_context(link.target.with_new_session()))
                own.target.session.execute(RESTORING)
            if refusal := _attempt(own, entry, mode):
                needed = (found[number] for number in sorted(entry.needs & found.keys()))
                cause = next((one.cause or one.key for one in needed if not one.is_partial), "")
                found[entry.number] = msgspec.structs.replace(refusal, cause=cause)
    return list(found.values())


def _attempt(link: Link, entry: Entry, mode: Mode) -> Refusal | None:
    target = link.target
    try:
        return _create(entry, target)
    except psycopg.Error as error:
        if failures.is_transient(error):
            error.add_note(f"cannot create {entry.key} in {target}")
            raise
        if mode is Mode.DEFERRING and isinstance(error, errors.ForeignKeyViolation):
            target.state.deferred.set(entry.key, True)
            return None
        if mode is not Mode.FINAL and remedies.apply(link, error):
            return _attempt(link, entry, mode)
        return _refusal(entry, error, is_unvalidated=isinstance(error, VIOLATIONS) and _takes_not_valid(target, entry))


def _create(entry: Entry, target: Database) -> Refusal | None:
    """Return the refusal of a part of the entry. Raises psycopg.Error if the object itself is refused."""
    partial = None
    with target.session.transaction():
        target.state.definitions.set(entry.key, entry.checksum)
        try:
            with target.session.transaction():
                target.session.execute(entry.statement.encode())
        except psycopg.ProgrammingError as error:
            if _exists_already(entry, error) or (entry.kind in OPTIONAL and isinstance(error, ABSENT)):
                return None
            # Only a superuser can assign every owner.
            if isinstance(error, errors.InsufficientPrivilege) and OWNERSHIP.search(entry.statement):
                target.session.execute(without_owner(entry).statement.encode())
            elif entry.kind not in OPTIONAL:
                raise
            consequence = "The target lacks it" if entry.kind in OPTIONAL else "It has another owner at the target"
            partial = msgspec.structs.replace(
                _refusal(entry, error), is_partial=True, is_essential=False, consequence=consequence,
                fix=failures.fix_for(error.sqlstate),
            )  # fmt: skip
        if entry.kind == "TABLE":
            fence.cover_new_tables(target)
        if entry.kind == "EXTENSION" and (home := HOME.search(entry.statement)):
            _relocate(target, entry.name, home[1].replace('""', '"'))
    return partial


def _exists_already(entry: Entry, error: psycopg.Error) -> bool:
    """True if the error only says that the target has the object.

    The operator creates the schemas of the manifest, and each database of this cluster has the helpers.
    """
    is_helper = entry.name.partition("(")[0] in left_out.helper_names().get(entry.schema, ())
    is_duplicate = isinstance(error, errors.DuplicateFunction | errors.DuplicateTable)
    return isinstance(error, errors.DuplicateSchema) or (is_helper and is_duplicate)


def _relocate(target: Database, extension: str, schema: str) -> None:
    """Move the extension to the source's schema. The target may have had the extension already, in another schema."""
    if target.value(ELSEWHERE, extension, schema):
        parts = {"it": sql.Identifier(extension), "home": sql.Identifier(schema)}
        target.run("ALTER EXTENSION {it} SET SCHEMA {home}", **parts)


def _not_valid(entry: Entry) -> bytes:
    return f"{entry.statement.removesuffix(';')} NOT VALID".encode()


def _takes_not_valid(target: Database, entry: Entry) -> bool:
    """True if the target accepts the constraint as NOT VALID.

    A partitioned table takes no such foreign key before PostgreSQL 18.
    """
    try:
        with target.session.transaction(force_rollback=True):
            target.session.execute(_not_valid(entry))
    except (psycopg.ProgrammingError, psycopg.NotSupportedError, psycopg.IntegrityError):
        return False
    return True


def _refusal(entry: Entry, error: psycopg.Error, *, is_unvalidated: bool = False) -> Refusal:
    is_essential = entry.kind in ("TABLE", "TABLE ATTACH") or (entry.is_index and entry.early)
    fix = failures.fix_for(error.sqlstate, "change or drop it at the source")
    if is_essential:
        fix += f"; or pass --exclude-table {entry.schema}.{entry.name if 'TABLE' in entry.kind else 'TABLE'}"
    if is_essential and isinstance(error, errors.InvalidSchemaName):
        fix += "; or exclude only the tables of that schema, with --exclude-table 'SCHEMA.*'"
    refusal = Refusal(
        key=entry.key,
        message=failures.message(error),
        fix=fix,
        checksum=entry.checksum,
        sqlstate=error.sqlstate or "",
        is_essential=is_essential,
        is_unvalidated=is_unvalidated,
    )
    if is_unvalidated:
        return msgspec.structs.replace(
            refusal, consequence="After the switch it is NOT VALID, and checks only new rows"
        )
    return refusal
