"""The verbs of Kubernetes, typed by :mod:`pgherd.kube.resources`.

Invariants: a write never repeats itself (whether the server acted is unknown after :class:`Unreachable`, so the next
reconcile looks); every write asks the fence first when there is one; a deletion can name exactly the object that was
seen; the caches know the outcome of a write before its caller does, so no plan is made from the state before it.
Writes of whole objects are server-side apply, so there is no read-modify-write anywhere.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Any, Protocol, TypeVar

import aiohttp

from pgherd.errors import NotFound
from pgherd.facts import decoding, fingerprint
from pgherd.kube import credentials, views
from pgherd.kube.budget import Budget
from pgherd.kube.call import Call, TimeLimits
from pgherd.kube.connection import Connection
from pgherd.kube.fence import Fence
from pgherd.kube.identity import Identity
from pgherd.kube.reader import LONG, Reader, Selection
from pgherd.kube.resources import Ref, Resource

__all__ = ["Kube", "LogOptions", "Manifest", "PatchType", "Preconditions", "Selection", "connect"]

T = TypeVar("T")
Manifest = Mapping[str, Any]
Operations = list[Any]

NO_VERSION = "1"
"""A resource version that no object has: etcd counts from 1 and gives 2 to the first write. So an apply with it
creates, or is refused because the object has another one."""


class PatchType(StrEnum):
    """Content types of a patch."""

    MERGE = "application/merge-patch+json"
    JSON = "application/json-patch+json"


@dataclass(frozen=True)
class Preconditions:
    """Exactly the object that was seen; an empty field is not checked."""

    uid: str = ""
    version: str = ""


@dataclass(frozen=True)
class LogOptions:
    """``tail`` in lines; ``previous`` is the container before the last restart."""

    container: str = ""
    follow: bool = False
    tail: int | None = None
    previous: bool = False
    timestamps: bool = False

    @property
    def parameters(self) -> dict[str, str]:
        """Query parameters."""
        parameters = {"container": self.container} if self.container else {}
        if self.tail is not None:
            parameters["tailLines"] = str(self.tail)
        flags = {"follow": self.follow, "previous": self.previous, "timestamps": self.timestamps}
        return parameters | {name: "true" for name, on in flags.items() if on}


class WriteListener(Protocol):
    """Who has to know each own write at once (:class:`pgherd.kube.caches.Caches`)."""

    def absorb(self, resource: Resource[Any], view: Any) -> None:
        """The object as the server answered the write with it."""

    def forget(self, ref: Ref[Any], uid: str) -> None:
        """The object with this uid is gone."""


class Kube(Reader):
    """One API server. All methods raise the tree of :mod:`pgherd.errors`: see :meth:`Connection.fetch`."""

    def __init__(
        self, connection: Connection, fence: Fence | None = None, listener: WriteListener | None = None
    ) -> None:
        super().__init__(connection)
        self.connection = connection
        self.fence = fence
        self._listener = listener
        self.learned: dict[fingerprint.Learned, None] = {}

    @property
    def namespace(self) -> str:
        """Default namespace of the context, or the pod's own."""
        return self.connection.credentials.namespace

    def fenced(self, fence: Fence, listener: WriteListener | None = None) -> Kube:
        """The same server for the leader only: each write first requires ``fence`` to hold.

        ``listener`` is told what came of each, before the caller is.
        """
        view = Kube(self.connection, fence, listener)
        view.learned = self.learned
        return view

    def acting_as(self, identity: Identity) -> Kube:
        """The same server for calls that are made for somebody else."""
        return Kube(self.connection.acting_as(identity))

    async def create(
        self,
        resource: Resource[T],
        manifest: Manifest,
        *,
        dry_run: bool = False,
        urgent: bool = False,
        manager: str = fingerprint.MANAGER,
    ) -> T:
        """Create; raises :class:`~pgherd.errors.AlreadyExists`. For what must never overwrite; else :meth:`apply`.

        ``manager`` is recorded as the owner of the fields.
        """
        ref = resource.of(manifest)
        call = Call(
            "POST",
            resource.path(ref.namespace),
            f"create {ref}",
            {"fieldManager": manager} | _dry(dry_run),
            decoding.plain(manifest),
            urgent=urgent,
        )
        return await self._write(ref, call)

    async def apply(
        self, resource: Resource[T], manifest: Manifest, *, dry_run: bool = False, absent: bool = False
    ) -> T:
        """Server-side apply with our field manager and force, the fingerprint added.

        A field that was in our last apply and is not in this one goes; fields of others stay. With ``absent``, raises
        :class:`~pgherd.errors.Conflict` when the object exists.
        """
        ref = resource.of(manifest)
        body = fingerprint.stamped(manifest)
        if absent:
            body["metadata"]["resourceVersion"] = NO_VERSION
        call = Call(
            "PATCH",
            ref.path,
            f"apply {ref}",
            {"fieldManager": fingerprint.MANAGER, "force": "true"} | _dry(dry_run),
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
    ) -> T:
        """Patch fields that are in no manifest of ours: a dict is a merge patch, a list a JSON patch.

        With ``version``, raises :class:`~pgherd.errors.Conflict` when the object has another resource version.
        """
        kind = PatchType.JSON if isinstance(body, list) else PatchType.MERGE
        if version:
            body = _only_if(body, version)
        call = Call(
            "PATCH",
            f"{ref.path}/{subresource}" if subresource else ref.path,
            f"patch {subresource or 'fields'} of {ref}",
            {"fieldManager": fingerprint.MANAGER},
            decoding.plain(body),
            kind,
            urgent=urgent,
        )
        return await self._write(ref, call)

    async def try_patch(self, ref: Ref[T], body: Manifest) -> T:
        """The object that a merge patch would make; nothing is changed."""
        call = Call("PATCH", ref.path, f"check a patch of {ref}", _dry(True), decoding.plain(body), PatchType.MERGE)
        return await self._read(ref.resource, call)

    async def delete(
        self,
        ref: Ref[Any],
        only: Preconditions = Preconditions(),
        *,
        propagation: str = "Background",
        grace: int | None = None,
        dry_run: bool = False,
    ) -> bool:
        """Ask for deletion; ``False`` when the object is gone already.

        ``propagation`` is Background, Foreground or Orphan; ``grace`` seconds a pod may take to stop. Raises
        :class:`~pgherd.errors.Conflict` when a precondition does not hold: another object has that name now.
        """
        conditions = {"uid": only.uid, "resourceVersion": only.version}
        options: dict[str, Any] = {"kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": propagation}
        if any(conditions.values()):
            options["preconditions"] = {name: value for name, value in conditions.items() if value}
        if grace is not None:
            options["gracePeriodSeconds"] = grace
        if dry_run:
            options["dryRun"] = ["All"]  # with a body, the server does not look at the query
        call = Call("DELETE", ref.path, f"delete {ref}", _dry(dry_run), options, fence=self.fence)
        try:
            answer = await self.connection.fetch(call)
        except NotFound:
            return False
        if self._listener is not None and not dry_run:
            if decoding.decode(views.AnyObject, answer).metadata.deleting:  # it ends later
                self._listener.absorb(ref.resource, decoding.decode(ref.resource.view, answer))
            else:
                self._listener.forget(ref, only.uid)
        return True

    @asynccontextmanager
    async def watch(
        self, resource: Resource[Any], selection: Selection, since: str, lasting: float, idle: float
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Open a watch from a resource version: JSON lines, ended by the server after ``lasting`` seconds.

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
        """Lines of a container's output, without their line ends; with ``follow`` until the container ends."""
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
        """Close the connection; calls that run fail as unreachable."""
        await self.connection.close()

    async def _write(self, ref: Ref[T], call: Call) -> T:
        written = await self._read(ref.resource, replace(call, fence=self.fence))
        if self._listener is not None and "dryRun" not in call.parameters:
            self._listener.absorb(ref.resource, written)
        return written


async def connect(
    kubeconfig: str | Path | None = None, context: str | None = None, *, budget: Budget | None = None
) -> Kube:
    """Load credentials (:func:`pgherd.kube.credentials.load`) and prepare a connection; nothing is sent yet."""
    return Kube(Connection(await credentials.load(kubeconfig, context), budget or Budget()))


def _dry(dry_run: bool) -> dict[str, str]:
    return {"dryRun": "All"} if dry_run else {}


def _only_if(body: Manifest | Operations, version: str) -> Manifest | Operations:
    if isinstance(body, list):
        return [{"op": "test", "path": "/metadata/resourceVersion", "value": version}, *body]
    return {**body, "metadata": {**body.get("metadata", {}), "resourceVersion": version}}
