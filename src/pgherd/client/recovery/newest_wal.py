"""Archives the latest WAL before a restore to a recent time.

An idle primary archives nothing, and Spilo archives only complete segments. So the primary commits
and switches segments first. The archive then has the segment within seconds, and is read only once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import NamedTuple

from pgherd.client.queries import rows
from pgherd.client.recovery.archive import ArchiveContent, Window, archive_content, restorable
from pgherd.client.recovery.timestamps import RecoveryTime
from pgherd.client.session import Session
from pgherd.client.views.members import read_members
from pgherd.client.waiting import attempts
from pgjobs.values import parse_lsn

LARGEST_SKEW = 5.0
"""Seconds to wait until the server's time has also passed on this machine."""
PRESENT = "SELECT extract(epoch FROM clock_timestamp()) WHERE NOT pg_is_in_recovery()"
SENT_WITHIN = 60.0
PAUSE = 1.0
ON_ITS_WAY = timedelta(minutes=2)
"""Safety margin: a window ends when its last segment was stored, but the segment's content is older."""
# Recovery stops at the first commit after the target. While only VACUUM writes WAL, there may be none for long.
COMMIT, CLOSE = "SELECT txid_current() WHERE NOT pg_is_in_recovery()", "SELECT pg_switch_wal()"
_WAITING = """EXISTS (
    SELECT FROM pg_ls_dir('pg_wal/archive_status') AS name
    WHERE name LIKE '%.ready' AND left(name, 24) <= pg_walfile_name('{position}') COLLATE "C"
)"""
AWAIT_ARCHIVER = f"""
DO $$ BEGIN
    WHILE clock_timestamp() < statement_timestamp() + interval '5 s' AND {_WAITING} LOOP
        PERFORM pg_sleep(0.02);
    END LOOP;
END $$;
SELECT NOT {_WAITING}
"""
"""Waits in the server, which costs less than reading the archive. Selects true if no file up to the position waits."""


@dataclass(frozen=True)
class ClosedWal:
    """The position at which a primary has switched segments, and whether it has archived all WAL before that."""

    position: str
    is_archived: bool


class Listing(NamedTuple):
    """A cluster's archives, and the windows of its current version. With Spilo, those are an estimate."""

    content: ArchiveContent
    windows: Sequence[Window]


async def resolve_time(session: Session, name: str, timestamp: RecoveryTime) -> RecoveryTime:
    """Replace "latest" with the present if a primary runs, so that its unarchived commits are included."""
    if isinstance(timestamp, datetime):
        return timestamp
    members = await read_members(session, name)
    if members.leader is None or not members.leader.healthy:
        return timestamp
    for seconds in await rows(session, members.leader.name, members.superuser, PRESENT):
        now = datetime.fromtimestamp(float(seconds), UTC)
        await asyncio.sleep(min(LARGEST_SKEW, max(0.0, (now - datetime.now(UTC)).total_seconds())))
        timestamp = min(now, datetime.now(UTC))
    return timestamp


async def archive_present(session: Session, name: str) -> ClosedWal | None:
    """Let a healthy primary archive all of its WAL, and wait briefly for that. Return None if there is no primary."""
    members = await read_members(session, name)
    if members.leader is None or not members.leader.healthy:
        return None
    ask = partial(rows, session, members.leader.name, members.superuser)
    if not await ask(COMMIT):
        return None
    (position,) = await ask(CLOSE)
    return ClosedWal(position, is_archived=await ask(AWAIT_ARCHIVER.format(position=position)) == ["t"])


async def archive_up_to(session: Session, name: str, timestamp: datetime, closed: ClosedWal | None = None) -> Listing:
    """Read the archives, after a healthy primary has archived the WAL up to this time.

    ``closed`` is the result of :func:`archive_present`, if that has run since this time.
    """
    if closed is None and timedelta() <= datetime.now(UTC) - timestamp < ON_ITS_WAY:
        closed = await archive_present(session, name)
    listing = await _read(session, name)
    if not listing.windows or not listing.windows[-1].end - ON_ITS_WAY < timestamp <= datetime.now(UTC):
        return listing
    closed = closed or await archive_present(session, name)
    if closed is None or reaches(listing.windows[-1], timestamp, closed.position):
        return listing
    async for _ in attempts(SENT_WITHIN, PAUSE):
        newer = await _read(session, name)
        listing = newer if newer.windows else listing
        if reaches(listing.windows[-1], timestamp, closed.position):
            break
    return listing


async def _read(session: Session, name: str) -> Listing:
    content = await archive_content(session, name)
    return Listing(content, await restorable(session, name) if content.windows is None else content.windows)


def reaches(window: Window, timestamp: datetime, position: str) -> bool:
    """True if the archive has all WAL up to this position, which was written after the target time."""
    return window.end >= timestamp and (not window.end_lsn or parse_lsn(window.end_lsn) >= parse_lsn(position))
