"""Judges the conditions of a status by the table. What the table lacks, as from a newer operator, is never routine."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from pgherd.conditions.names import Reason
from pgherd.conditions.table import CONDITIONS, Meaning, Severity, Topic

Condition = Mapping[str, Any]
"""An entry of ``status.conditions``."""


def meaning_of(condition: Condition) -> Meaning:
    description = CONDITIONS.get(condition.get("type", ""))
    if description is None:
        return Meaning(Severity.NOTE, "")
    if meaning := description.reasons.get(condition.get("reason", "")):
        return meaning
    by_status = {str(description.good): Severity.NOTE, str(not description.good): Severity.WARNING}
    return Meaning(by_status.get(condition.get("status", ""), Severity.PASSING), "")


def topic_of(condition: Condition) -> Topic:
    description = CONDITIONS.get(condition.get("type", ""))
    return description.topic if description else Topic.SERVING


def is_restorable(backed_up: Condition) -> bool:
    """True if this condition BackedUp says that the first archive restores the cluster."""
    return backed_up.get("status") == "True" or backed_up.get("reason") == Reason.COPY_BEHIND


def is_problem(condition: Condition) -> bool:
    return meaning_of(condition).severity >= Severity.PASSING


def problems(conditions: Iterable[Condition]) -> list[Condition]:
    """Return the conditions that keep the cluster from being healthy, the most urgent first."""
    order = list(CONDITIONS)
    return sorted(filter(is_problem, conditions), key=lambda condition: order.index(condition["type"]))
