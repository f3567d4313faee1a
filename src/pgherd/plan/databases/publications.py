"""Publications of change data capture, database by database (spec lifecycle 4.12).

Invariants:

* A slot is created after its publication. Logical decoding uses the catalogs as of the slot's position, so an older
  slot fails forever. It also retains WAL, and fills the disk if it is never read.
* Only superuser-owned publications whose name starts with ``fes_`` are managed, and only while the manifest has streams
  or their objects or slots remain. Other publications and slots are not read.
* The slot and the stream object are deleted after the publication, because they show that it may still exist. A
  publication in an unreachable database is therefore dropped later.
* If a table is missing, its publication, slot and stream object are not created.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from pgherd.desired.streams.replication import (
    PREFIX,
    PUBLISHED,
    DesiredPublications,
    desired_publications,
    stream_slots,
)
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.contents import Contents
from pgherd.facts.unknown import Unknown
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.publications import is_published, leftovers
from pgherd.plan.databases.sql_steps import AlterPublication, CreatePublication, DropPublication
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Step

RECHECK = 60.0
"""Seconds between checks for a missing table. No event announces its creation."""


def plan_publications(cluster: Cluster) -> Iterator[Step | Blocked]:
    """Reconcile the publications. Unreadable catalogs are reported by the roles concern."""
    publications = desired_publications(cluster.context)
    if publications is not None and isinstance(cluster.observed.catalogs, Catalogs):
        yield from publication_changes(publications, cluster.observed.catalogs)


def publication_changes(
    publications: Mapping[str, DesiredPublications], catalogs: Catalogs
) -> Iterator[Step | Blocked]:
    """A stream for a database that does not exist waits for it."""
    for database in sorted({*publications, *catalogs.contents}):
        contents = catalogs.contents.get(database)
        names = publications.get(database, {})
        if isinstance(contents, Contents):
            yield from _changes(database, names, contents)
        elif names:
            because = contents.reason if isinstance(contents, Unknown) else f"database {database} does not exist"
            yield Blocked(f"publication {', '.join(sorted(names))}", because, read_again=True)


def in_time(cluster: Cluster, patch: Mapping[str, Any], effective: Mapping[str, Any]) -> dict[str, Any]:
    """Remove premature changes to stream slots from a patch of the dynamic configuration.

    A slot is added once its publication is known to exist, and removed once its publication is known to be dropped.
    Other slots in Patroni are unaffected, even if the catalogs are unreadable.
    """
    catalogs = cluster.observed.catalogs
    early = {
        name
        for name, slot in stream_slots(cluster.context).items()
        if name not in (effective.get("slots") or {})
        and not is_published(cluster.context, catalogs, slot["database"], name)
    }
    own = (cluster.postgresql.spec.patroni.slots if cluster.postgresql.spec.patroni else None) or {}
    there = leftovers(cluster.context, catalogs)
    late = {
        name
        for name, slot in (patch.get("slots") or {}).items()
        if slot is None and name.startswith(PREFIX) and (isinstance(there, Unknown) or name in there)
    }
    held = (early - set(own)) | late
    slots = {name: slot for name, slot in (patch.get("slots") or {}).items() if name not in held}
    settings = {key: value for key, value in patch.items() if key != "slots"}
    return {**settings, "slots": slots} if slots else settings


def _changes(database: str, publications: DesiredPublications, contents: Contents) -> Iterator[Step | Blocked]:
    for name, tables in sorted(publications.items()):
        existing = contents.publications.get(name)
        listed = tuple(sorted(tables))
        if gone := sorted(tables & contents.missing):
            names = ", ".join(".".join(table) for table in gone)
            because = f"no table {names} in database {database}; streams of the application wait for it"
            yield Blocked(f"publication {name}", because, seconds=RECHECK, read_again=True)
        elif existing is None:
            yield CreatePublication(
                reason="it does not exist, and spec.streams needs it", database=database, name=name, tables=listed
            )
        elif existing.tables != tables or existing.publishes != PUBLISHED:
            yield AlterPublication(reason="it does not match spec.streams", database=database, name=name, tables=listed)
    for name in sorted(set(contents.publications) - set(publications)):
        yield DropPublication(reason="spec.streams no longer needs it", database=database, name=name)
