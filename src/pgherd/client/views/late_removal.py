"""Notes the names that leave a manifest in the edit that first sets ``spec.removal``.

The operator records names only while a policy is set, so it keeps these (:mod:`pgherd.plan.comparison.declared`).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from pgherd.desired.databases.removal import KEEP

Spec = Mapping[str, Any]

_SECTIONS = {"roles": "users", "databases": "databases"}


def late_removal_notes(before: Spec, after: Spec) -> Iterator[str]:
    """Yield a sentence for the roles, and one for the databases, that the new policy misses."""
    for kind, section in _SECTIONS.items():
        if _policy(before, kind) != KEEP or (policy := _policy(after, kind)) == KEEP:
            continue
        if names := sorted(_names_in_use(before, section) - _names_in_use(after, section)):
            problem = f"spec.removal.{kind} does not {policy} the {kind} that this edit removes ({', '.join(names)})"
            yield f"{problem}. Set it first, and remove them in a later edit"


def _policy(spec: Spec, kind: str) -> str:
    return (spec.get("removal") or {}).get(kind) or KEEP


def _names_in_use(spec: Spec, section: str) -> set[str]:
    """Return the names that this section uses.

    A prepared database also stands for its roles. An assigned database stays in use.
    """
    prepared = spec.get("preparedDatabases") or ()
    if section == "users":
        return {*(spec.get(section) or ()), *(f"those of {name}" for name in prepared)}
    return {*(spec.get(section) or ()), *prepared, *((spec.get("tenants") or {}).get("assign") or ())}
