"""Compares a manifest with the live cluster: fields that applying it would keep, overwrite or remove."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from pgherd.client.manifests.apply import MANAGER, send
from pgherd.client.manifests.field_owners import Owners, dotted
from pgherd.facts.objects.differences import Difference, compare
from pgherd.kube.client import Kube
from pgherd.kube.resources import POSTGRESQLS


class Outcome(StrEnum):
    """The effect of an apply on a live field."""

    KEPT = "kept"
    OVERWRITTEN = "overwritten"
    REMOVED = "removed"


@dataclass(frozen=True)
class Drift:
    """A field of the live ``spec`` that the manifest lacks, or that a single edit gave another value.

    ``live`` is its value for display, without secrets.
    """

    path: str
    live: str
    outcome: Outcome


async def drift_of(kube: Kube, manifest: Mapping[str, Any]) -> list[Drift]:
    """Return the drift according to a dry run. Empty for a new cluster."""
    live = await kube.find(POSTGRESQLS.whole().of(manifest))
    if live is None:
        return []
    applied = await send(kube, manifest, force_conflicts=True, dry_run=True)
    # Without the owners, each default of the CRD would count as a field that the manifest lacks.
    edited = {dotted(path) for path in Owners.of(live, MANAGER).single_edits()}

    def is_edited(change: Difference) -> bool:
        return any(_contains(change.path, path) or _contains(path, change.path) for path in edited)

    extra = (change for change in _changes(manifest, applied) if not change.old)
    drift = [Drift(change.path, change.new, Outcome.KEPT) for change in extra if is_edited(change)]
    for change in _changes(live, applied):
        if not change.new:
            drift.append(Drift(change.path, change.old, Outcome.REMOVED))
        elif change.old and is_edited(change):
            drift.append(Drift(change.path, change.old, Outcome.OVERWRITTEN))
    return drift


def _changes(before: Mapping[str, Any], after: Mapping[str, Any]) -> tuple[Difference, ...]:
    return compare(POSTGRESQLS.kind, {"spec": before.get("spec")}, {"spec": after.get("spec")})


def _contains(section: str, path: str) -> bool:
    return path == section or path.startswith((f"{section}.", f"{section}["))
