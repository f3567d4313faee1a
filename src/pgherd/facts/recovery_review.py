"""The user's confirmation that they have dealt with the rows that a recovery or a promotion may have left behind."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgjobs.keys import RECOVERY_REVIEWED


def is_reviewed(observed: Observed, at: str) -> bool:
    annotations = observed.resource.metadata.annotations if observed.resource else {}
    return annotations.get(RECOVERY_REVIEWED) == at


def review_command(key: Key, at: str) -> str:
    return f"kubectl annotate --overwrite -n {key.namespace} postgresql {key.name} {RECOVERY_REVIEWED}={at}"


def recovery_reports(observed: Observed) -> list[Mapping[str, Any]]:
    """Return what the members report about their last recovery from an archive."""
    tags = (one.member.tags.get("recovered") for one in observed.instances if one.member is not None)
    return [tag for tag in tags if isinstance(tag, Mapping)]
