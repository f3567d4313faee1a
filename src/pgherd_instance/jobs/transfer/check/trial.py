"""Creates the source's definitions in a scratch database of the target's server, and reports what it refuses.

A check creates no role, because roles belong to the whole server. So owners and privileges are left to the worker.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence

import psycopg
from psycopg import errors

from pgherd_instance.jobs.transfer.check.per_database import ObstacleOrNote
from pgherd_instance.jobs.transfer.properties.new_database import create_database
from pgherd_instance.jobs.transfer.rehearsal import scratch
from pgherd_instance.jobs.transfer.schema import definitions, refusals, restore
from pgherd_instance.jobs.transfer.schema.definitions import OPTIONAL, Entry
from pgherd_instance.jobs.transfer.servers import failures, left_out
from pgherd_instance.jobs.transfer.servers.sides import Link
from pgherd_instance.jobs.transfer.servers.state import Refusal
from pgherd_instance.system.errors import InstanceError
from pgjobs.transfer import TransferRequest

TIME_LIMIT = 120.0
"""Seconds for all databases. The user waits for the answer."""
LATER = "the worker tries them before it copies rows"
UNTRIED = "the definitions are tried in a scratch database once these obstacles are fixed"


def try_definitions(request: TransferRequest, links: Sequence[Link]) -> Iterator[ObstacleOrNote]:
    """Try the databases whose copy has not begun."""
    deadline = time.monotonic() + TIME_LIMIT
    untried = []
    scratch.drop_abandoned(links[0].target.server)
    for link in (link for link in links if not link.target.has_state()):
        if time.monotonic() < deadline:
            yield from _of_database(request, link, deadline)
        else:
            untried.append(link.source.name)
    if untried:
        yield f"there was no time to try the definitions of {', '.join(untried)}; {LATER}"


def _of_database(request: TransferRequest, link: Link, deadline: float) -> Iterator[ObstacleOrNote]:
    name = link.source.name
    try:
        entries = [restore.without_owner(one) for one in definitions.dump(link.source) if one.kind not in OPTIONAL]
    except InstanceError as error:
        yield failures.as_obstacle(error)
        return
    try:
        refused, left = _tried(link, entries, deadline)
    except (psycopg.Error, InstanceError) as error:
        yield f"the definitions of {name} could not be tried in a scratch database: {failures.message(error)}; {LATER}"
        return
    undecided = _undecided(link, entries, refused)
    refused = [one for one in refused if one.key not in undecided and one.cause not in undecided]
    for refusal in (one for one in refused if one.is_essential):
        yield failures.as_obstacle(restore.failure(link.target, refusal, refused))
    if not any(one.is_essential for one in refused):
        yield from refusals.blocking(name, refused, request.accepted)
    tried = len(entries) - left - len(undecided)
    rest = f"; the worker tries the other {len(entries) - tried}" if tried < len(entries) else ""
    yield f"{tried} definitions of {name} were tried in a scratch database{rest}"


def _tried(link: Link, entries: Sequence[Entry], deadline: float) -> tuple[list[Refusal], int]:
    """Return the refusals, and the number of entries for which there was no time."""
    waiting = iter(sorted(entries, key=lambda entry: not entry.early))
    with scratch.database(link.target.server, lambda new: create_database(Link(link.source, new))) as database:
        database.create_state()
        refused = restore.attempt(Link(link.source, database), _until(deadline, waiting))
    return refused, len(list(waiting))


def _until(deadline: float, entries: Iterator[Entry]) -> Iterator[Entry]:
    """Yield entries until the deadline. The others stay in the iterator."""
    while time.monotonic() < deadline and (entry := next(entries, None)):
        yield entry


def _undecided(link: Link, entries: Sequence[Entry], refused: Sequence[Refusal]) -> set[str]:
    """Return the keys that need a role of the source, or an extension that the target's administrator has created."""
    if not refused:
        return set()
    query = "SELECT rolname FROM pg_roles"
    roles = {name for (name,) in {*link.source.server.rows(query)} - {*link.target.server.rows(query)}}
    present = left_out.extensions(link.target) if link.target.exists() else {}
    keys = {entry.key for entry in entries if entry.kind == "EXTENSION" and entry.name in present}
    for refusal in refused:
        if refusal.sqlstate == errors.UndefinedObject.sqlstate and roles.intersection(refusal.message.split('"')):
            keys.add(refusal.key)
    return keys & {refusal.key for refusal in refused}
