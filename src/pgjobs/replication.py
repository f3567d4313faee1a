"""What a member has proved about its replication, in the Patroni tag ``replication``.

Invariant: the report changes only with the verdict or with the data, so it has times instead of ages. Times are Unix
seconds.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec

TAG = "replication"


class Mode(StrEnum):
    """The source against which the member was checked."""

    CHECKING = "checking"
    """The member has just started or changed its role, and has no verdict yet."""
    PRIMARY = "primary"
    STREAM = "stream"
    ARCHIVE = "archive"


class Cause(StrEnum):
    """The reason for a fault. Readers must accept values of later releases."""

    UNREACHABLE = "unreachable"
    PASSWORD = "password"
    NOT_ALLOWED = "not allowed"
    OTHER_DATA = "other data"
    DIVERGED = "diverged"
    WAL_MISSING = "WAL missing"
    SLOT = "slot"
    NO_STREAM = "no stream"
    ARCHIVE_UNREADABLE = "archive unreadable"
    ARCHIVE_SILENT = "archive silent"
    SUSPENDED = "suspended"
    PAUSED = "paused"
    DELAYED = "delayed"
    NO_MARKER = "no marker"
    CONFLICT = "conflict"
    BEHIND = "behind"
    TOO_FEW_AWAITED = "too few awaited"
    TOO_MANY_AWAITED = "too many awaited"
    LOCAL_COMMITS = "local commits"


class Stage(StrEnum):
    """The part of the replication that fails."""

    RECEIVE = "receive"
    REPLAY = "replay"
    DELAY = "delay"
    COMMIT = "commit"


class Fault(msgspec.Struct, frozen=True, omit_defaults=True):
    """A lasting failure. ``detail`` quotes PostgreSQL or the object store."""

    stage: str
    cause: str
    since: int
    detail: str = ""


class Report(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel"):
    """The member has all commits of its source up to ``complete_until``. That is 0 while it streams without a fault."""

    mode: str
    fault: Fault | None = None
    complete_until: int = 0
    replays_late: bool = False
    """True for a standby leader with a delay or a stop, which is judged by what it receives."""
    source_may_archive: bool = False
    """True for a standby leader whose source's archive has a heartbeat or new WAL, or has not been read yet."""
    second_writer: str = ""
    """The cluster that has told this primary that it accepts writes too."""
