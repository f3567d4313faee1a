"""Decides whether a copy of previous data may be deleted. It is pure, and tested with all states.

====================================  ================  ==============  ================  ============
Cause                                 ``UNKNOWN``,      ``CARRIED``     While a rollback  ``GIVEN_UP``
                                      ``UNIQUE``                        waits
====================================  ================  ==============  ================  ============
The user confirms                     **if meant**      **if meant**    if it came later  **yes**
The user rebuilds on a new volume     a replica's mark  **yes**         no                **yes**
The rollback period is over           no                **if expired**  no                **yes**
The next upgrade needs the space      no                **yes**         no                **yes**
A scale-down removes the member       no                **yes**         no                **yes**
The pod of a deleted claim ends       no                **yes**         no                **yes**
A move deletes the claim              no                no              no                **yes**
====================================  ================  ==============  ================  ============

* **A confirmation means the copies that the user could see**: those that were set aside before the request and, if it
  names system identifiers, have one of them.
* **Diverged data is** ``UNIQUE``, **and only a confirmation that names it means it.** No rollback needs it.
* **A replica that breaks during a switch can be rebuilt.** Its copy is ``UNKNOWN``, but the leader had all its rows.
* **A deletion that has begun goes on.** A rollback that is requested meanwhile could otherwise return to half a copy.
* **A move has no urgency**, so it never ends the possibility of a rollback.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import Enum, auto

from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.records.previous_copies import CopyRecord, Rows
from pgherd.fields.operation_stages import StageName


class Cause(Enum):
    """The rows of the table."""

    CONFIRMATION = auto()
    REBUILD = auto()
    EXPIRY = auto()
    UPGRADE = auto()
    SCALE_DOWN = auto()
    DELETED_CLAIM = auto()
    MOVE = auto()
    """It also stands for any other step that erases a volume."""


@dataclass(frozen=True)
class Deletion:
    """A cause with its details. ``at`` is the time of a confirmation's request, or the present time of an expiry."""

    cause: Cause
    at: datetime | None = None
    identifiers: frozenset[str] = frozenset()


class Obstacle(Enum):
    """The reason why a copy stays."""

    NOT_NAMED = auto()
    NEWER = auto()
    UNIQUE_ROWS = auto()
    ROLLBACK_PERIOD = auto()
    ROLLBACK_WAITS = auto()


def decide(copy: CopyRecord, deletion: Deletion, unfinished: Sequence[PostgresOperation]) -> Obstacle | None:
    """Return why the copy must stay; None if it may be deleted."""
    if copy.rows is Rows.GIVEN_UP:
        return None
    if copy.diverged:
        is_named = deletion.cause is Cause.CONFIRMATION and copy.identifier in deletion.identifiers
        return None if is_named else Obstacle.UNIQUE_ROWS
    obstacle = _unless_meant(copy, deletion) if deletion.cause is Cause.CONFIRMATION else _unless_spare(copy, deletion)
    return obstacle or (Obstacle.ROLLBACK_WAITS if any(rollbacks_ahead(deletion, unfinished)) else None)


def _unless_meant(copy: CopyRecord, deletion: Deletion) -> Obstacle | None:
    if deletion.identifiers and copy.identifier and copy.identifier not in deletion.identifiers:
        return Obstacle.NOT_NAMED
    is_older = copy.since is not None and deletion.at is not None and copy.since <= deletion.at
    return None if is_older else Obstacle.NEWER


def _unless_spare(copy: CopyRecord, deletion: Deletion) -> Obstacle | None:
    if deletion.cause is Cause.REBUILD and copy.rows is Rows.UNKNOWN and copy.of_replica:
        return None
    if copy.rows is not Rows.CARRIED:
        return Obstacle.UNIQUE_ROWS
    has_expired = copy.expires is not None and deletion.at is not None and copy.expires < deletion.at
    is_early = deletion.cause is Cause.MOVE or (deletion.cause is Cause.EXPIRY and not has_expired)
    return Obstacle.ROLLBACK_PERIOD if is_early else None


def rollbacks_ahead(deletion: Deletion, unfinished: Sequence[PostgresOperation]) -> Iterator[PostgresOperation]:
    """Yield the rollbacks that still need the previous data, and go before this deletion."""
    is_in_pod = deletion.cause in (Cause.CONFIRMATION, Cause.EXPIRY, Cause.UPGRADE)
    running = (one for one in unfinished if one.is_running and not one.diverged)
    if is_in_pod and any(one.spec.action in ("Confirm", "Upgrade") for one in running):
        return
    for rollback in (one for one in unfinished if one.spec.action == "Revert"):
        if rollback.stage is not StageName.REJOINING and not _is_overruled(rollback, deletion):
            yield rollback


def _is_overruled(rollback: PostgresOperation, deletion: Deletion) -> bool:
    """True if the user has confirmed before they requested or approved the rollback."""
    created = rollback.metadata.creation_timestamp
    if deletion.cause is not Cause.CONFIRMATION or deletion.at is None or not created or rollback.is_running:
        return False
    return rollback.spec.approved is False or datetime.fromisoformat(created) > deletion.at
