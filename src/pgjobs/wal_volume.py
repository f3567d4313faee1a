"""What the operator tells a pod about its WAL volume, and what the member answers."""

from __future__ import annotations

from enum import StrEnum

MOUNT = "/home/postgres/pgwal"
VARIABLE = "PGHERD_WAL_VOLUME"
"""Variable of the database container with its :class:`Stage`."""
TAG = "walVolume"
"""Tag of every member whose image supports the volume. It has the pod's ``stage``.

With a volume, it also has the keys of the tag ``volume``, the number of WAL ``directories`` on it, and a ``problem`` if
the WAL could not be moved.
"""


class Stage(StrEnum):
    """What a pod does with the volume. Adding and removing it passes through the stages in this order."""

    ABSENT = "absent"
    PREPARE = "prepare"
    """It is mounted, and no member has put WAL on it. So it can be taken away at any time."""
    USE = "use"
    VACATE = "vacate"
    """The WAL returns to the data volume."""

    @classmethod
    def of(cls, value: str | None) -> Stage:
        """Parse :data:`VARIABLE`. A value of a later release counts as use."""
        return next((stage for stage in cls if stage == value), cls.USE) if value else cls.ABSENT

    @property
    def may_hold_wal(self) -> bool:
        return self in (Stage.USE, Stage.VACATE)
