"""Informer for one kind in one scope: list once, then watch.

Invariant: the store converges to the server's state whatever the server, the network or a proxy does. Until then it
shows only states that once existed. Failures are handled as follows:

=====================================  ==============================================================================
stream ends, is cut, or refused        watch again from the last version seen, after a backoff unless it was orderly
410, "too large resource version"      list; objects that are no longer listed were deleted in the meantime
error inside the stream                backoff, watch again; after three errors without progress, list
nothing at all for ``idle`` seconds    the stream may be dead (most servers send bookmarks every minute): watch again
a version that runs backwards          another history (etcd was restored): list
no answer, then answers again          one small list tells whether the server's version went backwards
no answer to that list either          the server was down, and may have been restored and passed our version: list
a list older than what we have seen    from a lagging server: ask again; after three times assume a restored etcd, and
                                       replace the store's content with the list
429, 5xx                               backoff, at least ``Retry-After``
an object that cannot be decoded       logged and skipped; other objects are not affected
every hour                             list, in case all of the above missed something
403 or 404, three times in a row       the kind cannot be watched: :attr:`Informer.refusal` says why, and it counts as
                                       synced; retried soon at first, then every minute
=====================================  ==============================================================================

An ordinary disconnect never clears the store, and a list counts as complete only after its last page. Three attempts
are needed because a server that has just started briefly refuses valid requests.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Generic, NoReturn, TypeVar

import msgspec

from pgherd.errors import Forbidden, Gone, KubernetesError, NotFound, PgherdError, Unreachable
from pgherd.facts.key import Key
from pgherd.facts.objects import decoding
from pgherd.facts.objects.view import View
from pgherd.kube import api_errors, views
from pgherd.kube.client import Kube, Selection
from pgherd.kube.reader import PAGE
from pgherd.kube.significance import is_only_status
from pgherd.kube.store import Change, Store

if TYPE_CHECKING:
    import aiohttp

logger = logging.getLogger(__name__)

V = TypeVar("V", bound=View)

ATTEMPTS = 3


@dataclass(frozen=True)
class Refusal:
    """Reason why a kind is not watched. ``listable`` is true if only the watch is refused."""

    error: KubernetesError
    listable: bool = False

    @property
    def missing(self) -> bool:
        """True if the server does not know the kind."""
        return isinstance(self.error, NotFound)


@dataclass(frozen=True)
class Timing:
    """Informer timings in seconds. Jitter keeps informers from acting all at once.

    After insignificant events, reading pauses until the next multiple of ``heartbeats``. Patroni writes heartbeats
    every few seconds, and waking up for an event costs more than decoding it. All informers resume at the same time, so
    the process wakes up once for all of them.
    """

    watch: float = 290.0
    idle: float = 90.0
    relist: float = 3600.0
    first_backoff: float = 0.5
    longest_backoff: float = 30.0
    refused: float = 60.0
    heartbeats: float = 0.5
    jitter: float = 0.1

    def spread(self, seconds: float) -> float:
        """Return ``seconds``, reduced by a random jitter."""
        return seconds * (1 - self.jitter * random.random())

    def until_reading(self, now: float) -> float:
        """Return the seconds from ``now`` until all informers resume reading."""
        return self.heartbeats - now % self.heartbeats


class Informer(Generic[V]):
    """Keeps ``store`` up to date for one selection.

    ``synced`` is set after the first list or a persistent refusal. While ``refusal`` is set, the store is unreliable.
    When the refusal ends, ``on_change`` receives a change without an object. ``consequence`` describes the effect of a
    refusal in the log; ``logs_refusals`` is false while they are logged elsewhere.

    ``heard`` is the loop time of the last response. ``lists`` and ``watches`` count requests.
    """

    def __init__(
        self,
        kube: Kube,
        store: Store[V],
        selection: Selection,
        on_change: Callable[[Change], None],
        timing: Timing = Timing(),
    ) -> None:
        self.store = store
        self.selection = selection
        self.synced = asyncio.Event()
        self.refusal: Refusal | None = None
        self.consequence = "these objects are fetched for every reconcile, and changes are noticed late"
        self.logs_refusals = True
        self.heard = float("-inf")
        self.lists = 0
        self.watches = 0
        self._kube = kube
        self._on_change = on_change
        self._timing = timing
        self._version = 0
        self._older_lists = 0
        self._suspects_rewind = False
        self._failures = 0
        self._stuck = 0
        self._refused = 0
        self._changes = 0
        self._decoder = views.decoders(store.resource.view).event

    def follows(self, view: View) -> bool:
        """True if the watch covers this object."""
        namespace, label = self.selection.namespace, self.selection.labels
        return namespace in ("", view.metadata.namespace) and (not label or label in view.metadata.labels)

    def absorb(self, view: V) -> None:
        """Store the response to a write before its watch event arrives.

        A version that the watch has already passed is ignored, because it could resurrect a deleted object. Our own
        status updates trigger no reconcile.
        """
        if self.refusal is None and view.metadata.version > self._version:
            change = self.store.put(view)
            if change is not None and not is_only_status(change.old, change.new):
                self._notify(change)

    def evict(self, key: Key, uid: str) -> None:
        """Drop the object with this UID after a confirmed deletion, before its watch event arrives."""
        stored = self.store.get(*key)
        if self.refusal is None and stored is not None and stored.metadata.uid == uid:
            self._notify(self.store.drop(key, stored.metadata.version))

    async def run(self) -> NoReturn:
        """List and watch until cancelled, retrying after any failure."""
        while True:
            listable = False
            try:
                await self._list()
                listable = True
                self.synced.set()
                self._failures = 0
                await self._follow(until=self._now() + self._timing.spread(self._timing.relist))
            except (Forbidden, NotFound) as error:
                await self._refuse(Refusal(error, listable))
            except PgherdError as error:
                await self._back_off(error)
            except Exception as error:
                logger.exception("%s: unexpected failure", self.store.resource)
                await self._back_off(error)

    async def _list(self) -> None:
        """Load a complete list into the store.

        A list has the newest version of each object up to the list's own version. A cached object that is newer than
        its list item but older than the list therefore comes from a lost history. This detects an etcd restore even
        after the server's version has caught up. While a restore is suspected, equal versions are not trusted either.
        """
        self.lists += 1
        pages = self._kube.pages(self.store.resource, self.selection, PAGE if self._failures < ATTEMPTS else 0)
        listed: set[Key] = set()
        version, rewound = 0, False
        async for page in pages:
            if not version:
                version = int(page.metadata.resource_version or 0)
                rewound = self._is_rewound(version)
            self.alive()
            for view in page.items:
                listed.add(view.key)
                stored = self.store.version(view.key)
                another = rewound or (stored <= version and (self._suspects_rewind or view.metadata.version < stored))
                self._notify(self.store.put(view, initial=not self.synced.is_set(), rewound=another))
        for key in self.store.keys(self.selection.namespace) - listed:
            self._notify(self.store.drop(key, version, rewound=rewound))
        self._version = version
        self._suspects_rewind = False

    def _is_rewound(self, version: int) -> bool:
        """True if the server's history was rewound. The first outdated lists raise Gone and are retried."""
        if version >= self._version:
            self._older_lists = 0
            return False
        self._older_lists += 1
        self._suspects_rewind = True
        if self._older_lists < ATTEMPTS:
            raise Gone(f"list {self.store.resource}: version {version} is older than {self._version}", code=410)
        logger.warning(
            "%s: the server's resource version went backwards (%d after %d), as after an etcd restore; "
            "replacing the cache with the listed objects",
            self.store.resource,
            version,
            self._version,
        )
        self._older_lists = 0
        return True

    async def _follow(self, until: float) -> None:
        """Watch and reconnect until a new list is needed."""
        lost = False
        while self._now() < until:
            started, version = self._now(), self._version
            try:
                if lost:
                    await self._require_same_history()
                    lost = False
                lost = not await self._watch(min(self._timing.spread(self._timing.watch), until - started))
                if lost:
                    continue
                if self._version == version and self._now() - started < 1:
                    await self._back_off("the watch ended at once")
                else:
                    self._failures = 0
            except Gone as error:
                logger.info("%s; listing again", error)
                return
            except (Forbidden, NotFound):
                raise
            except (PgherdError, msgspec.MsgspecError) as error:
                lost = isinstance(error, Unreachable)
                self._stuck = 0 if lost or self._version != version else self._stuck + 1
                await self._back_off(error)
                if self._stuck >= ATTEMPTS:
                    self._stuck = 0
                    return

    async def _require_same_history(self) -> None:
        """Raise Gone if the server's version went backwards, or if it was down. Costs one list of one item."""
        try:
            now = await self._server_version()
        except Unreachable:
            self._suspects_rewind = True
            raise
        self.alive()
        if now < self._version or self._suspects_rewind:
            self._suspects_rewind = True
            self._failures = 0
            raise Gone(f"watch {self.store.resource}: the server is at {now}, we were at {self._version}", code=410)

    async def _server_version(self) -> int:
        async for page in self._kube.pages(self.store.resource, self.selection, limit=1):
            return int(page.metadata.resource_version or 0)
        return 0

    async def _watch(self, lasting: float) -> bool:
        """Read events until the stream ends. Return False on an idle timeout, which is normal without bookmarks."""
        self.watches += 1
        since, idle = str(self._version), self._timing.idle
        async with self._kube.watch(self.store.resource, self.selection, since, lasting, idle) as response:
            self._allow()
            unfinished = b""
            while True:
                try:
                    chunk = await response.content.readany()
                except TimeoutError:
                    logger.debug("%s: no events for %g s; restarting the watch", self.store.resource, idle)
                    return False
                if not chunk:
                    return True
                self.alive()
                *lines, unfinished = (unfinished + chunk).split(b"\n")
                changes = self._changes
                for line in lines:
                    if line:
                        self._event(line)
                if lines and changes == self._changes:
                    await self._pause_reading(response)

    async def _pause_reading(self, response: aiohttp.ClientResponse) -> None:
        """Pause reading briefly, so that the kernel buffers events and they are read in one batch."""
        transport = response.connection.transport if response.connection else None
        if transport is None:
            return
        transport.pause_reading()
        try:
            await asyncio.sleep(self._timing.until_reading(self._now()))
        finally:
            transport.resume_reading()

    def _event(self, line: bytes) -> None:
        try:
            event = self._decoder.decode(line)
        except msgspec.ValidationError as error:
            self._unusual_event(line, error)
            return
        if event.type == "ERROR":
            self._unusual_event(line, None)
            return
        metadata = event.object.metadata
        self._advance(metadata.version)
        if event.type == "DELETED":
            self._notify(self.store.drop(event.object.key, metadata.version))
        elif event.type != "BOOKMARK":
            self._notify(self.store.put(event.object))

    def _unusual_event(self, line: bytes, error: msgspec.ValidationError | None) -> None:
        """An error, a bookmark that does not look like its kind, or an object that does not fit its view."""
        event = views.raw_event.decode(line)
        if event.type == "ERROR":
            raise api_errors.from_status(f"watch {self.store.resource}", views.status.decode(event.object))
        metadata = decoding.decode(views.AnyObject, event.object).metadata
        self._advance(metadata.version)
        if event.type == "DELETED":
            self._notify(self.store.drop(Key(metadata.namespace, metadata.name), metadata.version))
        elif event.type != "BOOKMARK":
            self._store_unusual(event.object, error)

    def _store_unusual(self, raw: msgspec.Raw, error: msgspec.ValidationError | None) -> None:
        try:
            self._notify(self.store.put(decoding.decode(self.store.resource.view, raw)))
        except msgspec.ValidationError:
            metadata = decoding.decode(views.AnyObject, raw).metadata
            name = f"{metadata.namespace}/{metadata.name}"
            logger.error("watch %s: skipping %s, which cannot be read: %s", self.store.resource, name, error)

    def _advance(self, version: int) -> None:
        if version < self._version:
            self._suspects_rewind = True
            raise Gone(f"watch {self.store.resource}: version {version} follows {self._version}", code=410)
        self._version = version

    def _notify(self, change: Change | None) -> None:
        if change is not None:
            self._changes += 1
            self._on_change(change)

    async def _refuse(self, refusal: Refusal) -> None:
        """Record a persistent refusal, so that it does not block startup. Expired credentials (401) do not count."""
        self._refused += 1
        if self._refused < ATTEMPTS or refusal.error.code == 401:
            await self._back_off(refusal.error)
            return
        self.alive()
        if self.refusal is None and self.logs_refusals:
            logger.warning("%s; %s", refusal.error, self.consequence)
        self.refusal = refusal
        self.synced.set()
        await asyncio.sleep(self._timing.spread(min(self._timing.refused, 2.0 ** min(self._refused, 16))))

    def _allow(self) -> None:
        self._refused = 0
        if self.refusal is not None:
            self.refusal = None
            logger.info("%s: now watching", self.store.resource)
            self._on_change(Change(self.store.resource, None, None, (), initial=True))

    async def _back_off(self, reason: object) -> None:
        requested = reason.retry_after if isinstance(reason, KubernetesError) and reason.retry_after else 0.0
        backoff = min(self._timing.first_backoff * 2 ** min(self._failures, 16), self._timing.longest_backoff)
        self._failures += 1
        seconds = max(requested, self._timing.spread(backoff))
        level = logging.WARNING if self._failures >= ATTEMPTS else logging.INFO
        if isinstance(reason, Forbidden):
            level = logging.DEBUG  # a persistent refusal is logged once
        logger.log(level, "%s: %s; retrying in %.1f s", self.store.resource, reason, seconds)
        await asyncio.sleep(seconds)

    def alive(self) -> None:
        """Record that the server has just responded."""
        self.heard = self._now()

    @staticmethod
    def _now() -> float:
        return asyncio.get_running_loop().time()
