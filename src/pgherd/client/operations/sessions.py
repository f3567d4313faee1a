# ruff: noqa: S608 - only integers are interpolated
"""Cancels the statement of a client session, or terminates the session.

Invariant: the signal reaches only the session that the user has seen, even if its PID has been reused since.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

import msgspec

from pgdiagnosis import queries
from pgdiagnosis.charging import without_constants
from pgdiagnosis.sessions import Session as DatabaseSession
from pgherd.client.author import author_of, record_command
from pgherd.client.queries import json_values, rows
from pgherd.client.session import Session
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.client.views.stopped import no_server
from pgherd.errors import NotFound, PgherdError
from pgjobs.log_records import command_message


class Signal(StrEnum):
    """What to do with a session. Each value is a command, and part of the name of PostgreSQL's function."""

    CANCEL = "cancel"
    TERMINATE = "terminate"

    @property
    def consequence(self) -> str:
        if self is Signal.CANCEL:
            return "The statement fails, and its transaction is aborted. The session stays connected."
        return "The session is disconnected, and its transaction is rolled back."


@dataclass(frozen=True)
class Target:
    """A client session on ``member``."""

    member: str
    superuser: str
    session: DatabaseSession

    def obstacle(self, signal: Signal) -> str:
        """Say why the signal must not be sent, or return ''."""
        if signal is Signal.CANCEL and self.session.is_idle:
            return f"session {self.session.pid} runs no statement to cancel. To end its transaction, terminate it"
        if signal is Signal.CANCEL and self.session.event == "IPC:SyncRep":
            return f"session {self.session.pid} waits for a standby; cancelling would confirm an unreplicated commit"
        return ""


@dataclass(frozen=True)
class SentSignal:
    """A statement that was cancelled, or a session that was terminated."""

    signal: Signal
    member: str
    pid: int
    role: str
    database: str
    author: str
    """The Kubernetes user."""
    not_recorded: str
    """Empty if the member's log names the author. Otherwise, the reason why it does not."""


async def find_target(session: Session, name: str, member: str, pid: int) -> Target:
    """Find the session on a member, by default the primary. Raises NotFound if it does not exist."""
    resource = await find(session, name)
    members = await read_members(session, name, ask_patroni=False)
    row = members.find(member) if member else members.leader
    if row is None:
        raise no_server(resource, members, "has no primary")
    (value,) = await json_values(session, row.name, members.superuser, [queries.client_session(pid)], "postgres")
    for found in msgspec.json.decode(value, type=list[DatabaseSession]):
        return Target(row.name, members.superuser, without_constants(found))
    elsewhere = ". For a session on a replica, pass --member" if not member and len(members.rows) > 1 else ""
    raise NotFound(f"{row.name} has no client session with the PID {pid}; it may have ended{elsewhere}", code=404)


async def send(session: Session, target: Target, signal: Signal) -> SentSignal:
    """Record the user in the member's log, and send the signal. Raises PgherdError if the session has moved on."""
    if obstacle := target.obstacle(signal):
        raise PgherdError(obstacle)
    author, found = await author_of(session), target.session
    message = command_message(author, signal, found.pid)
    not_recorded = await record_command(session, target.member, target.superuser, message)
    running = "AND state = 'active' AND wait_event IS DISTINCT FROM 'SyncRep'" if signal is Signal.CANCEL else ""
    query = f"""SET search_path = pg_catalog; SELECT pg_{signal}_backend(pid) FROM pg_stat_activity
        WHERE pid = {target.session.pid:d} AND extract(epoch FROM backend_start)::bigint = {target.session.started:d}
        {running}"""
    if await rows(session, target.member, target.superuser, query) != ["t"]:
        raise PgherdError(f"session {target.session.pid} on {target.member} has moved on; nothing was done")
    return SentSignal(signal, target.member, found.pid, found.role, found.database, author, not_recorded)
