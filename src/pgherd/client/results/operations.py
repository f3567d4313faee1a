"""The results of commands that request an operation, or change the roles of clusters."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from pgherd.facts.objects.operations import PostgresOperation
from pgjobs.values import parse_time


@dataclass(frozen=True)
class OperationResult:
    """The last known state of an operation. ``arguments`` are those of the ``PostgresOperation``."""

    namespace: str
    cluster: str
    action: str
    arguments: Mapping[str, str] = field(default_factory=dict)
    operation: str | None = None
    """The name of the ``PostgresOperation``. None if it was not created."""
    phase: str | None = None
    """Pending, Running, Succeeded or Failed. None until an operator has seen it."""
    message: str = ""
    started_at: datetime | None = None
    finished_at: datetime | None = None
    dry_run: bool = False
    planned_steps: tuple[str, ...] = ()
    """The steps that a dry run foresees."""

    @classmethod
    def of(cls, namespace: str, operation: PostgresOperation) -> OperationResult:
        spec, status = operation.spec, operation.status
        return cls(
            namespace,
            spec.cluster,
            spec.action,
            spec.arguments,
            operation.metadata.name,
            status.phase or None,
            status.message,
            parse_time(status.start_time),
            parse_time(status.completion_time),
        )


@dataclass(frozen=True)
class RoleChange:
    """A promotion, a demotion, or both. ``demoted`` is a cluster that becomes a standby of ``source``."""

    namespace: str
    promoted: str | None = None
    demoted: str | None = None
    source: str | None = None
    is_done: bool = False
    """False if the command has ended before the servers took their roles."""
