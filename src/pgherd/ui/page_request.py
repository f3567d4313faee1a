"""The request that a page handler receives, and the page that it returns.

Pages reach the API server only through :attr:`PageRequest.kube`, which has the user's permissions.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Awaitable, Callable, Hashable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Generic, TypeVar
from urllib.parse import unquote

from starlette.requests import Request

from pgherd.client.manifests.field_owners import CONSOLE_EDIT
from pgherd.client.operations import requests
from pgherd.client.recovery.archive import ArchiveContent, archive_content
from pgherd.client.recovery.archive_copy import copy_or_error
from pgherd.client.refusals import with_fix
from pgherd.client.session import Session, Unread
from pgherd.client.views.figures import Trends
from pgherd.errors import AlreadyExists, Conflict, Forbidden, Invalid, ManifestError, NotFound, PgherdError
from pgherd.facts.key import Key
from pgherd.kube.client import Kube
from pgherd.kube.resources import POSTGRESQLS
from pgherd.ui.background import Background
from pgherd.ui.changes import Changes
from pgherd.ui.clock import COOKIE, Clock, clock_of
from pgherd.ui.fleet import Row, obstacles, reported_stop
from pgherd.ui.permissions import RIGHTS, SEE, Offers, Permissions, Person
from pgherd.ui.submissions import Submissions, submission_of
from pgherd.ui.transfer_runs import Runs

FRESH = 60.0
"""Seconds to cache a listing. Each one runs a program in a pod."""

Listing = TypeVar("Listing")


class Archives(Generic[Listing]):
    """Recent listings of one store by user and cluster."""

    def __init__(self, read: Callable[[Session, str], Awaitable[Listing]]) -> None:
        self._read = read
        self._answers: dict[tuple[Hashable, str, str, Hashable], tuple[float, Listing]] = {}

    async def content(self, person: Hashable, session: Session, cluster: str, state: Hashable) -> Listing:
        """Return a recent listing of the cluster in this ``state``, or read it. An exception is not cached."""
        now = time.monotonic()
        self._answers = {place: entry for place, entry in self._answers.items() if entry[0] > now - FRESH}
        place = (person, session.namespace, cluster, state)
        if place not in self._answers:
            listing = await self._read(session, cluster)
            self._answers[place] = (now, listing)
        return self._answers[place][1]


@dataclass(frozen=True)
class Console:
    """State shared by all requests."""

    kube: Kube
    changes: Changes
    operator: Session | None = None
    """Reads the operator's configuration for forecasts, on behalf of users who may not read it."""
    permissions: Permissions = field(default_factory=Permissions)
    archives: Archives[ArchiveContent] = field(default_factory=lambda: Archives(archive_content))
    copies: Archives[ArchiveContent | PgherdError] = field(default_factory=lambda: Archives(copy_or_error))
    runs: Runs = field(default_factory=Runs)
    trends: Background[Trends] = field(default_factory=Background)
    submissions: Submissions[Page] = field(default_factory=lambda: Submissions(lambda page: bool(page.to)))


@dataclass(frozen=True)
class Places:
    """The watched ``namespaces`` (empty for all), and whether the user may list clusters ``everywhere``."""

    namespaces: tuple[str, ...]
    everywhere: bool

    @property
    def missing(self) -> str:
        """Why there may be more clusters than are shown; empty when there are not."""
        if not self.everywhere and len(self.namespaces) != 1:
            return "Showing only namespaces where you have the right to list postgresqls."
        if self.namespaces:
            return f"Only {' and '.join(self.namespaces)} {'is' if len(self.namespaces) == 1 else 'are'} shown."
        return ""


@dataclass(frozen=True)
class PageRequest:
    """A user's request. ``kube`` acts as that user. ``kept`` persists between renderings of an open page."""

    console: Console
    http: Request
    person: Person
    kept: dict[str, Any] = field(default_factory=dict)
    unread: Unread = field(default_factory=Unread)
    """What the page lacks. Every page ends with it."""

    @cached_property
    def kube(self) -> Kube:
        return self.console.kube.acting_as(self.person.identity)

    @property
    def session(self) -> Session:
        """The session for the namespace in the URL."""
        return self.session_in(self.http.path_params["namespace"])

    def session_in(self, namespace: str) -> Session:
        """Return a session for ``namespace``."""
        return Session(self.kube, namespace, self.console.operator, unread=self.unread, manager=CONSOLE_EDIT)

    @property
    def key(self) -> Key:
        """The cluster named in the URL."""
        return Key(self.http.path_params["namespace"], self.http.path_params["name"])

    @cached_property
    def clock(self) -> Clock:
        return clock_of(unquote(self.http.cookies.get(COOKIE, "")))

    async def rows(self) -> list[Row]:
        """Return the clusters that the user may see. All displayed counts must be based on these."""
        await self.console.changes.synced()
        rows = self.console.changes.rows()
        namespaces = {row.namespace for row in rows}
        visible = await self.console.permissions.visible(self.person, self.kube, namespaces)
        return rows if visible == namespaces else [row for row in rows if row.namespace in visible]

    async def home(self) -> str:
        """Choose a namespace in which the user may create clusters, preferring the default one."""
        create, default = RIGHTS["create"], self.kube.namespace
        known = {*self.console.changes.namespaces, *(row.namespace for row in await self.rows())}
        for namespace in (default, *sorted(known - {default})):
            if await self.console.permissions.allowed(self.person, self.kube, create, namespace):
                return namespace
        return default

    async def places(self) -> Places:
        """Return the namespaces that :meth:`rows` covers."""
        everywhere = await self.console.permissions.allowed(self.person, self.kube, SEE)
        return Places(self.console.changes.namespaces, everywhere)

    async def offers(self, namespace: str = "") -> Offers:
        """Return the actions available in a namespace, by default the one in the URL, and for its cluster."""
        namespace = namespace or str(self.http.path_params.get("namespace") or self.kube.namespace)
        offers = await self.console.permissions.offers(self.person, self.kube, namespace)
        cluster = self.console.changes.caches.get(POSTGRESQLS, namespace, self.http.path_params.get("name", ""))
        return offers if cluster is None else replace(offers, stop=reported_stop(cluster), obstacles=obstacles(cluster))

    async def archive(self, state: Hashable) -> ArchiveContent:
        """List the cluster's archive. Raises PgherdError if it cannot be read."""
        return await self.console.archives.content(self.person.key, self.session, self.key.name, state)

    async def archive_copy(self, state: Hashable) -> ArchiveContent | PgherdError:
        """List the copy in the second store. Its error is cached too, so that it does not delay each click."""
        return await self.console.copies.content(self.person.key, self.session, self.key.name, state)

    @property
    def form_key(self) -> str:
        """The key of this page's forms. Live updates keep it, because they are sent only if the page differs."""
        return str(self.kept.setdefault("form key", secrets.token_urlsafe(12)))

    async def operate(self, manifest: Mapping[str, Any]) -> str:
        """Create the operation once, and return its name. A repeat of the form finds that name taken."""
        name = manifest["metadata"]["name"]
        if submission := await submission_of(self.http):
            stem, _, random = name.rpartition("-")
            name = f"{stem}-{submission[: len(random)]}"
        with suppress(AlreadyExists):
            named = {**manifest, "metadata": {**manifest["metadata"], "name": name}}
            await requests.request(self.session, manifest["spec"]["cluster"], named)
        return str(name)

    def query(self, name: str, default: str = "") -> str:
        """Return a query parameter."""
        return str(self.http.query_params.get(name, default))


@dataclass(frozen=True)
class Page:
    """A template with its content, or a redirect if ``to`` is set. The target shows the ``confirmation`` once.

    A ``live`` page is rendered again when the cluster ``about`` changes, or any cluster if that is None. If it
    ``reads_later``, a part may have arrived before its stream was opened, so the stream begins with the page.
    """

    template: str
    content: Mapping[str, Any]
    about: Key | None = None
    status: int = 200
    live: bool = False
    to: str = ""
    reads_later: bool = False
    confirmation: str = ""


def address(key: Key, below: str = "") -> str:
    """Return the URL path of a cluster's page."""
    return f"/clusters/{key.namespace}/{key.name}{below}"


def go_to(path: str, confirmation: str = "") -> Page:
    """Redirect after a change. The ``confirmation`` says what was done."""
    return Page("", {}, to=path, confirmation=confirmation)


STATUSES = ((NotFound, 404), (Forbidden, 403), (Conflict, 409), (Invalid, 422), (ManifestError, 422))


def failure(error: PgherdError) -> Page:
    """Build the error page. It keeps the status of a refusal; other errors become 502."""
    faults = error.faults if isinstance(error, ManifestError) else ()
    status = next((status for kind, status in STATUSES if isinstance(error, kind)), 502)
    error = with_fix(error) if isinstance(error, Forbidden) else error
    return Page(
        "failure.html", {"error": error, "faults": faults, "is_refused": status in (403, 409, 422)}, status=status
    )
