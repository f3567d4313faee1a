"""Temporary clones: small clusters restored to an earlier point in time and deleted when they expire.

Invariant: only a cluster created as a temporary clone can expire. The expiry annotation is not enough, because a user
could add it to any cluster or apply a clone's manifest over an existing one. The claims must therefore also carry the
clone's UID, which is set only when they are created.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from datetime import datetime, timedelta

from pgherd.facts.objects.view import View
from pgjobs.keys import CLONE_LIFETIME, CLONE_REFRESH, CLONE_UNTIL, CREATED_FOR_CLONE
from pgjobs.values import parse_time


def expiry_of(annotations: Mapping[str, str]) -> datetime | None:
    """Return the expiry time in UTC; None if it is absent, invalid or has no time zone."""
    return parse_time(annotations.get(CLONE_UNTIL))


def lifetime_of(annotations: Mapping[str, str]) -> timedelta | None:
    """Return the lifetime that has yet to begin; None if there is none, or if it is invalid."""
    text = annotations.get(CLONE_LIFETIME, "")
    return timedelta(seconds=int(text)) if re.fullmatch("[0-9]{1,10}", text) else None


def awaits_refresh(resource: View | None) -> bool:
    """True if a refresh was requested for this very resource, and not for one whose manifest it copies."""
    if resource is None or CLONE_UNTIL not in resource.metadata.annotations:
        return False
    return resource.metadata.annotations.get(CLONE_REFRESH) == resource.metadata.uid


def is_temporary_clone(resource: View | None, claims: Collection[View]) -> bool:
    """True if the cluster was created as a temporary clone and still expires. One without claims has no data to
    protect.
    """
    if resource is None or CLONE_UNTIL not in resource.metadata.annotations:
        return False
    uid = resource.metadata.uid
    return not claims or (
        bool(uid) and all(claim.metadata.annotations.get(CREATED_FOR_CLONE) == uid for claim in claims)
    )
