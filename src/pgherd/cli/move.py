"""``pgherd move``: moves the members, one at a time, to volumes of the manifest's class and size."""

from __future__ import annotations

from pgherd.api.quantity import parse
from pgherd.cli.invocation import Invocation
from pgherd.cli.operations import OperationRequest, ask
from pgherd.cli.psql import primary
from pgherd.client.queries import rows
from pgherd.client.session import Session
from pgherd.client.views.members import read_members, readable
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError

BYTES = "SELECT sum(pg_database_size(oid)) || ' ' || (SELECT sum(size) FROM pg_ls_waldir()) FROM pg_database"
MIN_SIZE_FACTOR = 1.25
"""Minimum size of the new volume, relative to current use."""


async def move(invocation: Invocation, name: str, request: OperationRequest) -> None:
    """Request the move. Raises PgherdError if the data would not fit."""
    async with invocation.session() as session:
        await _require_disk_space(session, name)
    await ask(invocation, name, request)


async def _require_disk_space(session: Session, name: str) -> None:
    spec = (await find(session, name))["spec"]
    size: str = spec["volume"]["size"]
    members = await read_members(session, name)
    (sizes,) = await rows(session, await primary(session, name, members), members.superuser, BYTES)
    data, wal = map(int, sizes.split())
    what, used = ("databases", data) if spec.get("walVolume") else ("databases and WAL", data + wal)
    if used * MIN_SIZE_FACTOR > parse(size):
        raise PgherdError(
            f"{what} use {readable(used)}, but spec.volume.size is {size}. To fix: choose a size at"
            " least 25% above current use"
        )
