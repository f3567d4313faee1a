"""Decides which of two clusters may write. It is pure, and tested with all interleavings of two operators.

**A cluster hands over the right to write. Only a silent site loses it without consent.**

Each standby keeps a :class:`~pgjobs.writer.Record`. A cluster *claims* the right if it accepts writes, or if its record
names itself. It *holds* the right if it claims it, or if the source's record names it with a higher turn. Its *end* is
where its own writes have stopped. The first matching row applies, and the last six need a standby with an end.

========================  ====================================================  =================================
State                     Condition                                             Action
========================  ====================================================  =================================
Primary                   A standby was promoted in its place during a          Stop writing, and follow no
                          silence, and this cluster not afterwards.             source.
Primary with ``standby``  The source follows and does not claim. This primary   Demote. Name itself, without an
                          has the source's end.                                 end.
Demoted, without an end   The last primary or its synchronous replicas answer.  Record the highest position.
Holds                     The source claims too. Or it asks, and this cluster   Name the source, one above both
                          does not, or took the right without its consent.      turns.
Asks and holds            The leader has both ends and the source's WAL.        Promote.
Asks                      The source has no record, and follows. The leader     Promote.
                          has its own end and the source's WAL.
Asks                      The source is stopped. The leader lacks its end, or   Wait for the user.
                          that end is unknown.
Asks                      Another standby of the silent source has replaced     Wait for the user.
                          it, or is to be promoted.
Asks                      No sign of life for ``SILENCE`` seconds, or           Promote, and watch the source.
                          since the user has confirmed that it is gone. A
                          source that is stopped needs neither.
========================  ====================================================  =================================

A source that starts or stops gives a sign of life. Patroni starts in its stored role, so a stopped cluster first
looks at its standbys (:func:`may_start`):

========================  ====================================================  =================================
State                     Condition                                             Action
========================  ====================================================  =================================
Would start as a primary  A standby was promoted without its consent. Without   Wait for the user.
                          ``standby``: the user has not accepted the fork.
The same, ``standby``     The named cluster does not follow it.                 Wait for the user.
Would start               A standby with members asks, and has not              Wait.
                          recorded a sign of life.
========================  ====================================================  =================================

* **A decision is stored only if the record is unchanged** since before the source was asked.
* **A promotion stores the end that the new primary must have.** Until a primary runs, pods promote no member without it
  (:func:`~pgjobs.writer.may_promote`).
* **A demoted cluster keeps its end.** Pods never rewind to before it (:func:`~pgjobs.writer.may_rewind`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from typing import NamedTuple

from pgherd.facts.source import Alive, Follower, Server, Silent, Source, SourceServer, Stopped
from pgjobs.writer import SILENCE, ZERO, End, Position, Record, Successor, binding_end


class Own(NamedTuple):
    """This cluster. ``is_standby`` is what Patroni was told, and ``wants_writes`` what the manifest says."""

    uid: str
    is_standby: bool
    wants_writes: bool
    record: Record | None
    leader: str = ""
    servers: Mapping[str, Server] = {}
    """The members that have answered."""
    synchronous: tuple[str, ...] = ()
    source_address: str = ""
    source_uid: str = ""
    """Empty unless this operator manages the source."""
    consent: str = ""
    """The latest confirmation of ``pgherd promote`` that the source is gone."""
    stops_early: bool = False
    """True if the user has stopped the replay, and so does not want the source's later WAL."""
    is_rival_reviewed: bool = False
    received: int = 0
    """The WAL position that the leader reports through Patroni."""
    successors: Sequence[Successor] = ()
    """The standbys that are known to have been promoted during a silence of this cluster."""
    siblings: Sequence[Follower] = ()
    """The other standbys of this cluster's source, including those that were promoted."""


class Action(Enum):
    KEEP_ROLE = auto()
    STOP_WRITES = auto()
    """Become a standby of no source, which keeps every row readable."""
    DEMOTE = auto()
    HAND_OVER = auto()
    PROMOTE = auto()
    SWITCH_OVER = auto()
    """Let the member lead that has this cluster's end. The source follows only the leader."""

    # These wait.
    AWAIT_LEADER = auto()
    AWAIT_DEMOTION = auto()
    AWAIT_WITNESSES = auto()
    AWAIT_ANSWER = auto()
    AWAIT_SILENCE = auto()
    AWAIT_FOLLOWER = auto()
    AWAIT_HANDOVER = auto()
    AWAIT_WAL = auto()
    AWAIT_STOPPED_SOURCE = auto()
    """Its volumes may have commits that this cluster lacks."""
    AWAIT_SIBLING = auto()
    """Another standby of the same source writes, or may be about to."""
    REFUSE_OTHER_DATA = auto()
    REFUSE_TO_DISCARD = auto()
    """The source may have commits of its own."""


class Decision(NamedTuple):
    """An action, and the record to store with it, also while it waits. ``member`` is the target of a switchover."""

    action: Action
    record: Record | None
    member: str = ""


class Hold(Enum):
    """Why a stopped cluster stays stopped."""

    REPLACED = auto()
    NO_SUCCESSOR = auto()
    UNNOTICED = auto()
    """A promotion that was decided before the start shows only some time later."""


def may_start(own: Own, standbys: Sequence[Follower]) -> tuple[Hold, Follower | None] | None:
    """Return what holds the start back, and the standby that causes it; None if the members may start.

    A promoted standby counts even while it is stopped. It has commits that this cluster lacks, and may start again.
    """
    following = [one for one in standbys if one.is_standby]
    if not own.is_standby:
        for one in standbys:
            is_later = one.record.rival and _prevails(one.record.promoted_at, own)
            if is_later and not one.is_standby and not (own.wants_writes and one.is_reviewed):
                return Hold.REPLACED, one
        if not own.wants_writes and all(one.record.cluster != own.source_uid for one in following):
            return Hold.NO_SUCCESSOR, None
    return next(((Hold.UNNOTICED, one) for one in following if _may_be_promoted(one)), None)


def _prevails(promoted_at: int, own: Own) -> bool:
    """True unless this cluster was promoted after that time. In a tie, both stop, and the user chooses."""
    record = own.record if own.record is not None and own.record.cluster == own.uid else Record(own.uid)
    return promoted_at > 0 and promoted_at >= record.promoted_at


def _may_be_promoted(standby: Follower) -> bool:
    """True if a silence or an unused confirmation could promote the standby at any moment."""
    record = standby.record
    is_counting = record.silent_since is not None if record.asks else standby.wants_writes
    return standby.has_members and (is_counting or _is_confirmed(standby.consent, record))


def _is_confirmed(consent: str, record: Record) -> bool:
    return consent not in ("", record.consent)


def is_undecided(own: Own) -> bool:
    """True if the decision depends on the servers. In any other state, nothing needs to be asked or polled."""
    record = own.record
    if own.is_standby == own.wants_writes:
        return True
    if record is None:
        return False
    if own.is_standby:
        return record.end is None or record.claims or record.asks or record.watches
    return record.end != ZERO or bool(record.rival)


def decide(own: Own, source: Source, now: int) -> Decision:
    """Return the next action. ``source`` must have been asked after the record was read."""
    leader = own.servers.get(own.leader)
    record = _own_record(own, source)
    if own.is_standby:
        return _as_standby(own, record, leader, source, now)
    if later := next((one for one in own.successors if _prevails(one.promoted_at, own)), None):
        stopped = _demoted(record)._replace(holder="", end=None, replaced_by=later.name)
        return Decision(Action.STOP_WRITES, stopped._replace(witnesses=_witnesses(own)))
    if own.record is not None:
        record = _of_primary(own, record, leader, source)
    action = Action.KEEP_ROLE if own.wants_writes else _demotion(record, leader, source)
    if action is Action.DEMOTE and (own.record is None or (leader is not None and not leader.shows_record)):
        # Patroni demotes before it reloads. Without a record, the source would not wait for a handover.
        return Decision(Action.AWAIT_DEMOTION, record._replace(holder=own.uid))
    if action is Action.DEMOTE:
        return Decision(action, _demoted(record)._replace(end=None, witnesses=_witnesses(own), rival=record.rival))
    return Decision(action, record if own.record is not None else None)


def forced_promotion(own: Own, source: Source, now: int) -> Record:
    """Return the record for a user who accepts a primary that lacks commits. Beside a live source, that is a fork."""
    record = _promoted(own, _own_record(own, source), source, ZERO)
    replaces = bool(own.source_address) and isinstance(source, Silent)
    return record._replace(rival=own.source_address, promoted_at=now, replaces=replaces)


def forced_demotion(own: Own, source: Source) -> Record:
    """Return the record for a user who accepts the loss of the commits that the source lacks."""
    record = _own_record(own, source)
    return (record if own.is_standby else _demoted(record))._replace(end=ZERO, witnesses=())


def _own_record(own: Own, source: Source) -> Record:
    """Return this cluster's record of the right to write.

    A record of another manifest was copied or restored. It still protects the commits, but gives no right.
    """
    record = own.record or Record(own.uid)
    if record.cluster != own.uid:
        record = Record(own.uid, record.turn, end=record.end, witnesses=record.witnesses, consent=own.consent)
    theirs = source.record if isinstance(source, SourceServer) else None
    partner = theirs.cluster if theirs is not None else own.source_uid
    is_following = own.is_standby or not own.wants_writes
    return record._replace(partner=partner) if partner and is_following else record


def _of_primary(own: Own, record: Record, leader: Server | None, source: Source) -> Record:
    """Forget what the completed promotion needed."""
    record = record._replace(holder=own.uid, asks=False, watches=False, silent_since=None)
    is_settled = own.is_rival_reviewed
    if leader is not None and leader.accepts_writes:
        record = record._replace(end=ZERO, witnesses=())
        if isinstance(source, SourceServer):
            # A promotion that the source has decided earlier may still arrive.
            theirs = source.record or Record("")
            has_given_up = source.follows and not (source.claims or theirs.asks or theirs.watches)
            is_settled |= has_given_up or source.position.identifier != leader.position.identifier
    return record._replace(rival="", replaces=False) if is_settled else record


def _demotion(record: Record, leader: Server | None, source: Source) -> Action:
    if leader is None or not leader.accepts_writes:
        return Action.AWAIT_LEADER
    if not isinstance(source, SourceServer):
        return Action.AWAIT_ANSWER
    if source.position.identifier != leader.position.identifier:
        return Action.REFUSE_OTHER_DATA
    their_end = binding_end(source.record, source.position.identifier)
    if source.accepts_writes or not leader.position.reaches(their_end or ZERO):
        return Action.REFUSE_TO_DISCARD
    # A rival that still watches has not seen this cluster write, so it may have decided to take an earlier handover.
    if source.claims or their_end is None or (record.rival and source.record is not None and source.record.watches):
        return Action.AWAIT_HANDOVER
    return Action.DEMOTE if source.follows else Action.AWAIT_FOLLOWER


def _witnesses(own: Own) -> tuple[str, ...]:
    return (own.leader, *own.synchronous) if own.leader else ()


def _demoted(record: Record) -> Record:
    return Record(record.cluster, record.turn, record.cluster, partner=record.partner, consent=record.consent)


def _as_standby(own: Own, record: Record, leader: Server | None, source: Source, now: int) -> Decision:
    if record.replaced_by and own.source_address:
        # The successor may have stopped meanwhile, and handed the right back.
        record = record._replace(replaced_by="", watches=True)
    own = own._replace(wants_writes=own.wants_writes and not record.replaced_by)
    record = _with_request(own, record, source, now)
    if leader is None and record.asks and record.end == ZERO and not isinstance(source, SourceServer):
        # Nothing needs to be compared. A standby of an archive may even lack the password of its own superuser.
        return _without_answer(own, record, source, now)
    if leader is None:
        return Decision(Action.AWAIT_LEADER if record.asks or record.end is None else Action.KEEP_ROLE, record)
    if any(server.accepts_writes for server in own.servers.values()):
        return Decision(Action.AWAIT_DEMOTION, record)
    if record.end is None:
        if (last := _end_of_writes(own, record.witnesses)) is None:
            return Decision(Action.AWAIT_WITNESSES, record)
        record = record._replace(end=last, witnesses=())
    end = binding_end(record, leader.position.identifier) or ZERO
    if isinstance(source, SourceServer) and source.position.identifier != leader.position.identifier:
        return Decision(Action.REFUSE_OTHER_DATA if record.asks else Action.KEEP_ROLE, record)
    if isinstance(source, SourceServer) and _must_hand_over(record, source):
        return Decision(Action.HAND_OVER, _handed_over(record, source))
    if not leader.position.reaches(end):
        return _fetch_end(own, record, end)
    if not record.asks:
        return Decision(Action.KEEP_ROLE, record)
    if isinstance(source, SourceServer):
        return _with_answer(own, record, leader.position, source)
    return _without_answer(own, record, source, now)


def _with_request(own: Own, record: Record, source: Source, now: int) -> Record:
    """Record whether the cluster asks, and since when its source is silent. A sign of life refutes the consent."""
    # Until this cluster's writes have ended, the source may still yield to them.
    has_taken_over = isinstance(source, SourceServer) and source.accepts_writes and record.end is not None
    watches = not own.wants_writes and (record.asks or (record.watches and not has_taken_over))
    record = record._replace(asks=own.wants_writes, watches=watches)
    if not own.wants_writes or isinstance(source, SourceServer | Alive):
        return record._replace(silent_since=None, consent=own.consent)
    if isinstance(source, Silent):
        return record._replace(silent_since=now if record.silent_since is None else record.silent_since)
    return record


def _end_of_writes(own: Own, witnesses: tuple[str, ...]) -> End | None:
    """Return the highest position, once it includes every commit. Only a leader is known to have kept its data."""
    ends = {
        name: server.position.end._replace(lsn=server.replayed)
        for name, server in own.servers.items()
        if server.replayed is not None
    }
    primary, synchronous = witnesses[:1], witnesses[1:]
    needed = primary if own.leader in primary else synchronous or primary
    if not ends.keys() >= {own.leader, *needed}:
        return None
    return max(ends.values(), key=lambda end: (end.timeline, end.lsn))


def _fetch_end(own: Own, record: Record, end: End) -> Decision:
    best = next((name for name, server in own.servers.items() if server.position.reaches(end)), "")
    if best:
        return Decision(Action.SWITCH_OVER, record, best)
    return Decision(Action.AWAIT_WAL if record.asks or record.claims else Action.KEEP_ROLE, record)


def _holds(record: Record, theirs: Record | None) -> bool:
    return record.claims or (theirs is not None and theirs.holder == record.cluster and theirs.turn > record.turn)


def _must_hand_over(record: Record, source: SourceServer) -> bool:
    # A rival that asks may already have decided its promotion, so only its own handover can return the right.
    is_asked = source.record is not None and source.record.asks and (not record.asks or bool(record.rival))
    return _holds(record, source.record) and (source.claims or is_asked)


def _handed_over(record: Record, source: SourceServer) -> Record:
    theirs = source.record or Record("")
    turn = max(record.turn, theirs.turn) + 1
    return record._replace(turn=turn, holder=theirs.cluster, watches=not source.accepts_writes, rival="")


def _with_answer(own: Own, record: Record, leader: Position, source: SourceServer) -> Decision:
    # A source without a record is managed by an earlier release, or by no operator. It cannot hand anything over.
    may_write = source.follows if source.record is None else _holds(record, source.record)
    their_end = binding_end(source.record, leader.identifier)
    if source.claims or not may_write or their_end is None:
        return Decision(Action.AWAIT_HANDOVER, record)
    ends = [binding_end(record, leader.identifier) or ZERO]
    ends += [] if own.stops_early else [their_end, source.position.end]
    if not all(map(leader.reaches, ends)):
        return Decision(Action.AWAIT_WAL, record)
    return Decision(Action.PROMOTE, _promoted(own, record, source, max(ends, key=lambda end: (end.timeline, end.lsn))))


def _without_answer(own: Own, record: Record, source: Source, now: int) -> Decision:
    if not isinstance(source, Silent) or record.silent_since is None:
        return Decision(Action.AWAIT_ANSWER, record)
    if isinstance(source, Stopped) and not own.stops_early and (source.end is None or own.received < source.end):
        return Decision(Action.AWAIT_STOPPED_SOURCE, record)
    if competitor(own) is not None:
        return Decision(Action.AWAIT_SIBLING, record)
    # A start waits for the recorded silence, so a stopped source cannot return unnoticed.
    is_recorded = own.record is not None and own.record.silent_since is not None
    is_gone = _is_confirmed(own.consent, record) or (isinstance(source, Stopped) and source.is_held and is_recorded)
    if source.may_archive or not (is_gone or now - record.silent_since >= SILENCE):
        return Decision(Action.AWAIT_SILENCE, record)
    return Decision(Action.PROMOTE, forced_promotion(own, source, now)._replace(end=record.end))


def competitor(own: Own) -> Follower | None:
    """Return the sibling that would be a second writer if this cluster were promoted in the place of their source."""
    promoted = (one for one in own.siblings if not one.is_standby and one.record.replaces and not one.is_reviewed)
    asking = (one for one in own.siblings if one.is_standby and one.has_members)
    return next(promoted, None) or next((one for one in asking if one.wants_writes or _may_be_promoted(one)), None)


def _promoted(own: Own, record: Record, source: Source, end: End) -> Record:
    theirs = source.record if isinstance(source, SourceServer) else None
    turn = max(record.turn + 1, theirs.turn if theirs is not None else 0)
    return Record(own.uid, turn, own.uid, end, partner=record.partner, consent=own.consent)
