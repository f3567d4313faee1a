"""The read-only API verbs.

:class:`Reader` needs only a :class:`~pgherd.kube.call.Fetcher`. It works with the lightweight connection of short
commands (:mod:`pgherd.kube.plain_connection`) and with the pool that the operator and other commands use.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from typing import TypeVar

import msgspec

from pgherd.errors import KubernetesError, NotFound
from pgherd.facts.objects import decoding
from pgherd.kube import views
from pgherd.kube.call import Call, Fetcher, TimeLimits
from pgherd.kube.resources import Ref, Resource

logger = logging.getLogger(__name__)

T = TypeVar("T")

PAGE = 500
LONG = TimeLimits(total=300, silence=60)


@dataclass(frozen=True)
class Selection:
    """Filter for a collection. An empty ``namespace`` means all. Selectors use kubectl's syntax."""

    namespace: str = ""
    labels: str = ""
    fields: str = ""

    @classmethod
    def with_labels(cls, namespace: str, labels: Mapping[str, str]) -> Selection:
        """Select the objects that have all these labels."""
        return cls(namespace, ",".join(f"{key}={value}" for key, value in sorted(labels.items())))

    @property
    def parameters(self) -> dict[str, str]:
        """Query parameters."""
        selectors = {"labelSelector": self.labels, "fieldSelector": self.fields}
        return {name: value for name, value in selectors.items() if value}


class Reader:
    """Read-only client for one API server. All methods raise the exceptions of :mod:`pgherd.errors`."""

    def __init__(self, connection: Fetcher) -> None:
        self._fetcher = connection

    @property
    def server(self) -> str:
        """Base URL of the server."""
        return self._fetcher.server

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
            body = await self._fetcher.fetch(call)
            try:
                page, problems = views.page(resource.view, body)
            except msgspec.MsgspecError as error:
                raise _unreadable(call, error) from None
            for problem in problems:
                logger.error("list %s: skipping an object that cannot be read: %s", resource, problem)
            yield page
            if not page.metadata.continue_:
                return
            parameters = {**parameters, "continue": page.metadata.continue_}

    async def server_version(self) -> str:
        """``gitVersion`` of the server."""
        body = await self._fetcher.fetch(Call("GET", "/version", "get version"))
        return str(views.mapping.decode(body).get("gitVersion", ""))

    async def _read(self, resource: Resource[T], call: Call) -> T:
        body = await self._fetcher.fetch(call)
        try:
            return decoding.decode(resource.view, body)
        except msgspec.MsgspecError as error:
            raise _unreadable(call, error) from None


def _unreadable(call: Call, error: msgspec.MsgspecError) -> KubernetesError:
    return KubernetesError(f"{call.action}: the answer cannot be read: {error}; is this a Kubernetes API server?")
