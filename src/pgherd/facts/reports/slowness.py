"""The incident that a member reports in the Patroni tag ``slow``. Only pgherd's image reports it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from pgherd.facts.members import Member

TAG = "slow"


@dataclass(frozen=True)
class Slowness:
    """``sessions`` is 0 without an incident. ``cause`` is a :class:`pgdiagnosis.causes.Kind`. ``since`` is in UTC."""

    sessions: int
    cause: str = ""
    title: str = ""
    since: str = ""


def slowness(member: Member | None) -> Slowness | None:
    """Return what the member reports, or None if it has no working sampler."""
    tag = member.tags.get(TAG) if member is not None else None
    if not isinstance(tag, Mapping) or not isinstance(tag.get("sessions"), int):
        return None
    return Slowness(tag["sessions"], *(str(tag.get(key, "")) for key in ("cause", "title", "since")))
