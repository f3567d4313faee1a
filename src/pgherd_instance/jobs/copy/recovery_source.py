"""Chooses the archive and the store from which ``spec.backup.recover`` restores (docs/second-store.md).

Invariants:

* There is nothing to continue only if each store has answered that.
* Directories with one uid count as one archive. A restore reads the store that reaches further, and only that one.
* A store that is known to lack later commits is never used without the user's choice.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from pgarchive.catalog import Found
from pgarchive.choose import Impossible, Target
from pgarchive.copy import stores
from pgarchive.copy.state import LATE
from pgarchive.errors import ArchiveError, Damaged
from pgarchive.ownership import heartbeat
from pgarchive.succession.candidates import Namesake, Origin, candidates
from pgarchive.succession.latest import find_continued
from pgarchive.succession.namesakes import Namesakes
from pgherd_instance.jobs.copy import predecessor
from pgherd_instance.jobs.copy.predecessor import Undecided
from pgjobs.values import format_time

FOR_COPY = 60.0
"""Seconds for which a recovery waits for an unreachable copy, if the first store can restore the cluster."""


@dataclass(frozen=True)
class Reading:
    """The archives of the cluster's name in one store."""

    namesakes: Namesakes
    archives: Sequence[Namesake]

    def has(self, uid: str) -> bool:
        return any(one.uid == uid for one in self.archives)


@dataclass(frozen=True)
class Decision:
    """``found`` reaches the end of ``source`` in the store ``used``, which is one of ``readings``.

    ``note`` is for the report.
    """

    readings: Sequence[Reading]
    used: Reading
    source: Namesake
    found: Found
    note: str = ""

    @property
    def is_from_copy(self) -> bool:
        return self.used is not self.readings[0]


@dataclass(frozen=True)
class _Offer:
    """What one store has of the chosen archive."""

    reading: Reading
    source: Namesake
    end: Found | Impossible


class Sources:
    """The first store and its copy, if ``copy`` has variables. ``patience`` is that of each request, in seconds."""

    def __init__(self, first: Mapping[str, str], copy: Mapping[str, str], selection: str, patience: float) -> None:
        self._first, self._copy = Namesakes(first, patience), Namesakes(copy, patience) if copy else None
        self._namespace, self.selection, self._of_copy = predecessor.namespace_of(first), selection, copy
        self._copy_fails_since: float | None = None

    def predecessors(self) -> list[tuple[Reading, Namesake]]:
        """Return the archive to continue in each store that was read; none if no store has one. Raises ArchiveError."""
        readings = [self._read(self._first)]
        # A selection may name an archive that only the copy has.
        if self._copy and (self.selection or not readings[0].archives):
            try:
                readings.append(self._read(self._copy))
            except ArchiveError:
                if not readings[0].archives:
                    raise
        return self._chosen(readings)

    def major_of(self, predecessors: Sequence[tuple[Reading, Namesake]]) -> int | None:
        """Return the version of the data to continue, or None if there is none. Raises like :meth:`decide`."""
        reading, source = predecessors[0]
        # The search reads WAL, and the recovery repeats it.
        if self._copy is None and (major := reading.namesakes.only_major(source.uid)):
            return major
        decision = self.decide(is_final=False)
        return decision.found.choice.chain[-1].major if decision else None

    def earlier_data(self) -> str:
        """Name an archive whose data a new cluster would lack; empty if no store has one. Raises ArchiveError.

        It is also empty if ``spec.clone`` makes a new choice among them. An interrupted bootstrap leaves an archive of
        the cluster's own, so that counts only with a backup.
        """
        for namesakes in filter(None, (self._first, self._copy)):
            archives = self._read(namesakes).archives
            if self.selection and all(one.origin.selection != self.selection for one in archives):
                return ""
            for one in candidates(archives):
                if one.uid != namesakes.uid or namesakes.has_backup(one.uid):
                    return str(namesakes.root(one.uid))
        return ""

    def replace_all(self) -> None:
        """Record in each store that this cluster replaces its archives without their data. Raises ArchiveError."""
        for namesakes in filter(None, (self._first, self._copy)):
            namesakes.succeed(self._read(namesakes).archives, Origin())

    def decide(self, *, is_final: bool = True, for_copy: float = FOR_COPY) -> Decision | None:
        """Return None if there is nothing to continue. Raises ArchiveError if the recovery has to wait.

        Without ``is_final``, it waits neither for a running cluster nor for the copy.
        """
        try:
            first = self._read(self._first)
        except ArchiveError as error:
            raise Undecided(f"{error}{self._way_to_copy() if is_final else ''}") from None
        if self._copy is None:
            return self._decide([first], is_final=is_final)
        began = time.monotonic()
        try:
            decision = self._decide([first, self._read(self._copy)], is_final=is_final)
        except Undecided:
            self._copy_fails_since = None
            raise
        except ArchiveError as error:
            self._copy_fails_since = self._copy_fails_since or began
            has_waited = time.monotonic() >= self._copy_fails_since + for_copy
            return self._without_copy(first, error, is_final=is_final, has_waited=has_waited)
        return decision

    def _without_copy(self, first: Reading, error: ArchiveError, *, is_final: bool, has_waited: bool) -> Decision:
        """If the first store has caused the error, it is raised again."""
        decision = self._decide([first], is_final=is_final)
        if decision is None or (is_final and not has_waited):
            raise Undecided(f"the copy may have the latest data: {stores.explain(error, self._of_copy)}")
        return replace(decision, note=f"the copy was not compared: {error}")

    def _read(self, namesakes: Namesakes) -> Reading:
        return Reading(namesakes, namesakes.read(self._namespace))

    def _chosen(self, readings: Sequence[Reading]) -> list[tuple[Reading, Namesake]]:
        """Return the archive to continue in each store that has it. Raises Undecided."""
        found = []
        for reading in readings:
            source = predecessor.choose(archives_like(reading, readings), reading.namesakes.uid, self.selection)
            if source and reading.has(source.uid):
                found.append((reading, source))
        return found

    def _decide(self, readings: Sequence[Reading], *, is_final: bool) -> Decision | None:
        for reading in readings if is_final else ():
            _require_silence(reading, {one.uid for one in reading.archives if one.owned_since})
        chosen = self._chosen(readings)
        for reading, source in chosen if is_final else ():
            if not any(one.uid == source.uid and one.owned_since for one in reading.archives):
                _require_silence(reading, {source.uid})
        if not chosen:
            return None
        offers = [
            _Offer(reading, source, _end(reading, source, is_alone=len(chosen) == 1)) for reading, source in chosen
        ]
        ends = [(offer, offer.end) for offer in offers if isinstance(offer.end, Found)]
        if not ends:
            raise _refusal(offers)
        # The first store wins a tie.
        best, found = max(ends, key=lambda end: last_commit(end[1]))
        for other in offers:
            if isinstance(other.end, Impossible) and _archived_until(other) > _archived_until(best) + LATE:
                raise _outdated(best, found, other.end)
        decision = Decision(readings, best.reading, best.source, found)
        return replace(decision, note=_why_copy(offers[0], best)) if decision.is_from_copy else decision

    def _way_to_copy(self) -> str:
        """Describe what the copy offers while the first store is unreachable."""
        try:
            decision = self._decide([self._read(self._copy)], is_final=False) if self._copy else None
        except ArchiveError as error:
            return f". The copy cannot be used either: {error}"
        if decision is None:
            return ""
        edit = "move the fields of spec.backup.copy to spec.backup and remove copy, or create its bucket again, empty"
        last = format_time(last_commit(decision.found))
        return f". That store may have later commits than the copy, whose last is from {last}. If it is lost: {edit}"

    def require_unchanged(self, decision: Decision) -> None:
        """Raise ArchiveError if another cluster has used one of the stores since the decision."""
        for reading in decision.readings:
            try:
                present = self._read(reading.namesakes)
            except ArchiveError:
                if reading is decision.used or reading is decision.readings[0]:
                    raise
                continue
            if _signs(present, decision.source) != _signs(reading, decision.source):
                raise ArchiveError("another cluster with this name has written to the store during the recovery")


def archives_like(reading: Reading, readings: Sequence[Reading]) -> list[Namesake]:
    """Return a store's archives, joined with those of the other store. A path without the uid stands alone. Pure."""
    joined = {one.uid: one for one in reading.archives}
    others = (other for other in readings if other is not reading and other.namesakes.uid == reading.namesakes.uid)
    for one in (one for other in others for one in other.archives):
        joined[one.uid] = _joined(joined.get(one.uid, one), one)
    return list(joined.values())


def _joined(one: Namesake, other: Namesake) -> Namesake:
    replaces = dict(one.origin.replaces)
    for uid, number in other.origin.replaces.items():
        replaces[uid] = max(number, replaces.get(uid, number))
    origin = replace(one.origin if one.origin.replaces else other.origin, replaces=replaces)
    owned_since = min(filter(None, (one.owned_since, other.owned_since)), default=None)
    last_sign, number = max(one.last_sign, other.last_sign), max(one.heartbeat, other.heartbeat)
    return Namesake(one.uid, last_sign, owned_since, number, origin)


def record_successor(reading: Reading, readings: Sequence[Reading], origin: Origin) -> None:
    """Record in one store that the new cluster replaces the archives of both. Raises ArchiveError."""
    if origin.timeline and origin.source == reading.namesakes.uid:
        return
    if len(readings) > 1 and not reading.has(origin.source):
        origin = Origin(selection=origin.selection)
    reading.namesakes.succeed(archives_like(reading, readings), origin)


def last_commit(found: Found) -> datetime:
    """Return the time of the last commit, or that of the backup if its WAL has none."""
    return found.choice.last_commit or found.choice.chain[-1].started


def _signs(reading: Reading, source: Namesake) -> Mapping[str, object]:
    return {one.uid: one.last_sign for one in reading.archives if one.owned_since or one.uid == source.uid}


def _require_silence(reading: Reading, uids: set[str]) -> None:
    """Each store is judged by its own clock."""
    archives = [one for one in reading.archives if one.uid in uids]
    if archives and (running := reading.namesakes.running(archives)):
        raise Undecided(
            f"another cluster with this name may still write to {reading.namesakes.root(running[0].uid)}. "
            f"The recovery begins when it has been silent for {heartbeat.SILENT_AFTER:.0f} s"
        )


def _end(reading: Reading, source: Namesake, *, is_alone: bool) -> Found | Impossible:
    try:
        return find_continued(reading.namesakes, source.uid, Target())
    except Damaged as error:
        if is_alone:
            raise Undecided(str(error)) from None
        return Impossible(str(error))


def _archived_until(offer: _Offer) -> float:
    """Return the Unix time up to which the lost cluster said that this store had its WAL."""
    last = heartbeat.read(offer.reading.namesakes.root(offer.source.uid))
    return (last.archived_until or last.stored.timestamp()) if last else offer.source.last_sign.timestamp()


def _refusal(offers: Sequence[_Offer]) -> Undecided:
    """Name the latest time that one of the stores can restore."""
    never = datetime.min.replace(tzinfo=UTC)
    refusals = [(offer, offer.end) for offer in offers if isinstance(offer.end, Impossible)]
    offer, refusal = max(refusals, key=lambda one: (one[1].nearest and one[1].nearest.time) or never)
    fix = predecessor.way_out(offer.source, refusal)
    root, reason = offer.reading.namesakes.root(offer.source.uid), replace(refusal, fix="")
    return Undecided(f"the end of the archive {offer.source} cannot be restored from {root}: {reason}. {fix}")


def _outdated(usable: _Offer, found: Found, refusal: Impossible) -> Undecided:
    root, last = usable.reading.namesakes.root(usable.source.uid), last_commit(found).isoformat()
    fix = f"To fix: restore the missing objects, or choose a time and the uid {usable.source} with spec.clone"
    problem = f"the other store has later commits, but its end cannot be restored: {replace(refusal, fix='')}"
    return Undecided(f"{root} ends at {last}; {problem}. {fix}")


def _why_copy(first: _Offer, used: _Offer) -> str:
    if first is used:
        return "the first store does not have this archive"
    if isinstance(first.end, Impossible):
        return f"the first store cannot restore it: {first.end.reason}"
    return f"the first store ends at {last_commit(first.end).isoformat()}"
