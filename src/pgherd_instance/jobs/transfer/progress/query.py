"""Reads the progress: the journal, the lag, and the tables of one database. It changes nothing on either server."""

from __future__ import annotations

import contextlib
import hashlib
import math
import re
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Generic, NamedTuple, TypeVar

import msgspec
import psycopg

from pgherd_instance.jobs.transfer.differences import store
from pgherd_instance.jobs.transfer.progress import journal
from pgherd_instance.jobs.transfer.rows import compare, replication
from pgherd_instance.jobs.transfer.servers import tables
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Server, Transfer, first_line
from pgherd_instance.replication.slots import Slots
from pgherd_instance.system import lock, whole_files
from pgherd_instance.system.errors import InstanceError
from pgjobs import Phase
from pgjobs.differences import Comparison
from pgjobs.transfer_progress import (
    MAX_OBJECTS,
    PAGE_SIZE,
    DatabaseProgress,
    Progress,
    Selection,
    TableProgress,
    Tables,
    TableState,
)

T = TypeVar("T")


class _Stored(msgspec.Struct):
    at: float
    until: float
    value: msgspec.Raw
    problem: str


@dataclass(frozen=True)
class Reading(Generic[T]):
    """A ``value`` of the Unix time ``at``. If it could not be read, it is None, and ``problem`` says why."""

    at: float
    value: T | None
    problem: str


@dataclass(frozen=True)
class Readings(Generic[T]):
    """One kind of reading. It is reused for at least ``seconds``, and for ``factor`` times as long as it took.

    The results are kept in files, so that all callers share them. A reading that takes long is repeated less often. So
    its share of a server's time is bounded at any size.
    """

    name: str
    value_type: type[T]
    seconds: float
    factor: float

    def get(self, folder: Path, subject: str, read: Callable[[], T]) -> Reading[T]:
        """Return the stored reading of the subject, or a new one. Failures are stored too."""
        file = folder / f"{self.name}-{hashlib.sha256(subject.encode()).hexdigest()[:16]}"
        with lock.locked(file.with_suffix(".lock")):
            stored = None
            with contextlib.suppress(FileNotFoundError):
                stored = msgspec.json.decode(file.read_bytes(), type=_Stored)
            if stored is None or not stored.at <= time.time() < stored.until:
                stored = self._take(read)
                whole_files.write(file, msgspec.json.encode(stored))
        value = None if stored.problem else msgspec.json.decode(stored.value, type=self.value_type)
        return Reading(stored.at, value, stored.problem)

    def _take(self, read: Callable[[], T]) -> _Stored:
        began = time.time()
        value = None
        problem = ""
        try:
            value = read()
        except (psycopg.Error, InstanceError) as error:
            problem = first_line(error) or type(error).__name__
        now = time.time()
        # The time of a failure is mostly a timeout, which is no load.
        kept = self.seconds if problem else max(self.seconds, self.factor * (now - began))
        return _Stored(now, now + kept, msgspec.Raw(msgspec.json.encode(value)), problem)


class Original(NamedTuple):
    """A table at the source: its bytes, and why it cannot be replicated, if so."""

    size: int
    unreplicated: str


class Copy(NamedTuple):
    """A table at the target, with its bytes."""

    size: int
    state: TableState


LAGS = Readings("lags", dict[str, int], seconds=5, factor=20)
ORIGINALS = Readings("originals", dict[str, Original], seconds=60, factor=100)
COPIES = Readings("copies", dict[str, Copy], seconds=3, factor=10)
FILLED = """
SELECT c.oid, n.nspname, c.relname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'r' AND n.nspname !~ %s AND pg_relation_size(c.oid) > 0
"""
ORDER = {state: rank for rank, state in enumerate(TableState)}


def read(transfer: Transfer, selection: Selection, *, is_switched: bool) -> Progress:
    """Return the progress. After the switch, the lag is that of the way back, and no tables are listed."""
    databases = journal.read(transfer.directory)
    unread = []
    if databases and transfer.request.replicates:
        publisher = transfer.target if is_switched else transfer.source
        lags = LAGS.get(journal.folder_in(transfer.directory), str(publisher), lambda: _lags(publisher))
        if lags.problem:
            unread.append(f"the lag: {lags.problem}")
        databases = [
            msgspec.structs.replace(one, lag=(lags.value or {}).get(one.target if is_switched else one.source))
            for one in databases
        ]
    selected = None if is_switched else _select(databases, selection.database)
    return Progress(
        remote=str(transfer.remote),
        databases=databases,
        selected=selected.source if selected else "",
        tables=_tables(transfer, selected, selection, unread) if selected else None,
        comparison=_comparison(transfer, selection.difference),
        unread=unread,
    )


def _comparison(transfer: Transfer, listed: str) -> Comparison | None:
    if (comparison := store.read(transfer)) is None:
        return None
    shortened = (
        msgspec.structs.replace(one, objects=one.objects[:MAX_OBJECTS] if one.id == listed else ())
        for one in comparison.differences
    )
    return msgspec.structs.replace(comparison, differences=tuple(shortened))


def _select(databases: Sequence[DatabaseProgress], name: str) -> DatabaseProgress | None:
    return min(databases, key=lambda one: (one.source != name, one.phase in ("", Phase.READY)), default=None)


def _lags(publisher: Server) -> dict[str, int]:
    """Return the lag of each database. One connection sees the slots of all."""
    with publisher.connect() as session:
        slots = Slots(session, f"^{re.escape(publisher.name)}")
        lags = slots.lag()
        usable = (slot for slot in slots.read() if slot.restart and slot.name in lags)
        return {slot.database or "": max(0, lags[slot.name]) for slot in usable}


def _tables(transfer: Transfer, database: DatabaseProgress, selection: Selection, unread: list[str]) -> Tables | None:
    folder = journal.folder_in(transfer.directory)
    link = Link(Database(transfer.source, database.source), Database(transfer.target, database.target))
    with contextlib.closing(link):
        originals = ORIGINALS.get(folder, database.source, lambda: _originals(link.source))
        copies = COPIES.get(folder, database.source, lambda: _copies(link))
    for side, problem in ((link.source, originals.problem), (link.target, copies.problem)):
        if problem:
            unread.append(f"the tables in {side}: {problem}")
    if originals.value is None or copies.value is None:
        return None
    rows = _combine(originals.value, copies.value, replicates=transfer.request.replicates)
    found = [row for row in rows if selection.search.casefold() in row.name.casefold()]
    page = max(1, min(selection.page, math.ceil(len(found) / PAGE_SIZE)))
    return Tables(
        at=copies.at,
        counts=dict(Counter(row.state for row in rows)),
        size=sum(row.size for row in rows),
        copied=sum(row.copied for row in rows),
        found=len(found),
        page=page,
        rows=found[(page - 1) * PAGE_SIZE : page * PAGE_SIZE],
    )


def _originals(source: Database) -> dict[str, Original]:
    sizes = tables.sizes(source)
    return {one.name: Original(sizes.get(one.name, 0), one.unreplicated) for one in tables.read(source) if one.has_rows}


def _copies(link: Link) -> dict[str, Copy]:
    if not link.target.has_state():
        return {}
    subscribed = replication.subscribed(link)
    results = link.target.state.proofs.all()
    timeline = compare.timeline(link.target)
    # Small tables are filled before the subscription exists.
    filled = set() if replication.subscription(link.target) else _filled(link.target)

    def state_of(name: str) -> TableState:
        proof = results.get(name)
        if proof is None and name in results:
            return TableState.DIFFERS
        if not subscribed.get(name):
            return TableState.COPYING if name in subscribed or name in filled else TableState.WAITING
        return TableState.EQUAL if proof and proof.timeline == timeline else TableState.COPIED

    return {name: Copy(size, state_of(name)) for name, size in tables.sizes(link.target).items()}


def _filled(target: Database) -> set[str]:
    return {tables.name_of(schema, name) for _, schema, name in tables.moved(target, FILLED)}


def _combine(originals: Mapping[str, Original], copies: Mapping[str, Copy], *, replicates: bool) -> list[TableProgress]:
    """Return the tables by state, and then the largest first."""
    # The reading of the source is older, so it can lack a new table.
    new = {name: Original(copy.size, "") for name, copy in copies.items() if copy.state != TableState.WAITING}
    rows = []
    for name, original in {**new, **originals}.items():
        present, state = copies.get(name, (0, TableState.WAITING))
        if state == TableState.WAITING:
            present = 0  # an empty table can have the page of an index
        if state in (TableState.WAITING, TableState.COPYING) and (original.unreplicated or not replicates):
            state = TableState.IN_SWITCH
        # The sizes of equal tables differ, because the source has dead rows and free space.
        copied = original.size if state in (TableState.COPIED, TableState.EQUAL) else min(present, original.size)
        note = original.unreplicated if replicates and state == TableState.IN_SWITCH else ""
        rows.append(TableProgress(name, state, original.size, copied, note))
    return sorted(rows, key=lambda row: (ORDER[row.state], -row.size, row.name))
