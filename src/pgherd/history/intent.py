"""Puts edits and requests into words: in the imperative for a preview, and in the past tense for the history."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from pgherd.fields.operation_kinds import KINDS, UNKNOWN
from pgherd.history.ledger import Edit, Request
from pgjobs.values import format_time, parse_time

_IRREGULAR = {"set": "set", "reset": "reset", "run": "ran", "wake": "woke"}


def of_edit(edit: Edit) -> str:
    """Describe an edit, as in ``add the users app and analyst``."""
    names = listed(edit.names, edit.more)
    match edit.verb, edit.noun:
        case "create", "clone":
            return f"clone from {names}{_as_of(edit.value)}"
        case "create", "standby":
            return "create the standby cluster"
        case "scale", _:
            return f"scale to {edit.value} member{'' if edit.value == '1' else 's'}"
        case "set", _:
            return f"set {names} to {edit.value}"
        case verb, "":
            return f"{verb} {names or 'the cluster'}"
    # A role or database usually outlives its entry. Only the steps say whether it is dropped.
    place = " from the manifest" if edit.verb == "remove" else ""
    return f"{edit.verb} the {edit.noun}{'s' if len(edit.names) > 1 else ''} {names}{place}"


def _as_of(target: str) -> str:
    """Name a clone's point in time, unless it is the latest."""
    time = parse_time(target)
    return f" as of {format_time(time)}" if time else ""


def of_request(request: Request) -> str:
    """Describe an operation. It is in the past tense only if it is known to have succeeded."""
    parts = []
    for part in KINDS.get(request.action, UNKNOWN).intent:
        with suppress(KeyError):
            parts.append(part.format_map(request.arguments))
    phrase = " ".join(parts) or f"run {request.action}"
    if request.arguments.get("check") == "true":
        phrase = f"pass the checks to {phrase}"
    if request.succeeded is None:
        return f"asked to {phrase}"
    return past(phrase) if request.succeeded else f"failed to {phrase}"


def past(phrase: str) -> str:
    """Put a phrase that begins with its verb into the past tense."""
    verb, space, rest = phrase.partition(" ")
    return _IRREGULAR.get(verb, f"{verb.removesuffix('e')}ed") + space + rest


def listed(names: Sequence[str], more: int = 0) -> str:
    """Join names as ``a, b and c`` or ``a, b and 7 more``."""
    words = [*names, f"{more} more"] if more else names
    return " and ".join(filter(None, (", ".join(words[:-1]), *words[-1:])))
