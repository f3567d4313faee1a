"""Detects a misspelled kind or API version. Pure.

Validation skips foreign kinds, but must not skip an object of pgherd's API group because of a typo.
"""

from __future__ import annotations

from collections.abc import Mapping
from difflib import get_close_matches
from typing import Any

from pgherd.api.types import API_VERSION, GROUP
from pgherd.errors import Fault

KINDS = ("postgresql", "PostgresTeam", "OperatorConfiguration")
"""All kinds of the group."""
_FOLDED = {kind.lower(): kind for kind in KINDS}


def is_ours(obj: Any) -> bool:
    """True for an object of our group, also with a misspelled kind, and for one of our kinds in any group."""
    if not isinstance(obj, Mapping):
        return False
    group = str(obj.get("apiVersion")).partition("/")[0]
    return group.lower() == GROUP or str(obj.get("kind")).lower() in _FOLDED


def meant_kind(obj: Mapping[str, Any]) -> str:
    """The kind of the group that is nearest to the one of the object; empty if none is."""
    near = get_close_matches(str(obj.get("kind")).lower(), _FOLDED, n=1, cutoff=0.6)
    return _FOLDED[near[0]] if near else ""


def type_fault(obj: Mapping[str, Any]) -> Fault | None:
    """A misspelled kind or version of an object that is ours."""
    if not is_ours(obj):
        return None
    kind, version = str(obj.get("kind")), str(obj.get("apiVersion"))
    if kind not in KINDS:
        meant = meant_kind(obj)
        fix = f"write {meant}" if meant else f"the kinds of {GROUP} are {', '.join(KINDS)}"
        return Fault("kind", f"does not exist in {GROUP}", fix, kind)
    if version != API_VERSION:
        return Fault("apiVersion", f"is not the version of {kind}", f"write {API_VERSION}", version)
    return None
