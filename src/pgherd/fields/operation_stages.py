"""The stages of each operation: what ends a wait, what cancelling does, and which operations go first.

:data:`STAGES` is the only place for these rules. The planner applies it (:mod:`pgherd.plan.operations.stages`), and the
manual's table is generated from it. An operation records its stage in its status, so the stage survives each volume.

A limit applies to the time without progress, never to the duration, because a large database takes hours.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import timedelta
from enum import StrEnum

from pgherd.fields.operation_kinds import KINDS


class StageName(StrEnum):
    """The values of ``status.stage``."""

    PREPARING = "Preparing"
    SWITCHING = "Switching"
    REJOINING = "Rejoining"
    COPYING = "Copying"
    WORKING = "Working"


@dataclass(frozen=True, kw_only=True)
class Stage:
    """The rules of one stage. The three texts are the manual's."""

    name: StageName
    progress: str
    without_progress: str
    cancelling: str
    limit: timedelta | None = timedelta(minutes=10)
    """The longest time without progress. None if the operation watches its own worker."""
    watches_members: bool = False
    """A member that copies data or replays WAL counts as progress."""
    is_irreversible: bool = False
    """The point of no return has passed. The operation ignores a cancellation, and retries a refused step."""
    first: tuple[str, ...] = ("Failover",)
    """The actions that start without waiting for this stage."""
    ended_by: tuple[str, ...] = ()
    """The actions that end this stage at once, if the member for which it waits is lost."""


CURES = ("Failover", "Resume", "Rebuild", "Backup")
"""The actions that repair a cluster and keep its data."""
RESCUES = ("Restore", "Revert")
"""While no primary accepts writes, these go before each operation that does not replace the data or the primary."""
_NEED_ALL_MEMBERS = ("Upgrade", "Restore", "Confirm", "Move", "Import", "Export")
_MEMBERS_ADVANCE = "A member copies data or replays WAL."
_TOO_LATE = "It is too late. The operation completes, and its result says so."

PREPARING = Stage(
    name=StageName.PREPARING,
    progress="Each job in the pods reports. A wait for the maintenance window counts too.",
    without_progress="It is cancelled. That happens at once if the primary changes or loses its volume.",
    cancelling="The jobs stop and delete their copies. The cluster keeps its data and its version.",
    first=CURES,
)
SWITCHING_DATA = Stage(
    name=StageName.SWITCHING,
    progress="The member that switches reports, or replays WAL.",
    without_progress=(
        "Patroni resumes. That happens at once if the member's volume is lost. If Patroni's store names the new "
        "data by then, `Rejoining` follows. Otherwise the operation fails, and a replica leads with the old data."
    ),
    cancelling=_TOO_LATE,
    is_irreversible=True,
    first=(),
    ended_by=("Failover", "Resume", "Revert"),
)
REJOINING = Stage(
    name=StageName.REJOINING,
    progress="A member copies data or replays WAL, or the primary updates its statistics.",
    without_progress=(
        "It succeeds if the new data has a primary, and names the missing replicas. Otherwise it fails. That happens "
        "at once if this data was lost without a backup."
    ),
    cancelling=_TOO_LATE,
    watches_members=True,
    is_irreversible=True,
    first=tuple(action for action in KINDS if action not in _NEED_ALL_MEMBERS),
    ended_by=("Confirm",),
)
SWITCHING_LEADER = Stage(
    name=StageName.SWITCHING,
    progress="The new primary replays WAL.",
    without_progress="It fails, and names the leader.",
    cancelling="The request is not repeated. Patroni completes a change that it has begun.",
    # Patroni responds within 90 seconds (pgherd.patroni.client), so the result is final after this time.
    limit=timedelta(minutes=2),
)
MOVING = Stage(
    name=StageName.COPYING,
    progress=_MEMBERS_ADVANCE,
    without_progress="It fails, and names the member. `pgherd move` continues with the remaining members.",
    cancelling="No further volume is deleted. A member that has a new volume keeps it, and completes its copy.",
    watches_members=True,
    first=CURES,
)
REBUILDING = Stage(
    name=StageName.COPYING,
    progress=_MEMBERS_ADVANCE,
    without_progress="It fails with the member's error. The member keeps trying.",
    cancelling="The request is not repeated. A member that has discarded its data completes its copy.",
    watches_members=True,
    first=("Failover", "Resume", "Backup"),
)
RESTARTING = Stage(
    name=StageName.WORKING,
    progress="The next member restarts, or a member copies data or replays WAL.",
    without_progress="It fails, and names the member.",
    cancelling="No further member restarts.",
    watches_members=True,
    first=CURES,
)
BACKING_UP = Stage(
    name=StageName.WORKING,
    progress="The member reports more of the backup.",
    without_progress="It fails. That happens at once if the member stops.",
    cancelling="The member completes the backup, which affects no client.",
    first=("Failover", "Resume", "Rebuild"),
)
CHANGING_ROLE = Stage(
    name=StageName.SWITCHING,
    progress=_MEMBERS_ADVANCE,
    without_progress="It fails. Patroni keeps trying to take the new role.",
    cancelling="Patroni completes a change that it has begun.",
    watches_members=True,
    first=("Failover", "Resume", "Rebuild"),
)
REQUESTING = Stage(
    name=StageName.WORKING,
    progress="None is expected: it takes seconds.",
    without_progress="It fails, and says what it has waited for.",
    cancelling="The request is not repeated. What has changed stays.",
)
MIGRATING = Stage(
    name=StageName.WORKING,
    progress="The migration's guard reports.",
    without_progress="After 45 seconds, the migration is stopped and its invalid indexes are dropped.",
    cancelling="The command stops the migration. Committed statements stay.",
    limit=None,
    first=CURES,
)
TRANSFERRING = Stage(
    name=StageName.WORKING,
    progress="The worker reports.",
    without_progress="After 45 seconds, the worker is started again.",
    cancelling="The operator creates it again. To cancel, remove `spec.import` or `spec.export`.",
    limit=None,
    first=tuple(action for action, kind in KINDS.items() if not kind.breaks_transfers),
)

STAGES: Mapping[str, tuple[Stage, ...]] = {
    **dict.fromkeys(("Upgrade", "Restore"), (PREPARING, SWITCHING_DATA, REJOINING)),
    "Revert": (SWITCHING_DATA, REJOINING),
    "Move": (MOVING, SWITCHING_LEADER),
    "Switchover": (SWITCHING_LEADER,),
    "Failover": (replace(SWITCHING_LEADER, first=()),),
    "Rebuild": (REBUILDING,),
    "Restart": (RESTARTING,),
    "Backup": (BACKING_UP,),
    **dict.fromkeys(("Promote", "Demote"), (CHANGING_ROLE,)),
    **dict.fromkeys(("Reload", "Pause", "Resume", "Rotate", "Confirm"), (REQUESTING,)),
    "Migrate": (MIGRATING,),
    **dict.fromkeys(("Import", "Export"), (TRANSFERRING,)),
}
"""The stages of each action, in order."""


def stage_of(action: str, name: str = "") -> Stage:
    """Return the action's stage of that name, or else its first."""
    stages = STAGES.get(action, (REQUESTING,))
    return next((stage for stage in stages if stage.name == name), stages[0])
