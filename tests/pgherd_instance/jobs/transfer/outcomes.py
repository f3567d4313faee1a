"""What a transfer has announced, and the user's answers."""

from __future__ import annotations

import re

from msgspec.structs import replace

from pgherd_instance.jobs.transfer.differences import store
from tests.pgherd_instance.jobs.transfer.servers import Move, run
from tests.support.servers.postgresql_server import Server


def accept_refusals(move: Move, message: str) -> None:
    """Accept what a blocked report offers."""
    offered = re.findall(r"--accept (\w+)", message)
    assert offered, message
    move.request = replace(move.request, accepted=(*move.request.accepted, *offered))


def accept_differences(move: Move) -> list[str]:
    """Accept the differences of the last comparison, and return those that needed it."""
    comparison = store.read(move.transfer())
    assert comparison
    found = [one for one in comparison.differences if one.needs_acceptance]
    move.request = replace(move.request, accepted=tuple(one.id for one in found))
    return [f"{', '.join(one.objects)}: {one.what}" for one in found if one.database]


def scratch_databases(server: Server) -> list[str]:
    return [name for (name,) in run(server, "postgres", "SELECT datname FROM pg_database WHERE datname ~ '^pgherd'")]
