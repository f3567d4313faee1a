"""Compares existing publications with those that ``spec.streams`` needs.

A stream's slot and its FabricEventStream are created after the publication, and also deleted after it.
"""

from __future__ import annotations

from pgherd.desired.context import Context
from pgherd.desired.streams.replication import desired_publications
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.databases.contents import Contents
from pgherd.facts.observed import NOT_ASKED
from pgherd.facts.unknown import Unknown


def is_published(ctx: Context, catalogs: Catalogs | Unknown, database: str, name: str) -> bool:
    """True if the publication is known to exist."""
    if not ctx.event_streams_installed or ctx.config.debug.enable_database_access is False:
        return False
    if isinstance(catalogs, Catalogs):
        contents = catalogs.contents.get(database)
        return isinstance(contents, Contents) and name in contents.publications
    # The catalogs are skipped only if they were up to date at the last observation.
    return catalogs is NOT_ASKED


def in_order(ctx: Context, catalogs: Catalogs | Unknown, database: str, name: str) -> bool:
    """True if the publication and all of its tables exist."""
    contents = catalogs.contents.get(database) if isinstance(catalogs, Catalogs) else None
    tables = (desired_publications(ctx) or {}).get(database, {}).get(name, frozenset())
    complete = not isinstance(contents, Contents) or tables.isdisjoint(contents.missing)
    return complete and is_published(ctx, catalogs, database, name)


def leftovers(ctx: Context, catalogs: Catalogs | Unknown) -> frozenset[str] | Unknown:
    """Return the existing publications that no stream needs."""
    publications = desired_publications(ctx)
    if publications is None or catalogs is NOT_ASKED:
        return frozenset()
    if isinstance(catalogs, Unknown):
        return catalogs
    obsolete: set[str] = set()
    for database, contents in catalogs.contents.items():
        if isinstance(contents, Unknown):
            return contents
        obsolete |= contents.publications.keys() - publications.get(database, {}).keys()
    return frozenset(obsolete)
