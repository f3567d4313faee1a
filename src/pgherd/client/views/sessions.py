"""Lists the client sessions of all members of a cluster.

Invariant: a member that does not answer has unknown sessions, never none. Statements lose their constants.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import msgspec

from pgdiagnosis import queries
from pgdiagnosis.causes import Fix
from pgdiagnosis.charging import without_constants
from pgdiagnosis.sessions import Session as DatabaseSession
from pgherd.client.queries import json_values
from pgherd.client.session import LightSession
from pgherd.client.views.members import Members, read_members
from pgherd.client.views.overview import find
from pgherd.client.views.stopped import no_server
from pgherd.errors import Forbidden, PgherdError
from pgjobs.log_records import PROGRAMS

ANSWERS_WITHIN = 10.0
"""Seconds. The limit is fixed, because the query reads only shared memory."""
LONG = timedelta(seconds=10)
"""Duration from which a running statement is offered for cancelling."""


@dataclass(frozen=True)
class ClientSession:
    """A row of ``pg_stat_activity``."""

    member: str
    pid: int
    started: datetime
    """The time of the login, in whole seconds. It tells sessions with the same PID apart."""
    role: str
    database: str
    application: str
    address: str
    """The client's IP address, which behind a pooler is the pooler's. Empty for the pod's socket."""
    state: str
    in_state: timedelta
    in_transaction: timedelta
    wait_event: str
    """``type:name``, or empty."""
    blocked_by: tuple[int, ...]
    statement: str
    """The running statement, or else the last one, without its constants."""

    @property
    def can_be_cancelled(self) -> bool:
        """True if a statement runs. Cancelling a commit that waits for a standby would confirm it without a copy."""
        return self.state == "active" and self.wait_event != "IPC:SyncRep"


@dataclass(frozen=True)
class MemberSessions:
    """The sessions of one member, without those of Patroni and pgherd."""

    member: str
    is_leader: bool
    sessions: tuple[ClientSession, ...] | None
    """Those in a transaction come first, the oldest at the top. Null if the member did not answer."""
    problem: str = ""
    """The reason why the sessions are unknown."""


@dataclass(frozen=True)
class ClusterSessions:
    """The client sessions of a cluster, by member."""

    namespace: str
    name: str
    members: tuple[MemberSessions, ...]


@dataclass(frozen=True)
class LongStatement:
    """A session whose statement has run for at least ten seconds, and the command that cancels it."""

    session: ClientSession
    fix: Fix


async def read_sessions(session: LightSession, name: str, member: str = "") -> ClusterSessions:
    """Ask one member, or all. Raises PgherdError if there are no pods, and Forbidden without ``pods/exec``."""
    manifest, members = await asyncio.gather(find(session, name), read_members(session, name, ask_patroni=False))
    if not members.rows:
        raise no_server(manifest, members, "has no pods")
    pods = [members.find(member).name] if member else [row.name for row in members.rows]
    return ClusterSessions(session.namespace, name, await sessions_of(session, members, pods))


async def sessions_of(session: LightSession, members: Members, pods: Sequence[str]) -> tuple[MemberSessions, ...]:
    """Ask these members at the same time. Raises Forbidden."""

    async def ask(pod: str) -> MemberSessions:
        leads = members.find(pod).leads
        try:
            async with asyncio.timeout(ANSWERS_WITHIN):
                (value,) = await json_values(session, pod, members.superuser, [queries.CLIENTS], "postgres")
        except Forbidden:
            raise
        except PgherdError as error:
            return MemberSessions(pod, leads, None, " ".join(str(error).split()))
        except TimeoutError:
            return MemberSessions(pod, leads, None, f"no answer within {ANSWERS_WITHIN:.0f} s")
        return MemberSessions(pod, leads, tuple(_clients(pod, value, members.superuser)))

    return tuple(await asyncio.gather(*map(ask, pods)))


def _clients(pod: str, value: bytes, superuser: str) -> Iterator[ClientSession]:
    for address, row in msgspec.json.decode(value, type=list[tuple[str, DatabaseSession]]):
        if row.role != superuser or not PROGRAMS.fullmatch(row.application):
            yield client_session(pod, without_constants(row), address)


def client_session(member: str, row: DatabaseSession, address: str) -> ClientSession:
    """Convert the result of a query. Its ages can be slightly negative, because it reads the clock first."""
    return ClientSession(
        member=member,
        pid=row.pid,
        started=datetime.fromtimestamp(row.started, UTC),
        role=row.role,
        database=row.database,
        application=row.application,
        address=address,
        state=row.state,
        in_state=timedelta(seconds=max(0, row.state_age)),
        in_transaction=timedelta(seconds=max(0, row.transaction_age)),
        wait_event=row.event,
        blocked_by=row.blocked_by,
        statement=row.query,
    )


def long_statements(name: str, members: Sequence[MemberSessions]) -> list[LongStatement]:
    """Return the statements that have run for long, the oldest first. One that waits for a lock is only a victim."""
    found = []
    for member in members:
        # A PID is valid only on its member.
        place = "" if member.is_leader else f" --member {member.member}"
        found += [
            LongStatement(
                one, Fix(f"pgherd cancel {name} {one.pid}{place}", "aborts the statement and its transaction")
            )
            for one in member.sessions or ()
            if one.can_be_cancelled and one.in_state >= LONG and not one.wait_event.startswith("Lock:")
        ]
    return sorted(found, key=lambda one: -one.session.in_state)
