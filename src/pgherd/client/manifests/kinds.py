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
_DATABASE, _OPERATION, _OWN_VERSION = "PostgresDatabase", "PostgresOperation", "pgherd.io/v1alpha1"


def is_ours(obj: Any) -> bool:
    """True for an object of our group, also with a misspelled kind, and for one of our kinds in any group."""
    if not isinstance(obj, Mapping):
        return False
    group = str(obj.get("apiVersion")).partition("/")[0]
    return group.lower() == GROUP or str(obj.get("kind")).lower() in _FOLDED or _means_database(obj)


def _means_database(obj: Mapping[str, Any]) -> bool:
    """True for a ``PostgresDatabase`` in one of our two groups. Other operators have a kind of that name too."""
    group, kind = str(obj.get("apiVersion")).partition("/")[0].lower(), str(obj.get("kind"))
    if group == _OWN_VERSION.partition("/")[0]:
        return get_close_matches(kind, (_DATABASE, _OPERATION), n=1, cutoff=0.6) == [_DATABASE] and kind not in KINDS
    return group == GROUP and kind == _DATABASE


def meant_kind(obj: Mapping[str, Any]) -> str:
    """The kind of the group that is nearest to the one of the object; empty if none is."""
    near = get_close_matches(str(obj.get("kind")).lower(), _FOLDED, n=1, cutoff=0.6)
    return _FOLDED[near[0]] if near else ""


def type_fault(obj: Mapping[str, Any]) -> Fault | None:
    """A misspelled kind or version of an object that is ours."""
    if not is_ours(obj):
        return None
    kind, version = str(obj.get("kind")), str(obj.get("apiVersion"))
    expected = _OWN_VERSION if _means_database(obj) else API_VERSION
    if expected == _OWN_VERSION and kind != _DATABASE:
        return Fault("kind", f"does not exist in {expected}", f"write {_DATABASE}", kind)
    if kind not in (*KINDS, _DATABASE):
        meant = meant_kind(obj)
        fix = f"write {meant}" if meant else f"the kinds of {GROUP} are {', '.join(KINDS)}"
        return Fault("kind", f"does not exist in {GROUP}", fix, kind)
    if version != expected:
        return Fault("apiVersion", f"is not the version of {kind}", f"write {expected}", version)
    return None
