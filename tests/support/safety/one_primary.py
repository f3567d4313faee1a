"""Detects two writable members of one cluster at the same time, by querying them.

Demotion requires a restart, which ends all sessions. A session that answers "writable" twice therefore proves that its
member was writable in between. A member that does not answer in time counts as not writable, and its session is closed.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

import psycopg
import urllib3

from tests.support.kube.api_client import ApiRefusal

PAUSE = 0.5
PATIENCE = 2.0
WRITABLE = "SELECT NOT pg_catalog.pg_is_in_recovery()"


@dataclass
class Span:
    """A period in which a member was writable, in monotonic seconds. The end moves forward."""

    begin: float
    end: float = 0

    def overlaps(self, other: Span) -> bool:
        return max(self.begin, other.begin) < min(self.end, other.end)


@dataclass
class OnePrimary:
    """Watches one cluster. ``password`` is that of ``postgres``. ``addresses`` maps members to current addresses.

    A member has the name of its pod: cluster, hyphen, number.
    """

    password: Callable[[str], str]
    addresses: dict[str, str] = field(default_factory=dict)
    spans: dict[str, Span] = field(default_factory=dict)
    """The latest span of each member."""
    broken: list[str] = field(default_factory=list)

    async def ask(self) -> None:
        """Query a member until cancelled."""
        async with asyncio.TaskGroup() as sessions:
            asked: dict[str, asyncio.Task[None]] = {}
            while True:
                for member in list(self.addresses):
                    if member not in asked or asked[member].done():
                        asked[member] = sessions.create_task(self._session(member))
                await asyncio.sleep(PAUSE)

    async def _session(self, member: str) -> None:
        """Query a member in one session for as long as it answers in time."""
        address = self.addresses.get(member, "")
        with contextlib.suppress(psycopg.Error, OSError, KeyError, ApiRefusal, urllib3.exceptions.HTTPError):
            password = await asyncio.to_thread(self.password, member.rpartition("-")[0])
            session = await psycopg.AsyncConnection.connect(
                host=address, dbname="postgres", user="postgres", password=password, connect_timeout=3, autocommit=True
            )
            async with session:
                span = None
                while self.addresses.get(member) == address:
                    asked = time.monotonic()
                    async with asyncio.timeout(PATIENCE):
                        row = await (await session.execute(WRITABLE)).fetchone()
                    if not row or not row[0]:
                        span = None
                    elif span is None:
                        span = self.spans[member] = Span(time.monotonic())
                    else:
                        span.end = asked
                        self.broken += self.second_primaries(member)
                    await asyncio.sleep(PAUSE)

    def second_primaries(self, member: str) -> Iterator[str]:
        """Return the other members that were writable during this member's latest span."""
        cluster = member.rpartition("-")[0]
        for other, span in self.spans.items():
            if other != member and other.rpartition("-")[0] == cluster and span.overlaps(self.spans[member]):
                yield f"{cluster}: {member} and {other} could be written to at the same time"
