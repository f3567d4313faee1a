"""A cell is one fault in one phase of one operation. Its name is ``OPERATION/PHASE/FAULT``."""

from __future__ import annotations

from dataclasses import dataclass

from tests.system.e2e.interruptions.faults import FAULTS, Fault
from tests.system.e2e.interruptions.operations import OPERATIONS, Operation
from tests.system.e2e.interruptions.phases import Phase


@dataclass(frozen=True)
class Cell:
    operation: Operation
    phase: Phase
    fault: Fault

    @property
    def name(self) -> str:
        return f"{self.operation.name}/{self.phase.name}/{self.fault.name}"


_ALL = (Cell(operation, phase, fault) for operation in OPERATIONS for phase in operation.phases for fault in FAULTS)
CELLS = {cell.name: cell for cell in _ALL if cell.fault.applies(cell.operation, cell.phase)}

EMPTIED_PRIMARY = "move/synchronous-replica-stops/lost-volume"
ONLY_RESTORED_COPY = "restore/new-data-has-one-copy/lost-volume"
EMPTIED_LAST_MEMBER = "hibernate/one-member-left/lost-volume"
REVERTED_SWITCH = "cluster-switch/standby-edited/reverted"
SWITCH_WITHOUT_STREAM = "cluster-switch-in-git/before/broken-stream"

GUARANTEED = (EMPTIED_PRIMARY, ONLY_RESTORED_COPY, EMPTIED_LAST_MEMBER, REVERTED_SWITCH, SWITCH_WITHOUT_STREAM)
"""The cells that must pass. The others run only on request."""
