"""How far a cluster has come with its WAL volumes (:mod:`pgjobs.wal_volume`)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.api.manifest.volume import WalVolume
from pgherd.facts.members import Member
from pgjobs.wal_volume import TAG, VARIABLE, Stage


@dataclass(frozen=True)
class WalSetup:
    """What new pods get. During a removal, ``volume`` outlasts the manifest's field.

    ``obstacle``: why the next stage cannot begin. ``begins``: the cluster is ready for the claim template.
    """

    stage: Stage = Stage.ABSENT
    volume: WalVolume | None = None
    obstacle: str = ""
    begins: bool = False


@dataclass(frozen=True)
class WalReport:
    """A member's tag. ``is_empty``: it has looked at its volume, and found no WAL."""

    stage: Stage
    is_empty: bool
    problem: str


def wal_report(member: Member | None) -> WalReport | None:
    """Return None unless the member's image supports a WAL volume."""
    said = member.tags.get(TAG) if member is not None else None
    if not isinstance(said, Mapping):
        return None
    return WalReport(Stage.of(said.get("stage")), said.get("directories") == 0, str(said.get("problem", "")))


def template_stage(template: Mapping[str, Any]) -> Stage:
    """Return the stage of the pods that are created from this template."""
    containers = (template.get("spec") or {}).get("containers") or ()
    entries = (entry for container in containers for entry in container.get("env") or ())
    return Stage.of(next((entry.get("value") for entry in entries if entry["name"] == VARIABLE), None))
