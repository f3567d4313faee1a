"""The verbs that only read. They need nothing of a connection but :class:`~pgherd.kube.call.Fetching`.

A read-only command takes a small connection (:mod:`pgherd.kube.plain_connection`), while the operator and commands
that write take the pool. Whoever reads is written against :class:`Reader` and works with both.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import TypeVar

import msgspec

from pgherd.errors import KubernetesError, NotFound
from pgherd.facts import decoding
from pgherd.kube import views
from pgherd.kube.call import Call, Fetching, TimeLimits
from pgherd.kube.resources import Ref, Resource

logger = logging.getLogger(__name__)

T = TypeVar("T")

PAGE = 500
LONG = TimeLimits(total=300, silence=60)


@dataclass(frozen=True)
class Selection:
    """Which objects of a collection: ``namespace`` empty means all, the selectors are written as for kubectl."""

    namespace: str = ""
    labels: str = ""
    fields: str = ""

    @property
    def parameters(self) -> dict[str, str]:
        """Query parameters."""
        selectors = {"labelSelector": self.labels, "fieldSelector": self.fields}
        return {name: value for name, value in selectors.items() if value}


class Reader:
    """One API server. All methods raise the tree of :mod:`pgherd.errors`."""

    def __init__(self, connection: Fetching) -> None:
        self._fetching = connection

    @property
    def server(self) -> str:
        """Base URL of the server."""
        return self._fetching.server

    async def get(self, ref: Ref[T], *, urgent: bool = False) -> T:
        """Read one object from the server."""
        return await self._read(ref.resource, Call("GET", ref.path, f"get {ref}", urgent=urgent))

    async def find(self, ref: Ref[T]) -> T | None:
        """Read one object, ``None`` when there is none."""
        try:
            return await self.get(ref)
        except NotFound:
            return None

    async def list(self, resource: Resource[T], selection: Selection = Selection()) -> list[T]:
        """Read all objects of a selection; for more than a handful use a cache."""
        return [item async for page in self.pages(resource, selection) for item in page.items]

    async def pages(
        self, resource: Resource[T], selection: Selection, limit: int = PAGE
    ) -> AsyncIterator[views.Page[T]]:
        """Read a consistent snapshot page by page (``limit`` 0: one page).

        Raises :class:`~pgherd.errors.Gone` when the snapshot expired between two pages.
        """
        parameters = selection.parameters | ({"limit": str(limit)} if limit else {})
        while True:
            call = Call("GET", resource.path(selection.namespace), f"list {resource}", parameters, limits=LONG)
            body = await self._fetching.fetch(call)
            try:
                page, odd = views.page(resource.view, body)
            except msgspec.MsgspecError as error:
                raise _unreadable(call, error) from None
            for complaint in odd:
                logger.error("list %s: left out, because it cannot be read: %s", resource, complaint)
            yield page
            if not page.metadata.continue_:
                return
            parameters = {**parameters, "continue": page.metadata.continue_}

    async def server_version(self) -> str:
        """``gitVersion`` of the server."""
        body = await self._fetching.fetch(Call("GET", "/version", "get version"))
        return str(views.mapping.decode(body).get("gitVersion", ""))

    async def _read(self, resource: Resource[T], call: Call) -> T:
        body = await self._fetching.fetch(call)
        try:
            return decoding.decode(resource.view, body)
        except msgspec.MsgspecError as error:
            raise _unreadable(call, error) from None


def _unreadable(call: Call, error: msgspec.MsgspecError) -> KubernetesError:
    return KubernetesError(f"{call.action}: the answer cannot be read: {error}; is this a Kubernetes API server?")
