"""Reads the catalogs and parameters of a cluster through psql, and collects the advice on them."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

import msgspec

from pgdiagnosis import care, catalog
from pgdiagnosis.care import Advice
from pgdiagnosis.causes import set_field
from pgdiagnosis.dangers import WITHOUT_JIT, foreign_keys, sequence_queries, slots
from pgdiagnosis.dangers.sequences import on_sequences
from pgherd.api.quantity import parse
from pgherd.client.manifests.recommended import missing
from pgherd.client.objects import Object, at_path
from pgherd.client.queries import json_values
from pgherd.client.session import LightSession
from pgherd.client.views.members import CONTAINER, Members, dynamic_configuration, read_members
from pgherd.client.views.overview import find
from pgherd.client.views.performance import current_statements, named
from pgherd.client.views.server_age import on_age, read_versions
from pgherd.client.views.stopped import no_server
from pgherd.desired.streams.replication import slot_name
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.records.inheritance import inherits_nothing
from pgherd.facts.unknown import Unknown
from pgherd.kube.reader import Selection
from pgherd.kube.resources import PODS, POSTGRESQLS, STATEFUL_SETS
from pgjobs.keys import CLONE_UNTIL
from pgjobs.writer import record_in

T = TypeVar("T")
TABLES_SHOWN = 20
TOPICS = ("transaction IDs", "sequences", "slots", "memory", "vacuum", "indexes")
"""In the order of urgency."""

PAGES_AT_ONCE = 20
"""Pages of sequences for one run of psql. DROP DATABASE fails if a session stays for five seconds."""


@dataclass
class Care:
    """Advice, the largest tables, and what could not be read. ``recommended`` offers settings, and is no warning."""

    namespace: str = field(kw_only=True)
    name: str = field(kw_only=True)
    advice: list[Advice] = field(default_factory=list)
    tables: list[catalog.TableSize] = field(default_factory=list)
    unseen: list[str] = field(default_factory=list)
    recommended: list[Advice] = field(default_factory=list)
    outdated: list[Advice] = field(default_factory=list)
    """The age of the servers. It is apart from ``advice``, which scripts use as a health check."""


async def read_care(session: LightSession, name: str) -> Care:
    """Read one database at a time, on all members. Raises PgherdError if the primary cannot be read."""
    resource = await find(session, name)
    members = await read_members(session, name, ask_patroni=False)
    if members.leader is None:
        raise no_server(resource, members, "has no primary")
    primary = members.leader.name
    pods = [primary, *(row.name for row in members.rows if row.name != primary)]
    parameters = await _read(session, members, primary, (catalog.PARAMETERS, "postgres"), catalog.Parameters)
    found = Care(namespace=session.namespace, name=name)
    found.advice += care.on_memory(parameters, await _memory_limit(session, primary))
    statements = await current_statements(session, pods)
    await _add(found, "replication slots", read_slot_dangers(session, members, primary, resource))
    for database in parameters.databases:
        copies = await _copies(session, members, pods, database, found)
        if copies:
            found.tables += copies[0].tables
            found.advice += care.on_tables(copies[0], parameters)
            found.advice += care.on_statements(statements, copies[0])
            found.advice += care.on_indexes(copies, complete=len(copies) == len(pods))
            dangers = read_database_dangers(session, members, primary, database)
            await _add(found, f"sequences and foreign keys of database {database}", dangers)
    found.advice = [msgspec.structs.replace(advice, fix=named(advice.fix, name)) for advice in _distinct(found.advice)]
    if members.leader.role == "standby_leader":
        found.advice = [*map(care.for_the_source, found.advice)]
    found.advice.sort(key=lambda advice: TOPICS.index(advice.topic))
    found.tables = sorted((table for table in found.tables if table.size), key=lambda one: -one.size)[:TABLES_SHOWN]
    spec = resource["spec"]
    if CLONE_UNTIL in (resource["metadata"].get("annotations") or {}):
        spec = {"deletionProtection": False, **spec}  # a temporary clone refuses it
    found.recommended = list(on_settings(name, spec, await _kept_defaults(session, resource, found)))
    versions = await read_versions(session, members)
    found.outdated = on_age(versions.of_members)
    found.unseen += versions.unseen
    return found


def on_settings(name: str, spec: Mapping[str, Any], kept: Container[str] = ()) -> Iterator[Advice]:
    """Offer the recommended settings that a cluster lacks, each with its cost."""
    for one in missing(spec, kept):
        assignments = " ".join(f"{path}={'true' if value is True else value}" for path, value in one.fields.items())
        yield Advice("recommended", one.risk, named(set_field(assignments, one.cost), name))


async def _kept_defaults(session: LightSession, resource: Object, found: Care) -> frozenset[str]:
    """Only an older or adopted cluster needs the models, whose import would double the time of ``advise``."""
    try:
        statefulset = await session.kube.find(STATEFUL_SETS.at(session.namespace, resource["metadata"]["name"]))
        if statefulset and not statefulset.metadata.adoptable and inherits_nothing(statefulset.metadata.annotations):
            return frozenset()
        from pgherd.client.views.defaults import read_defaults

        return (await read_defaults(session, resource)).kept
    except PgherdError as error:
        found.unseen.append(f"the cluster's defaults: {error}")
        return frozenset()


async def _add(found: Care, subject: str, advice: AsyncIterator[Advice | str]) -> None:
    """Add the advice up to the first error. A string says what was not read."""
    try:
        async for one in advice:
            if isinstance(one, Advice):
                found.advice.append(one)
            else:
                found.unseen.append(one)
    except PgherdError as error:
        found.unseen.append(f"{subject}: {error}")


def _distinct(advice: Sequence[Advice]) -> Iterable[Advice]:
    """Keep the first reason for each fix. A statement and a foreign key may lack the same index."""
    first: dict[object, Advice] = {}
    for one in advice:
        first.setdefault((one.fix.database, one.fix.code) if one.fix.code else one, one)
    return first.values()


async def _copies(
    session: LightSession, members: Members, pods: Sequence[str], database: str, found: Care
) -> list[catalog.Database]:
    """Return the database on each member that answers, or nothing if the first one does not."""

    async def read(pod: str) -> catalog.Database | None:
        try:
            return await _read(session, members, pod, (catalog.DATABASE, database), catalog.Database)
        except PgherdError as error:
            found.unseen.append(f"database {database}: {error}")
            return None

    copies = await asyncio.gather(*map(read, pods))
    return [copy for copy in copies if copy] if copies[0] else []


async def _read(session: LightSession, members: Members, pod: str, query_in: tuple[str, str], kind: type[T]) -> T:
    query, database = query_in
    (value,) = await json_values(session, pod, members.superuser, [query], database)
    return msgspec.json.decode(value, type=kind)


async def _memory_limit(session: LightSession, pod: str) -> int:
    containers = (await session.kube.get(PODS.whole().at(session.namespace, pod)))["spec"]["containers"]
    limits = (
        at_path(container, ".resources.limits.memory") for container in containers if container["name"] == CONTAINER
    )
    return int(parse(next(limits, None) or "0"))


async def read_slot_dangers(
    session: LightSession, members: Members, pod: str, resource: Object
) -> AsyncIterator[Advice]:
    """Yield the advice on slots. Raises PgherdError."""
    (value,) = await json_values(session, pod, members.superuser, [WITHOUT_JIT, slots.SLOTS], "postgres")
    if found := slots.of_consumers(msgspec.json.decode(value, type=list[slots.Slot]), resource["metadata"]["name"]):
        for advice in slots.on_slots(found, await _owners(session, resource)):
            yield advice


async def read_database_dangers(
    session: LightSession, members: Members, pod: str, database: str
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


async def _owners(session: LightSession, resource: Object) -> slots.Owners:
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


async def _moved_slot(session: LightSession, standby: str) -> str:
    """Return the slot that a switch between clusters has given this standby. No manifest names it."""
    stored = await dynamic_configuration(session, standby)
    record = None if isinstance(stored, Unknown) else record_in(stored)
    return record.slot if record is not None else ""
