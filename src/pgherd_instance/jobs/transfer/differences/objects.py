"""Compares the objects of a database with those of its copy, catalog by catalog."""

from __future__ import annotations

import logging
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

import psycopg

from pgherd_instance.jobs.transfer.differences import catalogs, privileges, verdicts
from pgherd_instance.jobs.transfer.differences.catalogs import Reader, Row, unquoted
from pgherd_instance.jobs.transfer.differences.columns import Catalog
from pgherd_instance.jobs.transfer.differences.verdicts import Judge, NamedVerdict, Verdict
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, first_line
from pgjobs.differences import Difference
from pgjobs.transfer import PREFIX

logger = logging.getLogger(__name__)

NOT_DUMPED = ("pg_publication", "pg_seclabel")
"""Catalogs that :mod:`schema.definitions` leaves out, so that the check knows the result before the copy."""
SUBSCRIPTIONS = """
SELECT subname::text FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
WHERE datname = current_database() AND strpos(subname, %s) <> 1
"""
CLASS = "'pg_class'::regclass::oid::bigint << 32"
INVALID = f"SELECT {CLASS} | indexrelid::bigint FROM pg_index WHERE NOT indisvalid"  # noqa: S608
IN_TABLESPACES = f"""
SELECT {CLASS} | c.oid::bigint, quote_ident(spcname) FROM pg_class c JOIN pg_tablespace t ON t.oid = reltablespace
WHERE c.oid >= 16384 AND relpersistence <> 't' AND relnamespace <> 'pg_toast'::regnamespace
"""  # noqa: S608
LISTED = "SELECT DISTINCT classid::bigint << 32 | objid::bigint FROM pg_depend WHERE classid = %s::regclass"
REFUSALS = (psycopg.ProgrammingError, psycopg.InternalError, psycopg.NotSupportedError)
Names = Collection[tuple[str, str]]
"""The types and identities of objects."""


class ObjectVerdict(NamedTuple):
    """A verdict on the object at ``address``, or on a column of it. ``is_whole`` if the other side lacks the object."""

    address: int
    name: str
    verdict: Verdict
    is_whole: bool = False


@dataclass
class Side:
    """The verdicts on the objects of one side."""

    label: str
    reader: Reader
    found: list[ObjectVerdict] = field(default_factory=list)
    unread: list[NamedVerdict] = field(default_factory=list)

    def add(self, row: Row, verdict: Verdict, *, is_whole: bool = False) -> None:
        self.found.append(ObjectVerdict(row.address, row.name, verdict, is_whole and not row.is_column))

    def digests(self, catalog: Catalog, oldest: int) -> set[int] | None:
        """Return one number for each row.

        Return None if the catalog cannot be read, and record that unless it is empty.
        """
        side = self.reader.database
        if catalog.name not in self.reader.types:
            return set()
        try:
            if catalog.address is not None:
                return self.reader.digests(catalog, oldest)
        except REFUSALS as error:
            logger.info("cannot read %s of %s: %s", catalog.name, side, first_line(error))
        if not side.value("SELECT pg_relation_size(%s::regclass)", catalog.name):
            return set()
        listed = self.reader.names(address for (address,) in side.run(LISTED, catalog.name).fetchall())
        verdict = verdicts.unreadable(catalog.name, self.label, has_objects=bool(listed))
        names = [f"{kind} {unquoted(identity)}" for kind, identity in listed.values()] or [f"catalog {catalog.name}"]
        self.unread += [(name, verdict) for name in names]
        return None

    def named_verdicts(self, explained: Names) -> Iterator[NamedVerdict]:
        """Leave out the explained objects, and the parts of those that the other side lacks."""
        wholes = {one.address for one in self.found if one.is_whole}
        contents = self.reader.contents(wholes) if wholes else set()
        known = {(kind, unquoted(identity)) for kind, identity in explained}
        names = self.reader.names({one.address for one in self.found} - contents) if known else {}
        hidden = contents | {at for at, (kind, identity) in names.items() if (kind, unquoted(identity)) in known}
        for one in self.found:
            if one.address not in hidden and (one.is_whole or one.address not in wholes):
                yield one.name, one.verdict
        known_names = {f"{kind} {identity}" for kind, identity in known}
        yield from (one for one in self.unread if one[0] not in known_names)


def compare(
    link: Link, explained: Names, later: Collection[tuple[int, int]], administrators: Collection[str]
) -> list[Difference]:
    """Return the differences, except those of the ``explained`` objects, which are announced with their reason.

    ``later`` are the OIDs of the catalog and the object for each definition that the target gets in the switch.
    """
    with Reader.of(link.source) as old, Reader.of(link.target) as new:
        source = Side("source", old)
        target = Side("target", new)
        judge = Judge(min(link.source.major, link.target.major), administrators)
        is_same_version = link.source.major == link.target.major
        versions = [{(name, version) for name, (version, _) in side.extensions.items()} for side in (old, new)]
        equal = {name for name, _ in versions[0] & versions[1] if is_same_version}
        old.skip_all_but(equal)
        new.skip_all_but(equal)
        members = old.members(old.extensions), new.members(new.extensions)
        for catalog in catalogs.common(old, new):
            if _compare_catalog(catalog, source, target, judge) and catalog.privileges:
                _compare_provided(catalog, source, target, members)
        _compare_members(source, target, equal)
        _excuse_invalid(source)
        coming = {catalog << 32 | oid for catalog, oid in later}
        coming |= old.contents(coming)
        source.found = [one for one in source.found if one.address not in coming]
        added = [one for one in target.named_verdicts(()) if one[1] == verdicts.ADDED]
        others = [one for one in target.named_verdicts(explained) if one[1] != verdicts.ADDED]
        judged = [*source.named_verdicts(explained), *added, *others]
    return verdicts.grouped(link.source.name, judged)


def foresee(database: Database) -> list[Difference]:
    """Return the differences that any copy will have, with the ids that :func:`compare` will give them."""
    with Reader.of(database) as reader:
        source = Side("source", reader)
        judge = Judge(database.major, ())
        reader.skip_all_but(())
        for catalog in catalogs.common(reader, reader):
            if catalog.name in NOT_DUMPED or not database.value(
                "SELECT has_table_privilege(%s, 'SELECT')", catalog.name
            ):
                for row in reader.rows(catalog, judge.oldest, source.digests(catalog, judge.oldest) or ()):
                    _only_at_source(catalog, source, row, judge)
        stored = dict(database.run(IN_TABLESPACES).fetchall())
        for address, (kind, identity) in reader.names(stored).items():
            verdict = verdicts.tablespace(unquoted(stored[address]))
            source.found.append(ObjectVerdict(address, f"{kind} {unquoted(identity)}", verdict))
        judged = list(source.named_verdicts(()))
    return verdicts.grouped(database.name, judged)


def _compare_catalog(catalog: Catalog, source: Side, target: Side, judge: Judge) -> bool:
    """Add the verdicts on one catalog. Return False unless both sides have the catalog and can read it."""
    old_digests = source.digests(catalog, judge.oldest)
    new_digests = target.digests(catalog, judge.oldest)
    if old_digests is None or new_digests is None:
        return False
    old_rows = {row.key: row for row in source.reader.rows(catalog, judge.oldest, old_digests - new_digests)}
    new_rows = {row.key: row for row in target.reader.rows(catalog, judge.oldest, new_digests - old_digests)}
    for key, old in old_rows.items():
        if new := new_rows.get(key):
            for verdict in (judge.of_rows if catalog.has_objects else judge.of_part)(catalog, old, new):
                source.add(old, verdict)
        else:
            _only_at_source(catalog, source, old, judge)
    for new in (row for key, row in new_rows.items() if key not in old_rows):
        if catalog.has_objects:
            target.add(new, verdicts.ATTACHED if catalog.name in verdicts.OF_TABLES else verdicts.ADDED, is_whole=True)
        else:
            for verdict in judge.of_part(catalog, None, new):
                target.add(new, verdict)
    return catalog.name in source.reader.types and catalog.name in target.reader.types


def _only_at_source(catalog: Catalog, source: Side, row: Row, judge: Judge) -> None:
    if catalog.has_objects:
        source.add(row, verdicts.MISSING_BY_TYPE.get(row.type, verdicts.MISSING), is_whole=True)
    else:
        for verdict in judge.of_part(catalog, row, None):
            source.add(row, verdict)


def _compare_provided(catalog: Catalog, source: Side, target: Side, members: tuple[set[int], set[int]]) -> None:
    """Compare the privileges on the objects of PostgreSQL and of extensions."""
    old_rows = {row.key: row for row in source.reader.changed_privileges(catalog, members[0])}
    new_rows = {row.key: row for row in target.reader.changed_privileges(catalog, members[1])}
    majors = source.reader.database.major, target.reader.database.major
    for key, row in (new_rows | old_rows).items():
        old, new = (
            privileges.since_creation(rows[key].values, min(majors)) if key in rows else (set(), set())
            for rows in (old_rows, new_rows)
        )
        for verdict in verdicts.of_provided(old, new, is_same_version=majors[0] == majors[1]):
            (source if key in old_rows else target).add(row, verdict)


def _compare_members(source: Side, target: Side, extensions: Collection[str]) -> None:
    """Find the members of extensions that the target lacks. A dump omits what a user has added to an extension."""
    present = set(target.reader.names(target.reader.members(extensions)).values())
    for address, (kind, identity) in source.reader.names(source.reader.members(extensions)).items():
        if (kind, identity) not in present and not identity.endswith("[]"):
            source.found.append(
                ObjectVerdict(address, f"{kind} {unquoted(identity)}", verdicts.FOREIGN_MEMBER, is_whole=True)
            )


def _excuse_invalid(source: Side) -> None:
    """Turn the absence of an invalid index into a note.

    A failed or running CREATE INDEX CONCURRENTLY has such an index.
    """
    invalid = {address for (address,) in source.reader.database.run(INVALID).fetchall()}
    source.found = [
        one._replace(verdict=verdicts.INVALID) if one.is_whole and one.address in invalid else one
        for one in source.found
    ]


def subscriptions(source: Database, target: Database | None) -> list[Difference]:
    """List the subscriptions that the target lacks, by name. Only a superuser can read all of their catalog."""
    present = target.run(SUBSCRIPTIONS, PREFIX).fetchall() if target else []
    names = (f"subscription {row[0]}" for row in source.run(SUBSCRIPTIONS, PREFIX).fetchall() if row not in present)
    return verdicts.grouped(source.name, [(name, verdicts.MISSING_BY_TYPE["subscription"]) for name in names])
