"""Two clusters, their operators and their faults, around the real rule and the real guards of the pods.

An operator decides in one step and applies its patch in a later one. Patroni then acts in a third. Each commit is one
byte of WAL. Time passes only during faults, stops and starts that can outlast the wait for a silent source.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from typing import Any, NamedTuple

import msgspec

from pgherd.facts.key import Key
from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim
from pgherd.facts.objects.workloads import StatefulSet
from pgherd.facts.observed import NOT_ASKED
from pgherd.facts.patroni_state import LeaderPosition
from pgherd.facts.run_state import RunState, run_state
from pgherd.facts.source import Alive, Follower, Server, Silent, Source, SourceCluster, SourceServer
from pgherd.facts.volumes.member_volumes import MemberVolumes
from pgherd.plan.pair.right_to_write import Action, Own, decide, is_undecided, may_start
from pgjobs.keys import STARTING
from pgjobs.writer import SILENCE, End, Position, Record, Successor, may_promote, may_rewind

SOUND, BROKEN, LOST = "sound", "stream broken", "site unreachable"
UNASKABLE = {"login refused": Alive("refused"), "only the archive reachable": Silent("no route", may_archive=True)}
LINK_FAULTS = (BROKEN, *UNASKABLE, LOST)
FAULTS = (*LINK_FAULTS, "down", "leaderless", "lagging leader", "operator replaced")
GUARDS = ("conditional patch", "promotion", "rewind")
ROWS = (
    "successor",
    "start mark",
    "stopped source",
    "noted stop",
    "promoted standby",
    "stopped standby",
    "no successor",
    "unnoticed",
)
"""What the rule learns about stops. Without one of them, it gets the input that 0.4.0 had, or none."""
STOPPED, PENDING, DELETED = "stopped", "pending", "deleted"
FIRST = Position(1, 1, 0)
BEST, LAGGING = "best", "lagging"


class Configuration(NamedTuple):
    is_standby: bool
    record: Record | None


class Patch(NamedTuple):
    action: Action
    expects: Configuration
    result: Configuration
    note: str = ""
    """What was true at the observation, for the checks."""


class Cluster(NamedTuple):
    name: str
    wants_writes: bool
    told: Configuration
    is_primary: bool
    wal: Position = FIRST
    """On the leader."""
    best: Position = FIRST
    """On the best volume."""
    health: str = "up"
    patch: Patch | None = None
    late: Patch | None = None
    """The patch of an operator that was replaced."""
    wants_members: bool = True
    is_marked: bool = False
    has_end: bool = True
    """False if it has stopped without recording where its commits end."""
    consent: str = ""

    @property
    def writes(self) -> bool:
        return self.is_primary and self.health == "up"

    @property
    def state(self) -> RunState:
        return _run_state(self.wants_members, self.health not in (STOPPED, DELETED), self.is_marked)

    @property
    def is_replaced(self) -> bool:
        return self.told.record is not None and bool(self.told.record.replaced_by)

    @property
    def has_rival(self) -> bool:
        return not self.told.is_standby and self.told.record is not None and bool(self.told.record.rival)


class World(NamedTuple):
    a: Cluster
    b: Cluster
    link: str = SOUND
    commits: frozenset[End] = frozenset()
    edits: int = 0
    faults: int = 0
    stops: int = 0
    note: str = ""
    """``excused`` from a promotion during a real loss of the site, until the pair is whole again."""


Move = tuple[str, dict[str, Any], dict[str, Any]]
"""A label, the changes to one cluster, and those to the world."""


@dataclass(frozen=True)
class Pair:
    """Two clusters, and the bounds of the search."""

    kinds: tuple[str, ...] = FAULTS
    faults: int = 1
    edits: int = 3
    commits: int = 1
    guards: tuple[str, ...] = GUARDS
    stops: int = 0
    """The number of edits that stop, start or delete a cluster."""
    rows: tuple[str, ...] = ROWS

    @property
    def start(self) -> World:
        standby = Cluster("b", False, Configuration(True, Record("b", partner="a" if self.stops else "")), False)
        return World(Cluster("a", True, Configuration(False, None), True), standby)

    def steps(self, world: World) -> Iterator[tuple[str, World, bool]]:
        if world.link != SOUND:
            yield "link repaired", world._replace(link=SOUND), world.link != LOST
        elif world.faults < self.faults:
            kinds = (kind for kind in LINK_FAULTS if kind in self.kinds)
            yield from ((kind, world._replace(link=kind, faults=world.faults + 1), False) for kind in kinds)
        for me, other in ((world.a, world.b), (world.b, world.a)):
            moves = (*self._outside(world, me), *self._operator(world, me, other), *self._pods(world, me, other))
            moves += tuple(self._stops(world, me, other)) if self.stops else ()
            for label, mine, changes in moves:
                after = world._replace(**{me.name: me._replace(**mine)}, **changes)
                yield f"{me.name} {label}", after, changes.keys() <= {"note"}

    def _outside(self, world: World, me: Cluster) -> Iterator[Move]:
        if world.edits < self.edits:
            label = "gets standby" if me.wants_writes else "loses standby"
            yield label, {"wants_writes": not me.wants_writes}, {"edits": world.edits + 1}
        if me.writes and len(world.commits) < self.commits:
            wal = me.wal._replace(lsn=me.wal.lsn + 1)
            yield "commits", {"wal": wal, "best": wal}, {"commits": world.commits | {wal.end}}
        if world.faults == self.faults:
            return
        fault = {"faults": world.faults + 1}
        for kind in ("down", "leaderless"):
            if kind in self.kinds and me.health == "up":
                yield kind, {"health": kind}, fault
        may_lag = me.told.is_standby or not me.is_primary
        if "lagging leader" in self.kinds and may_lag and me.wal.lsn > me.wal.end.began:
            yield "gets a lagging leader", {"wal": me.wal._replace(lsn=me.wal.lsn - 1), "is_primary": False}, fault
        if "operator replaced" in self.kinds and me.patch and not me.late:
            yield "gets a new operator", {"patch": None, "late": me.patch}, fault

    def _stops(self, world: World, me: Cluster, other: Cluster) -> Iterator[Move]:
        """Hibernation and zero members are one edit. The first also leaves a mark, which only adds evidence."""
        if world.stops < self.stops and me.health != DELETED:
            edit = {"stops": world.stops + 1}
            yield (
                "is told to stop" if me.wants_members else "is told to start",
                {"wants_members": not me.wants_members},
                edit,
            )
            if me.state is RunState.STOPPED and not me.has_rival:  # that would give its commits up
                yield "is deleted", {"health": DELETED}, edit
        if world.edits < self.edits and me.told.is_standby and other.state is RunState.STOPPED:
            confirmed = {"wants_writes": True, "consent": str(world.edits + 1)}
            yield "gets pgherd promote", confirmed, {"edits": world.edits + 1}
        if me.state is RunState.STOPPING:
            stopped = {"health": STOPPED, "patch": None, "late": None}
            stopped["is_primary"] = me.is_primary and not me.told.is_standby  # Patroni starts in its stored role
            yield "stops", stopped | {"has_end": me.has_end or me.health == "up"}, {}
            if me.writes:
                yield "is killed as it stops", stopped | {"has_end": False}, {}
        elif me.health == STOPPED and me.wants_members and self._may_start(me, other):
            is_unwanted = not (me.told.is_standby or me.wants_writes) and other.health == DELETED
            note = {"note": "unwanted"} if is_unwanted else {}
            yield "gets a pod", {"health": PENDING, "is_marked": "start mark" in self.rows}, note
        elif me.health == "up" and me.is_marked:
            yield "loses its mark", {"is_marked": False}, {}

    def _may_start(self, me: Cluster, other: Cluster) -> bool:
        record, standbys = other.told.record, []
        if record is not None and record.partner == me.name and other.health != DELETED:
            key = Key("", other.name)
            one = Follower(
                key, record, other.health != STOPPED, other.told.is_standby, other.wants_writes, other.consent
            )
            unseen = {
                "promoted standby": other.has_rival,
                "stopped standby": other.has_rival and other.state is RunState.STOPPED,
                "unnoticed": one.is_standby and me.wants_writes,
            }
            standbys = [one] if all(row in self.rows or not applies for row, applies in unseen.items()) else []
        wants_writes = me.wants_writes or "no successor" not in self.rows
        return (
            may_start(Own(me.name, me.told.is_standby, wants_writes, me.told.record, source_uid=other.name), standbys)
            is None
        )

    def _operator(self, world: World, me: Cluster, other: Cluster) -> Iterator[Move]:
        for slot, patch in (("patch", me.patch), ("late", me.late)):
            if patch and (patch.expects == me.told or "conditional patch" not in self.guards):
                note = {"note": patch.note} if patch.note else {}
                yield f"applies {patch.action.name}", {"told": patch.result, slot: None}, note
            elif patch:
                yield f"is refused {patch.action.name}", {slot: None}, {}
        if me.health != "up" or me.patch:
            return
        has_lasted = world.link not in (SOUND, BROKEN) or other.health in ("leaderless", STOPPED, PENDING, DELETED)
        for now in (0, SILENCE) if has_lasted else (0,):
            yield from _real_rule(me, other, world.link, now, self.rows)

    def _pods(self, world: World, me: Cluster, other: Cluster) -> Iterator[Move]:
        guards, record = self.guards, me.told.record
        is_rewindable = "rewind" not in guards or may_rewind(record, 1, other.wal)
        if me.health in (STOPPED, DELETED):
            return
        if me.health != "up":
            health = "up" if me.health == "starting" else "starting"
            yield f"is {health}", {"health": health, "has_end": True}, {}
        elif me.is_primary and me.told.is_standby:
            yield "stops writing", {"is_primary": False}, {}
        elif not me.is_primary and not me.told.is_standby:
            if "promotion" not in guards or may_promote(record, me.wal):
                timeline = max(me.best.timeline, other.best.timeline) + 1
                wal = Position(1, timeline, me.wal.lsn, (*me.wal.ancestors, (me.wal.timeline, me.wal.lsn)))
                yield "starts writing", {"is_primary": True, "wal": wal, "best": wal}, {}
            else:
                yield "releases the lock", {"wal": me.best}, {}
        elif _streams(me, other, world.link):
            yield "streams", {"wal": _further(me.wal, other.wal), "best": _further(me.best, other.wal)}, {}
        elif not (me.is_primary or me.is_replaced) and other.writes and world.link == SOUND and is_rewindable:
            yield "is rewound", {"wal": other.wal, "best": other.wal}, {}
        is_followed = me.writes and not me.told.is_standby and _streams(other, me, world.link)
        if world.note and is_followed and me.wal.reaches(other.best.end) and not other.patch and not other.late:
            yield "is followed again", {}, {"note": ""}

    def violation(self, world: World) -> str:
        both = (world.a, world.b)
        if not all(any(one.best.reaches(commit) for one in both) for commit in world.commits):
            return "a commit is discarded"
        if world.note == "needless":
            return "writes stop for a cluster that cannot take over"
        if world.note == "unwanted":
            return "a primary starts despite spec.standby, and nothing can take over"
        if world.a.writes and world.b.writes and not world.note:
            return "two writers"
        if not world.note and any(one.writes and not all(map(one.wal.reaches, world.commits)) for one in both):
            return "the writer lacks a commit"
        turns = [one.told.record.turn for one in both if one.told.record]
        return "the right circulates" if max(turns) > self.edits + 1 else ""

    def is_goal(self, world: World) -> bool:
        a, b = world.a, world.b
        if any(one.health in (STOPPED, DELETED) or not one.wants_members for one in (a, b)):
            return _is_at_rest(a, b) and _is_at_rest(b, a)
        if any(one.patch or one.late or one.told.is_standby == one.is_primary for one in (a, b)):
            return False
        if world.link == LOST:
            return all(one.writes for one in (a, b) if one.wants_writes and not one.is_replaced)
        pairs = ((a, b), (b, a))
        if a.writes and b.writes:
            return False
        if a.is_replaced or b.is_replaced:
            return True  # it keeps its rows, and names the user's choices
        if world.note and any(one.writes and not one.wal.reaches(two.best.end) for one, two in pairs):
            return True  # both keep their rows until the user chooses
        if world.note and not any(one.best.reaches(two.best.end) for one, two in pairs):
            return True  # the same, after both were promoted during one silence and then demoted
        if all(one.told.is_standby and not one.told.record.holder for one in (a, b)):
            return True  # both were promoted in the same second, and have stopped for each other
        if a.wants_writes and b.wants_writes:
            return a.writes != b.writes and a.wal == b.wal
        has_all = all(one.wal.reaches(commit) for one in (a, b) for commit in world.commits)
        return (a.writes, b.writes) == (a.wants_writes, b.wants_writes) and (has_all or not (a.writes or b.writes))


def _is_at_rest(me: Cluster, other: Cluster) -> bool:
    """True if the cluster is as its manifest says, or waits for the user with a reason."""
    if not me.wants_members:
        return me.health in (STOPPED, DELETED)
    is_followed = other.told.is_standby and other.health != DELETED
    if me.health == STOPPED:
        return not me.told.is_standby and (other.has_rival or not (me.wants_writes or is_followed))
    may_lack_commits = not other.has_end or me.wal.lsn < other.wal.lsn
    return me.health == "up" and (me.writes or not me.wants_writes or may_lack_commits or other.wants_members)


@cache
def _run_state(wants_members: bool, has_replicas: bool, is_marked: bool) -> RunState:
    def view(kind: Any, **content: Any) -> Any:
        return msgspec.json.decode(msgspec.json.encode(content), type=kind)

    statefulset = view(StatefulSet, metadata={"name": "a"}, spec={"replicas": int(has_replicas)})
    metadata = {"name": "pgdata-a-0", "annotations": {STARTING: "true"} if is_marked else {}}
    volumes = MemberVolumes("a", {"pgdata-a-0": view(PersistentVolumeClaim, metadata=metadata)})
    return run_state(statefulset, (), volumes, wants_members=wants_members)


def _real_rule(me: Cluster, other: Cluster, link: str, now: int, rows: tuple[str, ...]) -> Iterator[Move]:
    leader = BEST if me.wal == me.best else LAGGING
    own = Own(me.name, me.told.is_standby, me.wants_writes, me.told.record, leader, source_address=other.name)
    own = own._replace(consent=me.consent, received=me.wal.lsn)
    if me.is_replaced and me.wants_writes:
        own = own._replace(source_address="")
    theirs = other.told.record
    if "successor" in rows and link != LOST and other.has_rival and theirs.replaces:
        own = own._replace(successors=[Successor(other.name, theirs.promoted_at)])
    source: Source = NOT_ASKED
    if is_undecided(own):
        servers = {BEST: Server(me.best, False, me.best.lsn), leader: Server(me.wal, me.is_primary, me.wal.lsn)}
        own, source = own._replace(servers=servers), _observed(other, me, link, rows)
    action, record, _ = decide(own, source, now)
    if action is Action.SWITCH_OVER:
        yield "switches to its best member", {"wal": me.best}, {}
    if record is not None:  # the model has no clock
        record = record._replace(silent_since=record.silent_since and 0)
        if action is Action.PROMOTE and record.rival:
            record = record._replace(promoted_at=1 + (theirs.promoted_at if theirs else 0))
    is_standby = {Action.DEMOTE: True, Action.STOP_WRITES: True, Action.PROMOTE: False}.get(action, me.told.is_standby)
    if (result := Configuration(is_standby, record)) != me.told:
        note = "excused" if action is Action.PROMOTE and link == LOST else ""
        note = "needless" if action is Action.DEMOTE and not _streams(other, me, link) else note
        yield f"decides {action.name}", {"patch": Patch(action, me.told, result, note)}, {}


def _observed(source: Cluster, observer: Cluster, link: str, rows: tuple[str, ...] = ROWS) -> Source:
    """A primary that is starting answers in recovery."""
    if link == LOST:
        return Silent("no route")
    if link in UNASKABLE:
        return UNASKABLE[link]
    if source.health in (STOPPED, PENDING, DELETED):
        return _in_kubernetes(source, rows).without_answer("refused")
    if source.health in ("down", "leaderless"):
        return Silent("refused") if source.health == "down" else Alive("its pod runs")
    return SourceServer(source.wal, source.writes, source.told.record, _streams(source, observer, link))


def _in_kubernetes(source: Cluster, rows: tuple[str, ...]) -> SourceCluster:
    position = LeaderPosition(source.wal.lsn, lacks_end=not source.has_end) if "stopped source" in rows else None
    if source.health == DELETED:
        return SourceCluster(noted_stop=position if "noted stop" in rows else None)
    return SourceCluster(state=source.state, stopped_at=None if source.state is RunState.RUNNING else position)


def _streams(me: Cluster, source: Cluster, link: str) -> bool:
    """True if the receiver is connected. PostgreSQL also allows that if it is ahead of a source in recovery."""
    fits = source.wal.reaches(me.wal.end) or (not source.is_primary and me.wal.reaches(source.wal.end))
    is_up = me.health == source.health == "up"
    return fits and is_up and link == SOUND and me.told.is_standby and not (me.is_primary or me.is_replaced)


def _further(own: Position, offered: Position) -> Position:
    return offered if offered.reaches(own.end) else own
