"""One row of ``pg_stat_activity``, and the tree of sessions that block each other."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import StrEnum
from typing import NamedTuple

from msgspec import Struct

_COMMIT_EVENTS = ("walwrite", "walsync", "walinsert", "walinit", "walbufmapping", "wal_insert")


class Wait(StrEnum):
    """Classes of wait events, in the order in which a chart stacks them."""

    CPU = "cpu"
    """No wait event: the session runs, or waits for a CPU."""
    DISK = "disk"
    COMMIT = "commit"
    STANDBY = "standby"
    CLIENT = "client"
    OTHER = "other"
    LOCK = "lock"


class Session(Struct, omit_defaults=True):
    """A session at one point in time. Durations are in seconds.

    ``event`` is ``type:name``, or empty. ``query`` contains constants until :mod:`pgdiagnosis.charging` removes them.
    ``started`` tells sessions with the same PID apart.
    """

    pid: int
    started: int = 0
    database: str = ""
    role: str = ""
    application: str = ""
    state: str = ""
    event: str = ""
    query_id: int = 0
    query: str = ""
    transaction_age: float = 0
    state_age: float = 0
    blocked_by: tuple[int, ...] = ()

    @property
    def wait(self) -> Wait:
        kind, _, name = self.event.partition(":")
        if name == "SyncRep":
            return Wait.STANDBY
        if name.lower().startswith(_COMMIT_EVENTS):
            return Wait.COMMIT
        return {"": Wait.CPU, "Lock": Wait.LOCK, "IO": Wait.DISK, "Client": Wait.CLIENT}.get(kind, Wait.OTHER)

    @property
    def is_idle(self) -> bool:
        return self.state.startswith("idle")

    @property
    def client(self) -> str:
        """The application's name, or else the role."""
        return self.application or self.role or "an unnamed client"

    def __str__(self) -> str:
        role = f"role {self.role}, " if self.application and self.role else ""
        return f"{self.client} ({role}pid {self.pid})"


class Branch(NamedTuple):
    """A line of the tree. It stands for ``size`` sessions that run the same statement and block no other."""

    depth: int
    session: Session
    size: int = 1
    blocks: bool = False


def tree(sessions: Sequence[Session]) -> list[Branch]:
    """Return each session below its first blocker. The members of a deadlock are omitted."""
    known = {session.pid for session in sessions}
    below: dict[int | None, list[Session]] = {}
    for session in sessions:
        below.setdefault(next((pid for pid in session.blocked_by if pid in known), None), []).append(session)

    def branches(parent: int | None, depth: int) -> Iterator[Branch]:
        alike: dict[tuple[str, str], list[Session]] = {}
        for session in below.pop(parent, ()):
            if session.pid in below:
                yield Branch(depth, session, blocks=True)
                yield from branches(session.pid, depth + 1)
            else:
                alike.setdefault((session.client, session.query), []).append(session)
        yield from (Branch(depth, group[0], len(group)) for group in alike.values())

    return list(branches(None, 0))
