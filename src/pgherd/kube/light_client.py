"""The verbs that work on either connection. They suffice to request an operation, and to run a command in a pod."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from enum import StrEnum
from typing import Any, Protocol, TypeVar

from pgherd.facts.objects import decoding, fingerprint
from pgherd.kube.call import Call, Fetcher
from pgherd.kube.reader import Reader
from pgherd.kube.resources import Ref, Resource
from pgherd.kube.websocket import WebSocket

T = TypeVar("T")
Manifest = Mapping[str, Any]


class PatchType(StrEnum):
    """Content types of a patch."""

    MERGE = "application/merge-patch+json"
    JSON = "application/json-patch+json"


class Transport(Fetcher, Protocol):
    """The methods that the pool and the plain connection share."""

    def socket(
        self, path: str, parameters: list[tuple[str, str]], *, reads: bool = False
    ) -> AbstractAsyncContextManager[WebSocket]: ...


class LightClient(Reader):
    """Reads and creates objects. :class:`pgherd.kube.client.Kube` has the other verbs."""

    def __init__(self, connection: Transport) -> None:
        super().__init__(connection)
        self.connection = connection

    async def create(
        self,
        resource: Resource[T],
        manifest: Manifest,
        *,
        dry_run: bool = False,
        urgent: bool = False,
        manager: str = fingerprint.MANAGER,
    ) -> T:
        """Create an object that must never be overwritten. For all others, use ``Kube.apply``.

        ``manager`` becomes the owner of the fields. Raises :class:`~pgherd.errors.AlreadyExists`.
        """
        ref = resource.of(manifest)
        call = Call(
            "POST",
            resource.path(ref.namespace),
            f"create {ref}",
            {"fieldManager": manager} | dry_run_if(dry_run),
            decoding.plain(manifest),
            urgent=urgent,
        )
        return await self._write(ref, call)

    async def try_patch(self, ref: Ref[T], body: Manifest) -> T:
        """Return the result of a merge patch without storing it (a dry run)."""
        patch = decoding.plain(body)
        call = Call("PATCH", ref.path, f"check a patch of {ref}", {"dryRun": "All"}, patch, PatchType.MERGE)
        return await self._read(ref.resource, call)

    async def _write(self, ref: Ref[T], call: Call) -> T:
        return await self._read(ref.resource, call)


def dry_run_if(dry_run: bool) -> dict[str, str]:
    return {"dryRun": "All"} if dry_run else {}
