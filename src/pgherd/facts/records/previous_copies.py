"""The record of the previous data on a volume. It is an annotation of the claim, so it lives as long as the data."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from enum import StrEnum
from typing import Annotated

import msgspec

from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim
from pgjobs.keys import KEPT_COPIES

Time = Annotated[datetime, msgspec.Meta(tz=True)]


class Rows(StrEnum):
    """What is known about the rows of a copy. The values are stored."""

    UNKNOWN = "unknown"
    """The member has not reported since the switch, so the copy may not even exist."""
    UNIQUE = "unique"
    """The current data may lack some of them."""
    CARRIED = "carried"
    """A successful upgrade has carried them all into the current data."""
    GIVEN_UP = "given up"
    """The user has confirmed their deletion while the member did not run."""


class CopyRecord(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Data that a switch or a rewind sets aside. An empty ``identifier`` or ``version`` is unknown."""

    identifier: str = ""
    version: str = ""
    operation: str = ""
    """The UID of the operation that sets it aside, if that is known."""
    rows: Rows
    of_replica: bool = False
    """True if the member only followed a leader before the switch, so the leader had all its rows."""
    since: Time | None = None
    """The time of the switch, once that has been observed."""
    expires: Time | None = None
    """Set only if its upgrade has succeeded, or if it is given up."""
    diverged: str = ""
    """The commits that a rewind would have overwritten, in words. ``identifier`` is then the name of their copy."""
    lacks: int = 0
    """The MiB that the volume lacks for that copy. The rewind waits meanwhile."""


def stored_copies(claim: PersistentVolumeClaim | None) -> tuple[CopyRecord, ...]:
    """Return the records on a claim. An annotation that cannot be read stands for one unknown copy."""
    text = claim.metadata.annotations.get(KEPT_COPIES, "") if claim is not None else ""
    try:
        return msgspec.json.decode(text, type=tuple[CopyRecord, ...]) if text else ()
    except msgspec.MsgspecError:
        return (CopyRecord(rows=Rows.UNKNOWN),)


def annotation_of(copies: Sequence[CopyRecord]) -> str | None:
    """Return the value of the annotation with these records; None removes it."""
    return msgspec.json.encode(copies).decode() if copies else None
