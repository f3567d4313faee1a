"""The record of the right to write, which one cluster of a pair hands to the other.

It is the parameter ``pgherd.writer`` in Patroni's dynamic configuration. So it changes in one patch with the cluster's
role, every member has it, and the other cluster reads it with ``SHOW``. Only the cluster's own operator writes it
(:mod:`pgherd.plan.pair.right_to_write`). Pods apply :func:`may_promote` and :func:`may_rewind`.

A cluster that has never been a standby has no record.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from itertools import pairwise
from typing import Any, NamedTuple

from pgjobs.values import format_lsn, parse_lsn

PARAMETER = "pgherd.writer"
SILENCE = 90
"""Seconds without a sign of life after which a source counts as lost. A failover or a restart takes less."""
SECOND_WRITER = "pgherd second writer: "
"""Start of the ``application_name`` by which a cluster tells its previous source that both accept writes."""
EXPECTED = "Pgherd-Expects"
"""Header of ``PATCH /config`` with the :func:`version` that the configuration must still have."""
_VERSIONED = (
    *("cluster", "turn", "holder", "end", "asks", "watches", "partner", "witnesses", "silent_since", "consent"),
    *("rival", "promoted_at", "forced_at"),
)
"""The fields in the :func:`version`. Add none: a pod with an earlier image would refuse every change of the role."""


class End(NamedTuple):
    """A point in the WAL. ``began`` is where its timeline began, because two timelines may share a number."""

    identifier: int
    timeline: int
    began: int
    lsn: int

    def __str__(self) -> str:
        return f"{format_lsn(self.lsn)} on timeline {self.timeline}"


ZERO = End(0, 0, 0, 0)
"""The end of a cluster without commits of its own. All data reaches it."""


class Position(NamedTuple):
    """The WAL of one server. ``ancestors`` has each earlier timeline, with the LSN at which it was left."""

    identifier: int
    timeline: int
    lsn: int
    ancestors: tuple[tuple[int, int], ...] = ()

    @property
    def end(self) -> End:
        return End(self.identifier, self.timeline, self.ancestors[-1][1] if self.ancestors else 0, self.lsn)

    def reaches(self, end: End) -> bool:
        """True if this WAL has everything up to ``end``."""
        began = 0
        for timeline, lsn in (*self.ancestors, (self.timeline, self.lsn)):
            if (self.identifier, timeline, began) == (end.identifier, end.timeline, end.began):
                return lsn >= end.lsn
            began = lsn
        return end == ZERO

    def descends_from(self, other: Position) -> bool:
        """True if this timeline branched off the other one, at any point."""
        return self.timeline != other.timeline and self.reaches(other.end._replace(lsn=0))


def position_of(identifier: str, timeline: int, lsn: str, history: str) -> Position:
    """Parse the answer to ``IDENTIFY_SYSTEM``, and the history file of its timeline."""
    lines = re.findall(r"^\s*(\d+)\s+([0-9A-F]+/[0-9A-F]+)", history, re.MULTILINE)
    ancestors = tuple((int(parent), parse_lsn(left_at)) for parent, left_at in lines)
    return Position(int(identifier), timeline, parse_lsn(lsn), ancestors)


def fork_of(one: Position, other: Position) -> End:
    """Return the last point that the histories of two servers with the same system identifier have in common."""
    fork, began = End(one.identifier, 0, 0, 0), 0
    for own, theirs in zip(*((*each.ancestors, (each.timeline, each.lsn)) for each in (one, other)), strict=False):
        if own[0] != theirs[0]:
            break
        fork, began = End(one.identifier, own[0], began, min(own[1], theirs[1])), own[1]
        if own != theirs:
            break
    return fork


class Record(NamedTuple):
    """What one cluster has stored. Clusters are named by the UIDs of their manifests."""

    cluster: str
    """The owner. A record that was restored or copied has the UID of another manifest."""
    turn: int = 0
    """Rises with each handover and promotion, so that an old one is not taken twice."""
    holder: str = ""
    """The cluster with the right to write, as far as the owner knows; empty if it is unknown or has no record."""
    end: End | None = ZERO
    """Where the commits end that this cluster must keep. None from a demotion until the last primary has stopped."""
    asks: bool = False
    """True if the owner is a standby whose manifest no longer has ``spec.standby``."""
    watches: bool = False
    """True from a handover or a withdrawn request until the source accepts writes. It may still need this cluster."""
    partner: str = ""
    """The cluster that the owner follows, or last followed; empty while it is unknown."""
    witnesses: tuple[str, ...] = ()
    """While ``end`` is None: the members that have every commit, the last primary and its synchronous replicas."""
    silent_since: int | None = None
    """While the owner asks: since when its source gives no sign of life, in seconds since 1970."""
    consent: str = ""
    """The last confirmation of ``pgherd promote`` that the source is gone, once it has been used or refuted."""
    rival: str = ""
    """``HOST:PORT`` of the previous source, after a promotion that it has not agreed to. A demotion keeps it."""
    promoted_at: int = 0
    """The time of the last promotion without a handover. Of two such primaries, the later one prevails."""
    replaces: bool = False
    """True if the ``rival`` was silent at that promotion, and so must not write when it returns."""
    replaced_by: str = ""
    """The cluster for which the owner has stopped its writes, while it follows no source."""
    forced_at: int = 0
    """The time of the last forced demotion. It also gives up the commits that the source had lost by then."""
    slot: str = ""
    """From a demotion until the next promotion: the owner's slot that its source used before the switch."""

    @property
    def claims(self) -> bool:
        """True if the record names its owner as the holder."""
        return self.holder == self.cluster

    def __str__(self) -> str:
        """The value of the parameter."""
        values = {name: value for name, value in self._asdict().items() if value != self._field_defaults.get(name)}
        return json.dumps(values, separators=(",", ":"))


def parse(text: object) -> Record | None:
    """Return the record in a value of the parameter; None if there is none. Keys of later versions are ignored."""
    try:
        values = {name: value for name, value in json.loads(str(text)).items() if name in Record._fields}
        record = Record(**values)
        end = None if record.end is None else End(*map(int, record.end))
        since = None if record.silent_since is None else int(record.silent_since)
        record = record._replace(turn=int(record.turn), promoted_at=int(record.promoted_at), rival=str(record.rival))
        return record._replace(end=end, witnesses=tuple(record.witnesses), silent_since=since)
    except (AttributeError, TypeError, ValueError):
        return None


def record_in(configuration: Mapping[str, Any]) -> Record | None:
    """Return the record in Patroni's dynamic configuration."""
    section = configuration.get("postgresql")
    parameters = section.get("parameters") if isinstance(section, Mapping) else None
    return parse(parameters.get(PARAMETER)) if isinstance(parameters, Mapping) else None


def as_patch(record: Record) -> dict[str, Any]:
    """Return the patch of Patroni's dynamic configuration that stores the record."""
    return {"postgresql": {"parameters": {PARAMETER: str(record)}}}


def version(configuration: Mapping[str, Any]) -> str:
    """Return a digest of the cluster's role, source and record. Every decision about them depends on all three."""
    record = record_in(configuration)
    fields = record and [getattr(record, name) for name in _VERSIONED]
    content = json.dumps([configuration.get("standby_cluster") or None, fields], sort_keys=True)
    return hashlib.sha256(content.encode()).hexdigest()[:16]


class Successor(NamedTuple):
    """A standby that was promoted in the place of its silent source."""

    name: str
    promoted_at: int

    def __str__(self) -> str:
        """The text after :data:`SECOND_WRITER`. The time comes first, because PostgreSQL shortens a long one."""
        return f"{self.promoted_at:x} {self.name}"


def parse_second_writer(text: str) -> Successor:
    """Parse the text after :data:`SECOND_WRITER`. The time is 0 if that writer replaces nobody."""
    time, _, name = text.partition(" ")
    return Successor(name, int(time, 16)) if name and re.fullmatch("[0-9a-f]{1,9}", time) else Successor(text, 0)


def binding_end(record: Record | None, identifier: int) -> End | None:
    """Return the end that applies to this data. An upgrade or a restore changes the identifier, which voids it."""
    if record is None or (record.end is not None and record.end.identifier != identifier):
        return ZERO
    return record.end


def may_promote(record: Record | None, member: Position) -> bool:
    """True if the member has all commits that were handed over with the right to write."""
    return member.reaches(binding_end(record, member.identifier) or ZERO)


def may_rewind(record: Record | None, identifier: int, source: Position) -> bool:
    """True if a rewind from the source keeps all commits of this cluster, whose data has ``identifier``."""
    end = binding_end(record, identifier)
    return end is not None and source.reaches(end)


def lost_at(own: Position, source: Position, losses: Mapping[int, int]) -> int:
    """Return when the source lost WAL that this member has; 0 if their histories part at an ordinary failover.

    ``losses`` maps each timeline that the source has left after a loss of volumes to the time of that promotion.
    """
    timelines = (*source.ancestors, (source.timeline, source.lsn))
    for (left, fork), (following, _) in pairwise(timelines):
        if not own.reaches(End(own.identifier, following, fork, 0)):
            return losses.get(left, 0)
    return 0
