"""The leader record: one object with the holder, the duration and the last renewal.

It is usually a Lease. The Zalando operator's role does not cover Leases (spec deployment 2.4). With that role, the
record is an annotation on a ConfigMap or Endpoints object, as in client-go before Leases existed.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import msgspec

from pgherd.errors import Forbidden
from pgherd.facts.objects.shared_objects import Lease, LeaseSpec
from pgherd.kube.client import Kube
from pgherd.kube.reader import Reader
from pgherd.kube.resources import CONFIG_MAPS, ENDPOINTS, LEASES, Ref, Resource
from pgjobs.keys import OPERATOR_ADDRESS

LEADER = "control-plane.alpha.kubernetes.io/leader"
KINDS: tuple[Resource[Any], ...] = (LEASES, CONFIG_MAPS, ENDPOINTS)
"""Kinds that can hold the record, in order of preference."""


@dataclass(frozen=True)
class Lock:
    """An object that holds the leader record. Reads and writes of the record bypass the rate limit."""

    kube: Kube
    ref: Ref[Any]

    def __str__(self) -> str:
        return str(self.ref)

    async def read(self) -> Lease:
        """Read the record. Raises NotFound."""
        return await read_record(self.kube, self.ref)

    async def is_readable(self) -> bool:
        """True if we have permission to get the object."""
        try:
            await self.kube.find(self.ref)
        except Forbidden:
            return False
        return True

    async def create(self, spec: Mapping[str, Any], address: str = "") -> Lease:
        """Create the record. Raises AlreadyExists if another candidate was faster."""
        resource = self.ref.resource
        body = self._body(spec, address)
        metadata = {"namespace": self.ref.namespace, "name": self.ref.name, **body.pop("metadata", {})}
        manifest = {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata, **body}
        return _lease(await self.kube.create(resource, manifest, urgent=True))

    async def write(self, spec: Mapping[str, Any], version: str, address: str = "") -> Lease:
        """Update the record. Raises Conflict if the object is no longer at ``version``."""
        return _lease(await self.kube.patch(self.ref, self._body(spec, address), version=version, urgent=True))

    def _body(self, spec: Mapping[str, Any], address: str) -> dict[str, Any]:
        if self.ref.resource is LEASES:
            return {"metadata": {"annotations": {OPERATOR_ADDRESS: address}}, "spec": spec}
        record = msgspec.json.encode(spec).decode()
        return {"metadata": {"annotations": {LEADER: record, OPERATOR_ADDRESS: address}}}


async def read_record(kube: Reader, ref: Ref[Any]) -> Lease:
    """Read the leader record of an object. Raises NotFound."""
    return _lease(await kube.get(ref, urgent=True))


def _lease(view: Any) -> Lease:
    if isinstance(view, Lease):
        return view
    record = view.metadata.annotations.get(LEADER, "{}")
    return Lease(metadata=view.metadata, spec=msgspec.json.decode(record, type=LeaseSpec))
