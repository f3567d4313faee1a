"""Operations with ``-A`` or ``-l``: one cluster after the other, in the order of their rollout groups."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from pgherd.cli import output
from pgherd.cli.actions.operations import OperationRequest, ask_one
from pgherd.cli.invocation import Invocation, confirm
from pgherd.cli.selection import ClusterSelection, rollout_groups
from pgherd.client.objects import Object, conditions_of
from pgherd.client.refusals import explained
from pgherd.client.results.operations import OperationResult
from pgherd.conditions.names import ConditionType, Reason
from pgherd.errors import PgherdError, TimedOut, Unreachable
from pgherd.facts.key import Key
from pgherd.fields.operation_kinds import KINDS
from pgherd.fields.stops import stop_of

ONLY_FOR_RUNNING = ("Backup", "Reload", "Restart")
"""Actions that a stopped cluster does not need: its data does not change, and it starts with its present settings."""
SKIPPED = "skipped, because the cluster is stopped"


async def ask_each(invocation: Invocation, selection: ClusterSelection, request: OperationRequest) -> None:
    """Ask once, and stop at the first failure. The timeout applies to each cluster.

    A failed backup or dry run harms no cluster, so the others still get theirs. PgherdError is then raised at the end.
    """
    goes_on = request.action == "Backup" or request.dry_run
    async with invocation.light_session() as session:
        clusters = await selection.require(session)
        selected = [key for group in rollout_groups(clusters) for key in group]
        stopped = _stopped(clusters) if request.action in ONLY_FOR_RUNNING and not request.keep else set()
        remaining = [key for key in selected if key not in stopped]
        for key in sorted(stopped):
            output.note(f"{key}: {SKIPPED}", style="yellow")
        if remaining and not request.dry_run:
            kind = KINDS[request.action]
            question = f"{kind.noun or request.action} of {', '.join(map(str, remaining))} on {session.server}?"
            confirm(f"{question} {kind.consequence}".strip(), yes=request.yes)
        failed, confirmed = [], replace(request, yes=True)
        with output.results(request.form, as_array=True) as results:
            for key in selected:
                message = SKIPPED if key in stopped else ""
                results.record(key, OperationResult(*key, request.action, message=message, dry_run=request.dry_run))
            try:
                while remaining:
                    key = remaining.pop(0)
                    output.say(f"== {key}", style="bold")
                    with output.about_cluster(*key):
                        try:
                            await ask_one(invocation, session.in_namespace(key.namespace), key.name, confirmed, results)
                        except PgherdError as error:
                            if not goes_on or isinstance(error, TimedOut | Unreachable):
                                raise
                            output.note(explained(error), style="red")
                            failed.append(str(key))
            finally:
                if remaining:
                    output.note(f"not requested: {', '.join(map(str, remaining))}", style="yellow")
    if failed:
        raise PgherdError(f"{request.action} failed for {', '.join(failed)}")


def _stopped(clusters: Iterable[Object]) -> set[Key]:
    """Return the clusters that the manifest stops, and that the operator has stopped."""
    return {
        Key(one["metadata"]["namespace"], one["metadata"]["name"])
        for one in clusters
        if stop_of("", one["spec"])
        and conditions_of(one).get(ConditionType.READY, {}).get("reason") in (Reason.HIBERNATED, Reason.NO_INSTANCES)
    }
