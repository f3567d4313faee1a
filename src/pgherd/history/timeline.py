"""Puts the incidents that members have recorded between the changes that the operator has recorded."""

from __future__ import annotations

from collections.abc import Iterable

from pgdiagnosis.incidents import Incident
from pgherd.history.ledger import Entry


def in_order(entries: Iterable[Entry], incidents: Iterable[Incident]) -> list[Entry | Incident]:
    """Merge both by their beginning, oldest first."""
    items: list[Entry | Incident] = [*entries, *incidents]
    return sorted(items, key=lambda item: item.began.timestamp() if isinstance(item, Entry) else item.began)
