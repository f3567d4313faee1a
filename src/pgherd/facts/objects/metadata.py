"""The metadata that every object of a cluster carries, reduced to what decisions need.

Invariant: ``managedFields`` are not kept. While an object is decoded they are reduced to a few facts:

* ``ownership``: the digest of the fields that our own apply owns (:mod:`pgherd.facts.objects.fingerprint`).
* ``updated_by``: the other managers that used a plain update. The first write to an adopted object needs them.
* ``zalando_fields``: the fields that the Zalando operator owns, until the adoption (:mod:`.adopted_fields`).
* ``data_written``: for an object with ``data``, the time of its last change by any manager. Empty if unknown.

Namespace, labels and owners are the same for all children of a cluster. They are kept once, which takes 40 % off a
cached object (benchmarks/kube.py); so they must not be changed, like everything else in a view.
"""

from __future__ import annotations

import re
import sys
from typing import Any

import msgspec
from msgspec.structs import force_setattr

from pgherd.facts.objects import fingerprint

_NOTHING = msgspec.Raw()
_TIME = re.compile(rb'"time":\s*"([^"]+)"')
"""Matches the time of an entry of ``managedFields``. The keys inside ``fieldsV1`` have a prefix, such as ``f:``."""

_kept: dict[Any, Any] = {}
_KEPT_AT_MOST = 50_000


def _shared(content: Any, value: Any) -> Any:
    """Intern a value by content. The table is cleared when it grows too large."""
    if len(_kept) > _KEPT_AT_MOST:
        _kept.clear()
    return _kept.setdefault(content, value)


class OwnerReference(msgspec.Struct, frozen=True, gc=False, rename="camel", kw_only=True):
    """One entry of ``metadata.ownerReferences``."""

    api_version: str = ""
    kind: str = ""
    name: str = ""
    uid: str = ""
    controller: bool | None = None
    block_owner_deletion: bool | None = None


class Metadata(msgspec.Struct, frozen=True, gc=False, rename="camel", kw_only=True):
    """``metadata`` of an object. Times are RFC 3339 strings as the server writes them, ``None`` when unset."""

    name: str = ""
    generate_name: str = ""
    namespace: str = ""
    uid: str = ""
    resource_version: str = ""
    generation: int = 0
    creation_timestamp: str | None = None
    deletion_timestamp: str | None = None
    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}
    owner_references: tuple[OwnerReference, ...] = ()
    finalizers: tuple[str, ...] = ()
    managed_fields: msgspec.Raw = _NOTHING
    ownership: bytes = b""
    updated_by: tuple[str, ...] = ()
    zalando_fields: bytes = b""
    data_written: str = ""

    def __post_init__(self) -> None:
        force_setattr(self, "namespace", sys.intern(self.namespace))
        force_setattr(self, "generate_name", sys.intern(self.generate_name))
        if self.labels:
            force_setattr(self, "labels", _shared(tuple(self.labels.items()), self.labels))
        if self.owner_references:
            force_setattr(self, "owner_references", _shared(self.owner_references, self.owner_references))
        if entries := bytes(self.managed_fields):
            owned = fingerprint.owned_by_us(entries)
            force_setattr(self, "ownership", owned.digest)
            force_setattr(self, "updated_by", owned.updated_by)
            force_setattr(self, "zalando_fields", owned.zalando_fields)
            if b'"f:data"' in entries and (times := _TIME.findall(entries)):
                # An object that was restored from a backup may have entries that are older than itself.
                force_setattr(self, "data_written", max(max(times).decode(), self.creation_timestamp or ""))
            force_setattr(self, "managed_fields", _NOTHING)

    @property
    def version(self) -> int:
        """The resource version as a number; they grow in one history (KEP-5504). 0 when there is none."""
        return int(self.resource_version) if self.resource_version.isdigit() else 0

    @property
    def adoptable(self) -> bool:
        """The Zalando operator wrote fields of it: take them over before the first apply (kube/adoption.py)."""
        return not fingerprint.ZALANDO_MANAGERS.isdisjoint(self.updated_by)

    @property
    def deleting(self) -> bool:
        """Deletion was asked for and waits for finalizers or for processes to end."""
        return bool(self.deletion_timestamp)

    def owner(self, kind: str) -> OwnerReference | None:
        """The first owner of this kind."""
        return next((reference for reference in self.owner_references if reference.kind == kind), None)
