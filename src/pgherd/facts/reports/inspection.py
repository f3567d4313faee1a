"""What a member has found by inspecting its server (:mod:`pgjobs.inspection`)."""

from __future__ import annotations

import msgspec

from pgherd.facts.members import Member
from pgjobs.inspection import NO_REPORT, TAG, Inspection


def inspection(member: Member | None) -> Inspection | None:
    """Return the member's report, or None if its image makes none or its sampler is turned off."""
    tag = member.tags.get(TAG) if member is not None else None
    if not isinstance(tag, dict):
        return None
    try:
        return msgspec.convert([tag.get(key, empty) for key, empty in Inspection()._asdict().items()], Inspection)
    except msgspec.ValidationError:
        return NO_REPORT
