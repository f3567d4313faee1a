"""The previous data that a member reports in an annotation of its pod (``pgherd_instance.generations``)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

import msgspec

from pgherd.facts.instances import Instance
from pgherd.facts.objects.view import Part
from pgjobs.keys import PREVIOUS_DATA

T = TypeVar("T")


class PreviousData(Part, frozen=True, kw_only=True):
    """A complete copy of the previous ``version``'s data, without hard links, and its system identifier.

    ``state`` says whether it replicates from the current data, or why it stopped. It is empty if it never did.
    """

    version: str = ""
    identifier: str = ""
    state: str = ""
    spare: str = ""
    """``true`` if another member also has this data and performs the rollback."""
    superseded: str = ""
    """``true`` if the member recorded that an upgrade carried all these rows into the current data."""
    awaits: str = ""
    """The cluster's system identifier, if the member has only this other data, and finds no leader to copy."""
    backup: str = ""
    """``exists``, ``missing`` or ``unknown``: a backup of the awaited data. Empty for the first seconds of the wait."""

    @property
    def may_have_unique_rows(self) -> bool:
        """True unless the member recorded the opposite. Deletions ask :mod:`pgherd.plan.previous_data`."""
        return self.superseded != "true"

    @property
    def follow(self) -> bool:
        """True if a rollback loses nothing, though it may have to wait briefly (``catch_up``)."""
        return self.state in ("follows", "catches up")

    @property
    def catch_up(self) -> bool:
        """True if the copy is still catching up."""
        return self.state == "catches up"

    def precedes_upgrade(self, running: str) -> bool:
        """True if this is the data from before an upgrade. ``running`` is the cluster's version, or empty if unknown.

        Pods of earlier versions do not report this, and no pod does after a second rollback. Then the versions tell.
        They never decide whether data is deleted.
        """
        is_lower = self.version.isdecimal() and bool(running) and int(self.version) < int(running)
        return is_lower or not self.may_have_unique_rows


def previous_data(instance: Instance) -> PreviousData | None:
    """Return the data that a member keeps for a rollback, or None."""
    return read_previous_data(instance.annotations)


def read_previous_data(annotations: Mapping[str, str]) -> PreviousData | None:
    """Read the description of the previous data from pod annotations."""
    return _read(PreviousData, annotations.get(PREVIOUS_DATA, ""))


def _read(kind: type[T], text: str) -> T | None:
    try:
        return msgspec.json.decode(text, type=kind) if text else None
    except msgspec.MsgspecError:
        return None
