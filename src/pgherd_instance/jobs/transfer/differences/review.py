"""Keeps the list of differences current while a transfer is ready, and delays the switch until they are accepted."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Generic, TypeVar

from psycopg import sql

from pgherd_instance.jobs.transfer.differences import columns, intended, objects, of_database, since_switch, store
from pgherd_instance.jobs.transfer.differences.of_roles import Roles
from pgherd_instance.jobs.transfer.follow.follower import Follower
from pgherd_instance.jobs.transfer.properties import new_database, roles, server_settings
from pgherd_instance.jobs.transfer.properties.server_settings import Settings
from pgherd_instance.jobs.transfer.report import Report
from pgherd_instance.jobs.transfer.schema import definitions, refusals
from pgherd_instance.jobs.transfer.servers import visits
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Transfer
from pgherd_instance.system.errors import InstanceError
from pgjobs import Phase
from pgjobs.differences import Difference, unaccepted
from pgjobs.transfer import Stage

MAX_SHOWN = 3
CATALOGS = """
SELECT relname::text FROM pg_class WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r' AND oid < 16384
  AND relisshared = %s AND has_table_privilege(oid, 'SELECT') ORDER BY 1
"""
BUSY = columns.DERIVED | {"pg_largeobject", "pg_largeobject_metadata", "pg_subscription"}
"""Catalogs that change without a change of the comparison's result."""
BESIDE_DEFINITIONS = (*objects.NOT_DUMPED, "pg_extension")
SERVER = """
SELECT md5(string_agg(text, ',' ORDER BY text)) FROM (
  SELECT r::text FROM pg_roles r UNION ALL SELECT name || reset_val FROM pg_settings
  UNION ALL SELECT subname::text FROM pg_subscription) one (text)
"""
Result = TypeVar("Result")


@dataclass
class Cached(Generic[Result]):
    """A result with the state of the servers from before it was computed."""

    state: object
    result: Result


class Review:
    """Each part is computed again only if the catalogs that it reads have changed."""

    def __init__(self, transfer: Transfer, prepare: Callable[[], None]) -> None:
        self._transfer = transfer
        self._prepare = prepare
        self._roles: Cached[tuple[Roles, list[Difference]]] | None = None
        self._properties: dict[str, Cached[list[Difference]]] = {}
        self._objects: dict[str, Cached[list[Difference]]] = {}
        self._meaningful: Collection[str] = ()
        self._listed: list[Difference] | None = None
        self._is_held = False
        self._watched: object = None

    def ready(self, followers: Sequence[Follower], text: str) -> Report:
        """Report on a transfer whose rows are ready. The phase is BLOCKED if a requested switch must wait."""
        request = self._transfer.request
        is_switching = request.stage == Stage.SWITCH
        copied = [follower.definitions.entries for follower in followers]
        found = self._compare(followers) if self._is_held or not is_switching else []
        if is_switching and not self._blocking(found):
            self._roles = None
            self._properties = {}
            self._objects = {}
            found = self._compare(followers)
        self._is_held = is_switching and bool(self._blocking(found))
        if blocking := self._blocking(found):
            if copied != [follower.definitions.of(follower.link.source) for follower in followers]:
                return Report(Phase.COMPARE, "the definitions have changed during their comparison")
            if is_switching:
                return Report(Phase.BLOCKED, f"the switch waits, and writes continue. {_ask_to_accept(blocking)}")
            return Report(
                Phase.READY, f"ready to switch once the differences are accepted. {text}. {_ask_to_accept(blocking)}"
            )
        if risky := unaccepted(found, request.accepted):
            text += f". Warning: {_describe_first(risky)}"
            text += ". With a newer operator, they prevent the switch until they are accepted"
        return Report(Phase.READY, f"ready to switch. {text}")

    def before_decision(self, links: Sequence[Link]) -> None:
        """Copy the roles once more, because no fence stops their changes. Raises InstanceError for a new difference."""
        copied = self._copy_roles(links)
        if blocking := self._blocking(copied.differences(self._meaningful)):
            raise InstanceError(f"the roles have just changed: {_describe_first(blocking)}")
        if self._transfer.request.way_back:
            since_switch.record(links)

    def after_switch(self, links: Sequence[Link]) -> None:
        """List what the way back would leave behind."""
        state = self._of_servers(links[0])
        if state != self._watched and (stored := store.read(self._transfer)):
            earlier = [one for one in stored.differences if one.consequence != since_switch.CONSEQUENCE]
            store.write(self._transfer, [*earlier, *since_switch.find(links)])
        self._watched = state

    def _blocking(self, found: Iterable[Difference]) -> list[Difference]:
        """Return the differences that prevent the switch."""
        return unaccepted(found, self._transfer.request.accepted)

    def _of_servers(self, link: Link) -> object:
        # Setting the password of a Secret changes the target's pg_authid each time.
        return (
            (link.source.value(SERVER), _summary(link.source, shared=True)),
            (link.target.value(SERVER), _summary(link.target, shared=True, but=["pg_authid"])),
        )

    def _copy_roles(self, links: Sequence[Link]) -> Roles:
        request = self._transfer.request
        names = [link.source.name for link in links]
        return Roles.of(request, links[0].source, roles.copy_roles(links[0], request, names), names)

    def _compare(self, followers: Sequence[Follower]) -> list[Difference]:
        links = [follower.link for follower in followers]
        if self._listed is None and not self._transfer.request.is_export:
            self._prepare()  # now, so that the cluster's own objects are listed
        servers = self._of_servers(links[0])
        if self._roles is None or self._roles.state != servers:
            copied = self._copy_roles(links)
            settings = Settings.of(links[0])
            self._meaningful = settings.meaningful
            shared = [*copied.differences(self._meaningful), *server_settings.of_server(settings)]
            self._roles = Cached(servers, (copied, shared))
        copied = self._roles.result[0]
        by_link = dict(zip(links, followers, strict=True))
        each = visits.each(links, lambda link: self._of_database(by_link[link], copied, servers), visits.COMPLEX)
        if (found := ordered(itertools.chain(self._roles.result[1], *each))) != self._listed:
            store.write(self._transfer, found)
        self._listed = found
        return found

    def _of_database(self, follower: Follower, copied: Roles, servers: object) -> list[Difference]:
        link = follower.link
        name = follower.link.source.name
        entries = follower.definitions.of(link.source)
        own = definitions.checksum(entries), _summary(link.source, only=BESIDE_DEFINITIONS), _summary(link.target)
        if name not in self._properties or self._properties[name].state != (own, servers):
            settings = Settings.of(link)
            found = of_database.compare(link, new_database.copy_properties(link, settings), settings, copied)
            found += [*copied.in_database(link.source), *objects.subscriptions(link.source, link.target)]
            self._properties[name] = Cached((own, servers), found)
        state = own, roles.names(copied.outcome.source), copied.administrators, refusals.read(link.target)
        if name not in self._objects or self._objects[name].state != state:
            pending = definitions.missing(entries, link.target)
            explained = intended.objects(link, pending)
            later = [entry.address for entry in pending]
            found = [*intended.differences(link), *objects.compare(link, explained, later, copied.administrators)]
            self._objects[name] = Cached(state, found)
        return [*self._properties[name].result, *self._objects[name].result]


def _summary(side: Database, *, shared: bool = False, only: Collection[str] = (), but: Collection[str] = ()) -> object:
    """Return a value that changes with each change of these catalogs."""
    names = (name for (name,) in side.run(CATALOGS, shared).fetchall() if name not in BUSY and name not in but)
    each = sql.SQL("(SELECT count(*) || ' ' || sum(xmin::text::bigint) FROM {})")
    parts = [each.format(sql.Identifier(name)) for name in names if not only or name in only]
    return side.run("SELECT {parts}", parts=sql.SQL(", ").join(parts)).fetchone()


def ordered(found: Iterable[Difference]) -> list[Difference]:
    """Return each difference once, those that need acceptance first."""
    unique = {one.id: one for one in sorted(found, key=lambda one: one.needs_acceptance)}
    return sorted(unique.values(), key=lambda one: (not one.needs_acceptance, one.database, one.object, one.what))


def _describe_first(found: Sequence[Difference]) -> str:
    more = f" (and {len(found) - MAX_SHOWN} more; --check lists all)" if len(found) > MAX_SHOWN else ""
    return ". ".join(f"[{one.id}] {one}" for one in found[:MAX_SHOWN]) + more


def _ask_to_accept(blocking: Sequence[Difference]) -> str:
    """Ask the user to fix or accept the differences. The ids come first, because a long message is cut off."""
    flags = " ".join(f"--accept {one.id}" for one in blocking[:MAX_SHOWN])
    return f"Fix these differences, or pass {flags}: {_describe_first(blocking)}"
