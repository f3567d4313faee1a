"""Decides which side accepts writes, and what the worker does next. It is pure, and tested with all states.

A database accepts writes unless its *fence* is closed. The target's fence closes before the first row is copied.

================================================  ==========  ==========
Time                                              Source      Target
================================================  ==========  ==========
Copy, comparison and rehearsal                    **writes**  closed
The switch copies the last rows                   closed      closed
The switch has failed before its decision         **writes**  closed
After a cancellation before the switch            **writes**  dropped
``SWITCHED`` is committed and settled             closed      **writes**
After a confirmation                              closed      **writes**
The return copies the last rows                   closed      closed
The return has failed before its decision         closed      **writes**
``RETURNED`` is committed and settled, and later  **writes**  closed
================================================  ==========  ==========

* **A decision is one commit at the side that takes over**, when both sides are closed and have the same rows. It
  applies to all databases. *Settling* then opens that side, and copies the decision to the other.
* **Only that side's record counts.** If a failover has lost it, rows may be lost too, so the other side opens again.
* **A side that cannot be read may have decided.** So a closed side stays closed, unless it has a decision of its own
  to settle. The exception is a worker that has just closed it, and fails before it tries to decide.
* **A cancellation never undoes a decision**, because the target may have newer rows. The worker then confirms,
  and reports that the writes have moved. If the operation's status had not shown the switch yet, the operation ends as
  "not cancelled", and ``--cancel`` fails.

``Stage.END`` means that the manifest's section was removed. That cancels before the switch, and confirms after it.
"""

from __future__ import annotations

from enum import Enum, StrEnum, auto
from typing import NamedTuple

from pgjobs.transfer import Stage, TransferRequest

ENDINGS = (Stage.CONFIRM, Stage.END)


class Decision(StrEnum):
    """The latest move of the writes. The values are stored in the databases."""

    NONE = ""
    SWITCHED = "switched"
    RETURNED = "returned"


class DatabaseState(NamedTuple):
    """The stored facts of one database. ``has_state`` is False before its copy begins, and after its cleanup."""

    has_state: bool = False
    decision: Decision = Decision.NONE
    settled: Decision = Decision.NONE
    is_closed: bool = False


class Unknown(Enum):
    """The reason why the state of a side is not known."""

    UNREAD = auto()
    """Reading has failed, or was skipped."""
    UNREACHABLE = auto()
    """The other server accepts no connection. This is tested only for the stages in :data:`ENDINGS`."""


Databases = tuple[DatabaseState, ...]
"""The databases of one side. Both sides have the same order."""
Side = Databases | Unknown


class Attempt(Enum):
    """The worker's attempt to move the writes. It has only one, because each disconnects the clients."""

    UNPREPARED = auto()
    READY = auto()
    """This round has found every copy equal, and every difference accepted."""
    SPENT = auto()


class Action(Enum):
    WAIT = auto()
    """Change nothing, and report why a side is unknown."""
    FOLLOW = auto()
    """Copy, compare and rehearse."""
    SWITCH = auto()
    """Close the source, copy the last rows, and commit ``SWITCHED`` at the target."""
    REOPEN_SOURCE = auto()
    """Undo a switch that has no decision."""
    SETTLE_SWITCH = auto()
    """Open the target, and let the source follow it."""
    WATCH_WAY_BACK = auto()
    RETURN = auto()
    """Close the target, copy the last rows, and commit ``RETURNED`` at the source."""
    REOPEN_TARGET = auto()
    """Undo a return that has no decision."""
    REFUSE_RETURN = auto()
    SETTLE_RETURN = auto()
    """Open the source."""

    # These end the transfer. They clean up both servers, and differ in their report.
    CANCEL = auto()
    CONFIRM = auto()
    END_RETURN = auto()
    CLEAN_UP = auto()
    """No copy is left whose state could tell the outcome."""

    # These end it without the other server.
    CANCEL_UNSTARTED = auto()
    CANCEL_ALONE = auto()
    CONFIRM_ALONE = auto()
    ABANDON = auto()
    """Leave each closed database closed."""
    OPEN_AND_ABANDON = auto()
    """Open the databases that have not settled this cluster's own decision."""


class Disposal(Enum):
    """The fate of a database in the cleanup."""

    OPEN = auto()
    KEEP_CLOSED = auto()
    DROP = auto()


def decide(request: TransferRequest, source: Side, target: Side, attempt: Attempt) -> Action:
    """Return the next action for the requested stage."""
    local, remote = (source, target) if request.is_export else (target, source)
    if remote is Unknown.UNREACHABLE and not isinstance(local, Unknown) and (ending := _ending_alone(request, local)):
        return ending
    if must_open(target):
        return Action.SETTLE_SWITCH
    if isinstance(source, Unknown) or isinstance(target, Unknown):
        return Action.WAIT
    match valid_decision(source, target):
        case Decision.NONE:
            return _before_switch(request.stage, source, target, attempt)
        case Decision.SWITCHED:
            return _after_switch(request.stage, source, target, attempt)
        case Decision.RETURNED:
            return Action.END_RETURN if _is_settled(source + target, Decision.RETURNED) else Action.SETTLE_RETURN


def valid_decision(source: Databases, target: Databases) -> Decision:
    """Return the decision that counts. With ``SWITCHED`` the writes belong to the target, otherwise to the source."""
    for original, copy in zip(source, target, strict=True):
        # The cleanup begins at the source, so the target's record is the last that remains.
        witness = original if original.has_state else copy
        if witness.decision is Decision.RETURNED:
            return Decision.RETURNED
    return Decision.SWITCHED if latest_decision(target) else Decision.NONE


def must_open(target: Side) -> bool:
    """True if the target has an unsettled switch. No return can have begun, so the source need not be read."""
    if isinstance(target, Unknown):
        return False
    return latest_decision(target) is Decision.SWITCHED and not _is_settled(target, Decision.SWITCHED)


def _before_switch(stage: Stage, source: Databases, target: Databases, attempt: Attempt) -> Action:
    if stage in (Stage.CONFIRM, Stage.BACK) and not any(one.has_state for one in target):
        return Action.CLEAN_UP  # the target may be open, after a cleanup without the source
    if any(one.is_closed or one.decision for one in source):
        return Action.REOPEN_SOURCE
    if stage == Stage.END:
        return Action.CANCEL
    if stage == Stage.SWITCH and attempt is Attempt.READY:
        return Action.SWITCH
    return Action.FOLLOW


def _after_switch(stage: Stage, source: Databases, target: Databases, attempt: Attempt) -> Action:
    if not _is_settled(source + target, Decision.SWITCHED):
        return Action.SETTLE_SWITCH
    if any(one.is_closed for one in target):
        return Action.REOPEN_TARGET
    if stage in ENDINGS:
        return Action.CONFIRM
    if stage == Stage.BACK:
        return Action.REFUSE_RETURN if attempt is Attempt.SPENT else Action.RETURN
    return Action.WATCH_WAY_BACK


def _ending_alone(request: TransferRequest, local: Databases) -> Action | None:
    """Return an ending if the unreachable server has no slot or copy that matters, or if the user abandons it."""
    if request.stage not in ENDINGS:
        return None
    is_removed = request.stage == Stage.END
    begun = tuple(one for one in local if one.has_state)
    if not begun:
        return Action.CANCEL_UNSTARTED if is_removed else None
    is_switched = latest_decision(begun) is Decision.SWITCHED and _is_settled(begun, Decision.SWITCHED)
    # After a switch, this cluster is closed as a source, and open as a target.
    if is_switched and all(one.is_closed == request.is_export for one in begun):
        return Action.CONFIRM_ALONE
    if is_removed and request.is_export and not any(one.settled or one.is_closed for one in begun):
        return Action.CANCEL_ALONE
    if is_removed and request.abandons:
        return _abandonment(begun, is_source=request.is_export)
    return None


def _abandonment(local: Databases, *, is_source: bool) -> Action:
    latest = latest_decision(local)
    own_decision = Decision.RETURNED if is_source else Decision.SWITCHED
    if latest is own_decision:
        return Action.OPEN_AND_ABANDON
    target_may_have_decided = is_source and all(one.is_closed for one in local)
    if latest or target_may_have_decided:
        return Action.ABANDON
    return Action.CANCEL_ALONE


def disposal(database: DatabaseState, *, is_target: bool) -> Disposal:
    """Return what the cleanup does with a database. The retired side stays closed, so that forgotten clients fail."""
    if not database.decision:
        return Disposal.DROP if is_target else Disposal.OPEN
    return Disposal.KEEP_CLOSED if database.is_closed else Disposal.OPEN


def has_moved(source: Side, target: Side) -> bool | None:
    """True if the applications belong at the target, False if at the source, and None if that is unknown."""
    if isinstance(target, Unknown):
        return None
    if must_open(target):
        return True
    if isinstance(source, Unknown):
        is_serving = latest_decision(target) is Decision.SWITCHED and not any(one.is_closed for one in target)
        return True if is_serving else None
    decision = valid_decision(source, target)
    if not decision and not any(one.has_state for one in target):
        return None
    return decision is Decision.SWITCHED


def latest_decision(side: Databases) -> Decision:
    """Return the latest decision that any database of one side has recorded."""
    recorded = {one.decision for one in side}
    return next((one for one in (Decision.RETURNED, Decision.SWITCHED) if one in recorded), Decision.NONE)


def _is_settled(databases: Databases, decision: Decision) -> bool:
    return all(one.settled is decision for one in databases if one.has_state)
