"""The conversations of ``pgherd migrate`` and ``pgherd rehearse`` with a primary's pod.

The first request has :class:`MigrationSettings`, and its answer is a :class:`Login` for the user's tool. That role
distinguishes the tool's sessions from all others, whatever driver they use.
"""

from __future__ import annotations

import hashlib

from msgspec import Struct, structs

POLL, SETTLE, FINISH = "look", "settle", "finish"
"""Requests to a guard. Each has :class:`GuardArguments`, and its answer is a :class:`GuardStatus`.

``settle`` ends an attempt, and cleans up after it. ``finish`` ends the migration.
"""
STOP, READ = "stop", "read"
"""Requests to an observer. ``stop`` returns its measurements, and ``read`` the next records of the log."""
ROLE_PREFIX = "pgherd_migration_"
PROBE = "pgherd_writes"
"""Names the query that the command line appends to statements of the tool, to learn what they have written."""


class MigrationSettings(Struct, frozen=True, kw_only=True):
    """The database, role and time limits of a migration."""

    database: str
    role: str = ""
    """The role that the tool acts as. The default is the database's owner."""
    max_wait: float = 1.0
    """Seconds for which a client may wait for the migration."""
    timeout: float = 600.0
    """Seconds for which one statement may wait for a lock while no client waits behind it."""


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
        if self.is_idle:
            doing = "left its transaction idle after this statement"
        elif self.blocker:
            doing = f"waited for {self.blocker}"
        else:
            doing = "held its lock"
        clients = "1 client" if self.clients == 1 else f"{self.clients} clients"
        if self.replica:
            clients += f" of {self.replica}"
        wait = f"{clients} waited {self.waited:.2f} s for {self.table or 'its rows'}"
        effect = wait if self.clients else "time ran out"
        return f"cancelled: {effect} while the migration {doing}: {self.statement}"


class GuardArguments(Struct, frozen=True, kw_only=True):
    """The state of the command line, which it sends with each request to the guard."""

    message: str
    """The progress or the outcome, for the operation's status."""
    replicas: dict[str, str] | None = None
    """The addresses of the replicas to protect, by name. None keeps the current ones."""
    succeeded: bool = False
    """The outcome. Only ``finish`` reads it."""


class GuardStatus(Struct, frozen=True, kw_only=True):
    """The guard's answer, with all ``stalls`` and ``notes`` so far. No attempt should begin during an ``obstacle``."""

    stalls: tuple[Stall, ...] = ()
    notes: tuple[str, ...] = ()
    obstacle: str = ""
    is_settling: bool = False
    waited: float | None = None
    """Longest wait of a client so far, in seconds."""


class MigrationResult(Struct, frozen=True, kw_only=True):
    """The result in the guard's reports to the operator: a sentence for each cancelled statement."""

    stalls: list[str] = []
    waited: float | None = None
    """Longest wait of a client that the guard has seen, in seconds."""


def role_of(job: str) -> str:
    """Return the name of a job's temporary role."""
    return ROLE_PREFIX + hashlib.sha256(job.encode()).hexdigest()[:8]
