"""Frames in which the sampler saw a planted cause on a real server.

``PGHERD_RECORD_FRAMES=1 make test-long AREA=diagnosis`` records them again.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import msgspec

from pgdiagnosis.causes import Cause, Change, Kind
from pgdiagnosis.frames import Frame

FOLDER = Path(__file__).with_name("recorded")


class Recording(msgspec.Struct):
    """The arguments of a diagnosis, the planted kind of cause, and words that its title must have."""

    planted: Kind
    words: str
    now: Frame
    usual: Frame | None
    changes: list[Change]

    @classmethod
    def load(cls, name: str) -> Recording:
        return msgspec.json.decode((FOLDER / f"{name}.json").read_bytes(), type=cls)

    def save(self, name: str) -> None:
        (FOLDER / f"{name}.json").write_bytes(msgspec.json.encode(self) + b"\n")


def leading_cause(causes: Iterable[Cause], planted: Kind | None) -> Cause | None:
    """Return the first cause. A busy node counts only if it was planted, because other tests really take the CPUs."""
    return next((one for one in causes if one.cause != Kind.BUSY_NODE or planted == Kind.BUSY_NODE), None)
