"""One request of one person, and the page that answers it.

Everything is read and written with the rights of that person: :attr:`Visit.kube` is the only way of a page to the API
server.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any
from urllib.parse import unquote

from starlette.requests import Request

from pgherd.client.recovery.archive import ArchiveContent
from pgherd.client.session import Session
from pgherd.facts.key import Key
from pgherd.kube.client import Kube
from pgherd.ui.archives import Archives
from pgherd.ui.changes import Changes
from pgherd.ui.clock import COOKIE, Clock, clock_of
from pgherd.ui.herd import Row
from pgherd.ui.people import RIGHTS, SEE, Offers, Permissions, Person


@dataclass(frozen=True)
class Console:
    """What all visits share."""

    kube: Kube
    changes: Changes
    operator: Session | None = None
    """Who reads the operator's configuration, which forecasts are made with, for people who may not."""
    permissions: Permissions = field(default_factory=Permissions)
    archives: Archives = field(default_factory=Archives)


@dataclass(frozen=True)
class Places:
    """``namespaces`` that the console looks at, empty for all; ``everywhere``: the person may list clusters in all."""

    namespaces: tuple[str, ...]
    everywhere: bool

    @property
    def missing(self) -> str:
        """Why there may be more clusters than are shown; empty when there are not."""
        if not self.everywhere and len(self.namespaces) != 1:
            return "Only namespaces are shown where you have the right to list postgresqls."
        if self.namespaces:
            return f"Only {' and '.join(self.namespaces)} {'is' if len(self.namespaces) == 1 else 'are'} shown."
        return ""


@dataclass(frozen=True)
class Visit:
    """``kube`` acts as the ``person``. ``kept``: what an open page remembers from one rendering to the next."""

    console: Console
    request: Request
    person: Person
    kept: dict[str, Any] = field(default_factory=dict)

    @cached_property
    def kube(self) -> Kube:
        return self.console.kube.acting_as(self.person.identity)

    @property
    def session(self) -> Session:
        """For the namespace in the address."""
        return self.session_in(self.request.path_params["namespace"])

    def session_in(self, namespace: str) -> Session:
        """For looking at clusters there."""
        return Session(self.kube, namespace, self.console.operator)

    @property
    def key(self) -> Key:
        """The cluster in the address."""
        return Key(self.request.path_params["namespace"], self.request.path_params["name"])

    @cached_property
    def clock(self) -> Clock:
        return clock_of(unquote(self.request.cookies.get(COOKIE, "")))

    async def rows(self) -> list[Row]:
        """All clusters that the person may see. Whoever counts, counts these."""
        await self.console.changes.caches.synced()
        rows = self.console.changes.rows()
        namespaces = {row.namespace for row in rows}
        visible = await self.console.permissions.visible(self.person, self.kube, namespaces)
        return rows if visible == namespaces else [row for row in rows if row.namespace in visible]

    async def home(self) -> str:
        """Where a new cluster would go: the default namespace, or one of those with clusters where the person may."""
        create, default = RIGHTS["create"], self.kube.namespace
        known = {*self.console.changes.namespaces, *(row.namespace for row in await self.rows())}
        for namespace in (default, *sorted(known - {default})):
            if await self.console.permissions.allowed(self.person, self.kube, create, namespace):
                return namespace
        return default

    async def places(self) -> Places:
        """Where :meth:`rows` come from."""
        everywhere = await self.console.permissions.allowed(self.person, self.kube, SEE)
        return Places(self.console.changes.namespaces, everywhere)

    async def offers(self, namespace: str = "") -> Offers:
        """What the person may do in a namespace, by default that of the address."""
        namespace = namespace or str(self.request.path_params.get("namespace") or self.kube.namespace)
        return await self.console.permissions.offers(self.person, self.kube, namespace)

    async def archive(self) -> ArchiveContent:
        """Of the cluster in the address. Raises PgherdError when it cannot be read."""
        return await self.console.archives.content(self.person.key, self.session, self.key.name)

    def query(self, name: str, default: str = "") -> str:
        """A parameter of the address."""
        return str(self.request.query_params.get(name, default))


@dataclass(frozen=True)
class Page:
    """``about``: the cluster whose changes concern it; None for all of them. ``live``: it is rendered anew after them.

    ``to``: another address that answers instead.
    """

    template: str
    content: Mapping[str, Any]
    about: Key | None = None
    status: int = 200
    live: bool = False
    to: str = ""


def address(key: Key, below: str = "") -> str:
    """Of a cluster's page."""
    return f"/clusters/{key.namespace}/{key.name}{below}"


def go_to(path: str) -> Page:
    """Answer with another address, after something was changed."""
    return Page("", {}, to=path)
