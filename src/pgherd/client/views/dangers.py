"""Reads a primary's slots, sequences and foreign keys through psql, for :mod:`pgdiagnosis.dangers`."""

from __future__ import annotations

from collections.abc import AsyncIterator

import msgspec

from pgdiagnosis.care import Advice
from pgdiagnosis.dangers import WITHOUT_JIT, foreign_keys, sequence_queries, slots
from pgdiagnosis.dangers.sequences import on_sequences
from pgherd.client.objects import Object, at_path
from pgherd.client.queries import json_values
from pgherd.client.session import Session
from pgherd.client.views.members import Members, dynamic_configuration
from pgherd.desired.streams.replication import slot_name
from pgherd.errors import Forbidden
from pgherd.facts.unknown import Unknown
from pgherd.kube.reader import Selection
from pgherd.kube.resources import POSTGRESQLS
from pgjobs.writer import record_in

PAGES_AT_ONCE = 20
"""Pages of sequences for one run of psql. DROP DATABASE fails if a session stays for five seconds."""


async def read_slot_dangers(session: Session, members: Members, pod: str, resource: Object) -> AsyncIterator[Advice]:
    """Yield the advice on slots. Raises PgherdError."""
    (value,) = await json_values(session, pod, members.superuser, [WITHOUT_JIT, slots.SLOTS], "postgres")
    if found := slots.of_consumers(msgspec.json.decode(value, type=list[slots.Slot]), resource["metadata"]["name"]):
        for advice in slots.on_slots(found, await _owners(session, resource)):
            yield advice


async def read_database_dangers(
    session: Session, members: Members, pod: str, database: str
) -> AsyncIterator[Advice | str]:
    """Yield the advice on sequences and foreign keys, and a sentence for what was skipped. Raises PgherdError."""

    async def read(*queries: str) -> list[bytes]:
        return await json_values(session, pod, members.superuser, [WITHOUT_JIT, *queries], database)

    unindexed, keys, listed = await read(foreign_keys.UNINDEXED, sequence_queries.KEYS, sequence_queries.PAGES)
    for advice in foreign_keys.on_foreign_keys(
        database, msgspec.json.decode(unindexed, type=list[foreign_keys.ForeignKey])
    ):
        yield advice
    pages = [sequence_queries.sequences(*page) for page in msgspec.json.decode(listed, type=list[tuple[int, int]])]
    values: list[bytes] = []
    for start in range(0, len(pages), PAGES_AT_ONCE):
        values += await read(*pages[start : start + PAGES_AT_ONCE])
    usages = [msgspec.json.decode(value, type=sequence_queries.Usage) for value in (*values, keys)]
    for advice in on_sequences(database, (source for usage in usages for source in usage.near)):
        yield advice
    if locked := [name for usage in usages for name in usage.locked]:
        others = f" and {len(locked) - 1} more" if len(locked) > 1 else ""
        yield f"database {database}: another transaction has locked the sequence {locked[0]}{others}"


async def _owners(session: Session, resource: Object) -> slots.Owners:
    """Read the stored manifests as they are, because one that the operator refuses still has its slots."""
    streams = {
        slot_name(stream.get("database", ""), stream.get("applicationId", "")): f"spec.streams[{index}]"
        for index, stream in enumerate(at_path(resource, ".spec.streams") or ())
    }
    try:
        neighbors = await session.kube.list(POSTGRESQLS.whole(), Selection(session.namespace))
    except Forbidden as refusal:
        session.unread.add("standby clusters that may use a slot", refusal)
        neighbors = []
    standbys: dict[str, str] = {}
    for other in neighbors:
        name, standby = other["metadata"]["name"], at_path(other, ".spec.standby") or {}
        if standby.get("standby_host", "").partition(".")[0] != resource["metadata"]["name"]:
            continue
        if slot := standby.get("standby_primary_slot_name") or await _moved_slot(session, name):
            standbys[slot] = name
    return slots.Owners(frozenset(at_path(resource, ".spec.patroni.slots") or ()), streams, standbys)


async def _moved_slot(session: Session, standby: str) -> str:
    """Return the slot that a switch between clusters has given this standby. No manifest names it."""
    stored = await dynamic_configuration(session, standby)
    record = None if isinstance(stored, Unknown) else record_in(stored)
    return record.slot if record is not None else ""
