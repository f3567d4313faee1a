"""Copies the request and the result of each operation into the history, which outlives the operation."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from pgherd.facts.objects.operations import PostgresOperation
from pgherd.history.ledger import Cause, Ledger, Origin, Request
from pgherd.plan.operations.steps import EndMigration, ForOperation

LONGEST = 300
"""Arguments and results are truncated to this many characters."""


def cause_of(step: ForOperation, operations: Iterable[PostgresOperation]) -> Cause:
    """Return the request for which a step is taken."""
    operation = next((one for one in operations if one.metadata.name == step.operation), None)
    if operation is None:
        return Cause(Origin.OPERATION, note=step.operation)
    given = operation.spec.arguments
    arguments = {name: given[name][:LONGEST] for name in operation.kind.arguments if given.get(name)}
    author = arguments.pop("author", "")
    waited = step.step.waited if isinstance(step.step, EndMigration) else None
    request = Request(operation.spec.action, arguments, waited=waited)
    return Cause(Origin.OPERATION, by=author, note=step.operation, request=request)


def note_results(ledger: Ledger, operations: Iterable[PostgresOperation]) -> Ledger:
    """Add the result to each request whose operation has finished since."""
    finished = {one.metadata.name: one.status for one in operations if one.is_finished}
    if not finished:
        return ledger

    def completed(cause: Cause) -> Cause:
        status = finished.get(cause.note)
        if status is None or cause.request is None or cause.request.succeeded is not None:
            return cause
        request = replace(cause.request, succeeded=status.phase == "Succeeded", result=status.message[:LONGEST])
        return replace(cause, request=request)

    entries = tuple(replace(entry, causes=tuple(map(completed, entry.causes))) for entry in ledger.entries)
    return replace(ledger, entries=entries)
