"""``--wait`` of the commands that change manifests: adds the end of each rollout to the command's results."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from pgherd.cli import output
from pgherd.cli.changes.wait import WaitOptions, follow, require_done
from pgherd.cli.invocation import Invocation
from pgherd.cli.selection import ClusterSelection
from pgherd.client.results.changes import ObjectChange


def record(results: output.Results, change: ObjectChange) -> ObjectChange:
    results.record((change.kind, change.subject), change)
    return change


async def await_changes(
    invocation: Invocation, changes: Sequence[ObjectChange], timeout: float, results: output.Results
) -> None:
    """Wait for changes of clusters. Raises PgherdError for a failure, and TimedOut if they may still succeed."""
    saved = {change.subject: change for change in changes if not change.dry_run}
    if not saved:
        return
    options = WaitOptions(timeout, patches={subject: change.patch for subject, change in saved.items()})
    rollouts = await follow(invocation, ClusterSelection(list(saved)), options)
    for rollout in rollouts:
        record(results, replace(saved[rollout.subject], rollout=rollout))
    require_done(rollouts, options)
