"""The Kubernetes API verbs, typed by :mod:`pgherd.kube.resources`.

Invariants:

* A write is never retried. After :class:`Unreachable` its outcome is unknown until the next reconcile observes it.
* Every write checks the Lease guard, if there is one.
* A deletion can be restricted to exactly the object that was observed.
* The caches receive the result of a write before the caller does, so no plan is based on the state before it.
* Whole objects are written with server-side apply, never with read-modify-write.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from pgherd.errors import NotFound
from pgherd.facts.objects import decoding, fingerprint
from pgherd.kube import credentials, views
from pgherd.kube.budget import Budget
from pgherd.kube.call import Call, TimeLimits
from pgherd.kube.identity import Identity
from pgherd.kube.lease_guard import LeaseGuard
from pgherd.kube.light_client import LightClient, Manifest, PatchType, dry_run_if
from pgherd.kube.reader import LONG, Selection
from pgherd.kube.resources import Ref, Resource

if TYPE_CHECKING:
    import aiohttp

    from pgherd.kube.connection import Connection

__all__ = ["Kube", "LogOptions", "Manifest", "PatchType", "Preconditions", "Selection", "connect"]

T = TypeVar("T")
Operations = list[Any]

NO_VERSION = "1"
"""A resource version that no object has, because etcd assigns 2 to its first write.

An apply with this version either creates the object or fails with a conflict.
"""


@dataclass(frozen=True)
class Preconditions:
    """Restricts a deletion to the object that was observed. Empty fields are not checked."""

    uid: str = ""
    version: str = ""


@dataclass(frozen=True)
class LogOptions:
    """``tail`` is a number of lines. ``previous`` selects the container before the last restart."""

    container: str = ""
    follow: bool = False
    tail: int | None = None
    previous: bool = False

    @property
    def parameters(self) -> dict[str, str]:
        """Query parameters."""
        parameters = {"container": self.container} if self.container else {}
        if self.tail is not None:
            parameters["tailLines"] = str(self.tail)
        flags = {"follow": self.follow, "previous": self.previous}
        return parameters | {name: "true" for name, on in flags.items() if on}


class WriteListener(Protocol):
    """Receives the result of each write immediately (:class:`pgherd.kube.caches.Caches`)."""

    def absorb(self, resource: Resource[Any], view: Any) -> None:
        """Record the object that the server returned for a write."""

    def evict(self, ref: Ref[Any], uid: str) -> None:
        """Record that the object with this UID was deleted."""


class Kube(LightClient):
    """Client for one API server. For the exceptions of all methods, see :meth:`Connection.fetch`."""

    connection: Connection

    def __init__(
        self, connection: Connection, guard: LeaseGuard | None = None, listener: WriteListener | None = None
    ) -> None:
        super().__init__(connection)
        self.guard = guard
        self._listener = listener
        self.learned: dict[fingerprint.Learned, None] = {}

    @property
    def namespace(self) -> str:
        """Default namespace of the context, or the pod's own."""
        return self.connection.credentials.namespace

    def guarded(self, guard: LeaseGuard, listener: WriteListener | None = None) -> Kube:
        """Return a client that writes only while ``guard`` holds.

        ``listener`` receives the result of each write before the caller does.
        """
        view = Kube(self.connection, guard, listener)
        view.learned = self.learned
        return view

    def acting_as(self, identity: Identity) -> Kube:
        """Return a client that sends requests on behalf of ``identity``."""
        return Kube(self.connection.acting_as(identity))

    async def apply(
        self, resource: Resource[T], manifest: Manifest, *, dry_run: bool = False, absent: bool = False
    ) -> T:
        """Add the fingerprint and send a forced server-side apply with our field manager.

        Fields omitted since our last apply are removed; fields of other managers stay. With ``absent``, raises
        :class:`~pgherd.errors.Conflict` if the object exists.
        """
        ref = resource.of(manifest)
        body = fingerprint.stamped(manifest)
        if absent:
            body["metadata"]["resourceVersion"] = NO_VERSION
        call = Call(
            "PATCH",
            ref.path,
            f"apply {ref}",
            {"fieldManager": fingerprint.MANAGER, "force": "true"} | dry_run_if(dry_run),
            decoding.plain(body),
            "application/apply-patch+yaml",
        )
        applied = await self._write(ref, call)
        metadata = getattr(applied, "metadata", None)
        if metadata is not None and not dry_run:
            fingerprint.learn(self.learned, metadata.ownership, manifest)
        return applied

    async def patch(
        self,
        ref: Ref[T],
        body: Manifest | Operations,
        *,
        subresource: str = "",
        version: str = "",
        urgent: bool = False,
        manager: str = fingerprint.MANAGER,
    ) -> T:
        """Patch fields that we do not apply. A dict is a merge patch, a list is a JSON patch.

        With ``version``, raises :class:`~pgherd.errors.Conflict` when the object has another resource version.
        """
        kind = PatchType.JSON if isinstance(body, list) else PatchType.MERGE
        if version:
            body = _only_if(body, version)
        call = Call(
            "PATCH",
            f"{ref.path}/{subresource}" if subresource else ref.path,
            f"patch {subresource or 'fields'} of {ref}",
            {"fieldManager": manager},
            decoding.plain(body),
            kind,
            urgent=urgent,
        )
        return await self._write(ref, call)

    async def delete(
        self,
        ref: Ref[Any],
        only: Preconditions = Preconditions(),
        *,
        propagation: str = "Background",
        grace: int | None = None,
        dry_run: bool = False,
    ) -> bool:
        """Request deletion. Return False if the object does not exist.

        ``propagation`` is Background, Foreground or Orphan. ``grace`` is a pod's grace period in seconds. Raises
        :class:`~pgherd.errors.Conflict` if a precondition fails, for example because the object was recreated.
        """
        conditions = {"uid": only.uid, "resourceVersion": only.version}
        options: dict[str, Any] = {"kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": propagation}
        if any(conditions.values()):
            options["preconditions"] = {name: value for name, value in conditions.items() if value}
        if grace is not None:
            options["gracePeriodSeconds"] = grace
        if dry_run:
            options["dryRun"] = ["All"]  # the server ignores the query if there is a body
        call = Call("DELETE", ref.path, f"delete {ref}", dry_run_if(dry_run), options, guard=self.guard)
        try:
            answer = await self.connection.fetch(call)
        except NotFound:
            return False
        if self._listener is not None and not dry_run:
            if decoding.decode(views.AnyObject, answer).metadata.deleting:  # still terminating
                self._listener.absorb(ref.resource, decoding.decode(ref.resource.view, answer))
            else:
                self._listener.evict(ref, only.uid)
        return True

    @asynccontextmanager
    async def watch(
        self, resource: Resource[Any], selection: Selection, since: str, lasting: float, idle: float
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Watch from resource version ``since``. The server sends JSON lines for ``lasting`` seconds.

        Raises :class:`~pgherd.errors.Unreachable` when nothing at all arrives for ``idle`` seconds.
        """
        parameters = {
            "watch": "true",
            "resourceVersion": since,
            "allowWatchBookmarks": "true",
            "timeoutSeconds": str(max(1, int(lasting))),
        }
        call = Call(
            "GET",
            resource.path(selection.namespace),
            f"watch {resource}",
            selection.parameters | parameters,
            limits=TimeLimits(total=None, silence=idle),
        )
        async with self.connection.stream(call) as response:
            yield response

    async def logs(self, pod: Ref[Any], options: LogOptions = LogOptions()) -> AsyncIterator[str]:
        """Yield a container's log lines without newlines. With ``follow``, continue until the container exits."""
        limits = TimeLimits(total=None) if options.follow else LONG
        call = Call("GET", f"{pod.path}/log", f"logs of {pod}", options.parameters, limits=limits)
        async with self.connection.stream(call) as response:
            unfinished = b""
            async for chunk in response.content.iter_any():
                *lines, unfinished = (unfinished + chunk).split(b"\n")
                for line in lines:
                    yield line.decode("utf-8", "replace")
            if unfinished:
                yield unfinished.decode("utf-8", "replace")

    async def close(self) -> None:
        """Close the connection. Requests in flight fail with Unreachable."""
        await self.connection.close()

    async def _write(self, ref: Ref[T], call: Call) -> T:
        written = await self._read(ref.resource, replace(call, guard=self.guard))
        if self._listener is not None and "dryRun" not in call.parameters:
            self._listener.absorb(ref.resource, written)
        return written


async def connect(
    kubeconfig: str | Path | None = None,
    context: str | None = None,
    *,
    budget: Budget | None = None,
    is_patient: bool = False,
) -> Kube:
    """Load credentials (:func:`pgherd.kube.credentials.load`) and prepare a connection; nothing is sent yet.

    A command ``is_patient``: it repeats a request that the server has throttled.
    """
    from pgherd.kube.connection import Connection  # with aiohttp, which the users of the types here may not need

    return Kube(Connection(await credentials.load(kubeconfig, context), budget or Budget(), is_patient=is_patient))


def _only_if(body: Manifest | Operations, version: str) -> Manifest | Operations:
    if isinstance(body, list):
        return [{"op": "test", "path": "/metadata/resourceVersion", "value": version}, *body]
    return {**body, "metadata": {**body.get("metadata", {}), "resourceVersion": version}}
