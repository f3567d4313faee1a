"""A cell is one fault in one phase of one operation. Its name is ``OPERATION/PHASE/FAULT``."""

from __future__ import annotations

from dataclasses import dataclass

from tests.system.e2e.interruptions.faults import FAULTS, Fault
from tests.system.e2e.interruptions.operations import OPERATIONS, Operation
from tests.system.e2e.interruptions.phases import COPYING, Phase


@dataclass(frozen=True)
class Cell:
    operation: Operation
    phase: Phase
    fault: Fault

    @property
    def name(self) -> str:
        return f"{self.operation.name}/{self.phase.name}/{self.fault.name}"

    @property
    def required_outcome(self) -> bool | None:
        """True if the operation has to take effect, and False if it must not. A move has no point of no return."""
        return self.fault.outcomes.get(COPYING if self.operation.action == "Move" else self.phase.stage)


_ALL = (Cell(operation, phase, fault) for operation in OPERATIONS for phase in operation.phases for fault in FAULTS)
CELLS = {cell.name: cell for cell in _ALL if cell.fault.applies(cell.operation, cell.phase)}

EMPTIED_PRIMARY = "move/synchronous-replica-stops/lost-volume"
ONLY_RESTORED_COPY = "restore/new-data-has-one-copy/lost-volume"
EMPTIED_LAST_MEMBER = "hibernate/one-member-left/lost-volume"
REVERTED_SWITCH = "cluster-switch/standby-edited/reverted"
SWITCH_WITHOUT_STREAM = "cluster-switch-in-git/before/broken-stream"

IN_CI = (
    "upgrade/journal-link/lost-volume",
    "upgrade/job-at-work/reverted",
    "restore/exchange-the-data/cancelled",
)
"""A lost switch, and a cancellation on each side of the point of no return."""

GUARANTEED = (
    *IN_CI,
    EMPTIED_PRIMARY,
    ONLY_RESTORED_COPY,
    EMPTIED_LAST_MEMBER,
    REVERTED_SWITCH,
    SWITCH_WITHOUT_STREAM,
    "cluster-switch/source-edited/command-killed",
    "cluster-switch/standby-edited/command-killed",
    "restore/job-at-work/demoted",
    "upgrade/job-at-work/lost-volume",
    "upgrade/journal-announce/lost-volume",
    "upgrade/members-follow/lost-volume",
    "logical-upgrade/replicas-get-the-new-version/lost-volume",
    "logical-upgrade/journal-announce/lost-volume",
    "logical-upgrade/journal-finish/lost-volume",
    "restore/job-at-work/lost-volume",
    "restore/journal-exchange/lost-volume",
    "upgrade-rollback/the-former-data-lead/lost-volume",
    "upgrade-rollback/keeper-exchanges/lost-volume",
    "restore-rollback/the-former-data-lead/lost-volume",
    "restore-rollback/members-follow/lost-volume",
    "logical-rollback/journal-link/lost-volume",
    "move/hand-over-to/lost-volume",
    "after-failovers/in-a-replica/lost-volume",
    "logical-upgrade/replicas-get-the-new-version/replica-away",
    "move/move/replica-away",
    "move/hand-over-to/replica-away",
    "upgrade/journal-link/replica-away",
    "upgrade/members-follow/replica-away",
    "upgrade/journal-link/primary-away",
    "upgrade/journal-stop/full-volume",
    "upgrade/journal-link/full-volume",
    "restore/job-at-work/operator-stopped",
    "move/move/operator-stopped",
    "move/hand-over-to/operator-stopped",
    "logical-upgrade/upgrade-the-primary/operator-stopped",
    "upgrade/members-follow/operator-stopped",
    "upgrade/job-at-work/cancelled",
    "logical-upgrade/replicas-get-the-new-version/cancelled",
    "restore/job-at-work/cancelled",
    "move/move/cancelled",
    "move/hand-over-to/cancelled",
    "restore/members-follow/cancelled",
    "logical-upgrade/replicas-get-the-new-version/reverted",
    "upgrade/upgrade-the-primary/reverted",
)
"""The cells that must pass. The others run only on request."""
