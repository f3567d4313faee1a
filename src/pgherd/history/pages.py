"""Storage format of the history: one ConfigMap that is patched key by key.

::

    data.recent               the newest entries as JSON, readable by ``kubectl get -o yaml``
    binaryData.entries-00021  twenty older entries, compressed, named by the number of the first

A write contains the recent entries and occasionally a new page. It needs no prior read: the names of expired pages are
computed, and the same patch removes them.
"""

from __future__ import annotations

import base64
import zlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import msgspec

from pgherd.facts.objects.config_and_storage import HISTORY
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.history.ledger import Entry, Ledger

ACID = "acid.zalan.do/v1"

PAGE = 20
"""Entries per page."""


@dataclass(frozen=True)
class Stored:
    """Content of a merge patch, in which None removes a key. ``ledger`` is the decoded form of ``data``."""

    ledger: Ledger
    data: dict[str, str]
    binary_data: dict[str, str | None]


def store(ledger: Ledger, limit: int) -> Stored:
    """Encode the history for storage. ``limit`` is the total number of entries to keep."""
    pages: dict[str, str | None] = {}
    first = (ledger.entries[0].number - 1) // PAGE if ledger.entries else 0
    entries = list(ledger.entries)
    while entries and entries[-1].number - 1 >= (first + 2) * PAGE - PAGE // 2:
        page = [entry for entry in entries if (entry.number - 1) // PAGE == first]
        entries = entries[len(page) :]
        pages[_name(first)] = base64.b64encode(zlib.compress(msgspec.json.encode(page), 9)).decode()
        oldest = first - max(limit // PAGE, 1)
        if oldest >= 0:
            pages[_name(oldest)] = None
        first += 1
    kept = msgspec.structs.replace(ledger, entries=tuple(entries))
    return Stored(kept, {HISTORY: msgspec.json.encode(kept).decode()}, pages)


def history_of(cluster: str) -> str:
    """Name of the ConfigMap."""
    return f"{cluster}-history"


def manifest_of(resource: PostgresqlResource, label: str, stored: Stored) -> dict[str, Any]:
    """The ConfigMap, owned by the resource, so that Kubernetes removes both.

    It has the cluster name label, but none of the other labels by which Patroni selects its own objects.
    """
    metadata = resource.metadata
    owner = {"apiVersion": ACID, "kind": "postgresql", "name": metadata.name, "uid": metadata.uid}
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "name": history_of(metadata.name),
            "namespace": metadata.namespace,
            "labels": {label: metadata.name, "app.kubernetes.io/managed-by": "pgherd"},
            "ownerReferences": [owner],
        },
        "data": stored.data,
        "binaryData": stored.binary_data,
    }


def load(data: Mapping[str, str]) -> Ledger:
    """Decode the recent entries. Missing or invalid data, as after a manual edit, gives an empty history."""
    try:
        return msgspec.json.decode(data.get(HISTORY, "{}"), type=Ledger)
    except msgspec.DecodeError:
        return Ledger()


def older(binary_data: Mapping[str, str]) -> Iterator[Entry]:
    """Yield the entries of all pages, oldest first. Other keys are ignored."""
    for name in sorted(key for key in binary_data if key.startswith(_PREFIX)):
        yield from msgspec.json.decode(zlib.decompress(base64.b64decode(binary_data[name])), type=list[Entry])


_PREFIX = "entries-"


def _name(page: int) -> str:
    return f"{_PREFIX}{page * PAGE + 1:06d}"
