"""The conversations of ``pgherd migrate`` and ``pgherd rehearse`` with a primary's pod.

The first request has :class:`MigrationSettings`, and its answer is a :class:`Login` for the user's tool. That role tells the tool's
sessions from all others, whatever driver they use.
"""

from __future__ import annotations

import hashlib

from msgspec import Struct, structs

POLL, SETTLE, FINISH = "look", "settle", "finish"
"""Requests to a guard, which answers with its :class:`GuardStatus`. ``settle`` ends an attempt, and cleans up after it."""
STOP, READ = "stop", "read"
"""Requests to an observer. ``stop`` returns its measurements, and ``read`` the next records of the log."""
ROLE_PREFIX = "pgherd_migration_"
PROBE = "pgherd_writes"
"""Names the query that the command line appends to statements of the tool, to learn what they have written."""


class MigrationSettings(Struct, frozen=True, kw_only=True):
    """What the tool may do. An empty ``role`` means the database's owner. Times are in seconds."""

    database: str
    role: str = ""
    max_wait: float = 1.0
    timeout: float = 600.0
    """How long one statement may wait for a lock while no client waits behind it."""


class Login(Struct, frozen=True):
    """A temporary role that acts as ``acts_as``."""

    user: str
    password: str
    acts_as: str

    def __repr__(self) -> str:
        return f"Login({self.user})"


class Stall(Struct, frozen=True, kw_only=True):
    """A statement that the guard has cancelled. It has no constants. ``clients`` have ``waited`` for ``table``.

    ``blocker`` is what the statement itself waited for. It is empty if the statement held its locks.
    """

    statement: str
    table: str = ""
    clients: int = 0
    waited: float = 0
    blocker: str = ""
    replica: str = ""
    """The member whose clients waited, if that was not the primary."""
    is_idle: bool = False

    def __post_init__(self) -> None:
        """Remove the probe. This also runs in the command line, for the answers of pods that do not know it."""
        statement, has_probe, _ = self.statement.partition(f"WITH {PROBE} ")
        if has_probe:
            structs.force_setattr(self, "statement", statement.rstrip("; ") or "a query")

    def __str__(self) -> str:
        doing = f"waited for {self.blocker}" if self.blocker else "held its lock"
        doing = "left its transaction idle after this statement" if self.is_idle else doing
        who = f"{self.clients} client{'' if self.clients == 1 else 's'}{self.replica and ' of '}{self.replica}"
        effect = f"{who} waited {self.waited:.2f} s for {self.table or 'its rows'}" if self.clients else "time ran out"
        return f"cancelled: {effect} while the migration {doing}: {self.statement}"


class GuardStatus(Struct, frozen=True, kw_only=True):
    """All ``stalls`` and ``notes`` so far. While there is an ``obstacle``, no attempt should begin."""

    stalls: tuple[Stall, ...] = ()
    notes: tuple[str, ...] = ()
    obstacle: str = ""
    is_settling: bool = False


def role_of(job: str) -> str:
    """Return the name of a job's temporary role."""
    return ROLE_PREFIX + hashlib.sha256(job.encode()).hexdigest()[:8]
