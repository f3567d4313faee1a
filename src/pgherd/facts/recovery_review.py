"""The user's confirmation that they have dealt with the rows that a recovery or a promotion may have left behind."""

from __future__ import annotations

from pgherd.facts.observed import Observed

REVIEWED = "pgherd.io/recovery-reviewed"
"""Annotation with the time of the warning that the user has dealt with."""


def is_reviewed(observed: Observed, at: str) -> bool:
    annotations = observed.resource.metadata.annotations if observed.resource else {}
    return annotations.get(REVIEWED) == at


def review_command(observed: Observed, at: str) -> str:
    return f"kubectl annotate --overwrite -n {observed.key.namespace} postgresql {observed.key.name} {REVIEWED}={at}"
