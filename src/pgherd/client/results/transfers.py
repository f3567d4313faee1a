"""The result of ``pgherd import`` and ``pgherd export``."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from pgherd.client.transfers.state import State
from pgjobs import Phase
from pgjobs.transfer import ComparedTable, Stage, TransferResult


@dataclass(frozen=True)
class TransferStatus:
    """An import or export at the end of the command."""

    namespace: str
    cluster: str
    direction: str
    stage: Stage | None = None
    """The stage that the manifest asks for. None if no transfer runs."""
    phase: Phase | None = None
    """None until the primary has reported."""
    message: str = ""
    is_switched: bool = False
    is_complete: bool = False
    reported: TransferResult = field(default_factory=TransferResult)
    obstacles: tuple[str, ...] = ()
    """The findings of a check, each with its fix."""
    compared: tuple[ComparedTable, ...] = ()
    """The tables of ``--compare``."""

    def observed(self, state: State) -> TransferStatus:
        return replace(
            self,
            stage=state.stage if state.operation is not None else None,
            phase=state.phase,
            message=state.report.message if state.report else "",
            is_switched=state.is_switched,
            is_complete=state.is_complete,
            reported=state.reported,
        )
