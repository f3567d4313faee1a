"""``pgherd move``: moves the members, one at a time, to volumes of the manifest's class and size."""

from __future__ import annotations

from pgherd.api.quantity import parse
from pgherd.cli.actions.operations import OperationRequest, ask
from pgherd.cli.invocation import Invocation
from pgherd.cli.psql import primary
from pgherd.client.queries import rows
from pgherd.client.session import Session
from pgherd.client.views.members import read_members, readable
from pgherd.client.views.overview import find
from pgherd.client.waiting import attempts
from pgherd.errors import Forbidden, PgherdError

BYTES = "SELECT sum(pg_database_size(oid)) || ' ' || (SELECT sum(size) FROM pg_ls_waldir()) FROM pg_database"
MIN_SIZE_FACTOR = 1.25
"""Minimum size of the new volume, relative to current use."""
SWITCHOVER = 30.0
"""Seconds to wait for a primary. A move often follows a change that is still switching over."""


async def move(invocation: Invocation, name: str, request: OperationRequest) -> None:
    """Request the move. Raises PgherdError if the data would not fit."""
    async with invocation.session() as session:
        await _require_disk_space(session, name)
    await ask(invocation, name, request)


async def _require_disk_space(session: Session, name: str) -> None:
    spec = (await find(session, name))["spec"]
    size: str = spec["volume"]["size"]
    data, wal = await _read_sizes(session, name)
    what, used = ("databases", data) if spec.get("walVolume") else ("databases and WAL", data + wal)
    if used * MIN_SIZE_FACTOR > parse(size):
        raise PgherdError(
            f"{what} use {readable(used)}, but spec.volume.size is {size}. To fix: choose a size at"
            " least 25% above current use"
        )


async def _read_sizes(session: Session, name: str) -> list[int]:
    """Return the bytes of the primary's databases and of its WAL. Raises PgherdError."""
    async for _ in attempts(SWITCHOVER, pause=0.5):
        members = await read_members(session, name)
        try:
            (sizes,) = await rows(session, await primary(session, name, members), members.superuser, BYTES)
            return [int(size) for size in sizes.split()]
        except PgherdError as error:
            may_switch_over = len(members.rows) > 1
            if isinstance(error, Forbidden) or not may_switch_over:
                raise
            failure = error
    raise failure
