"""Stores the refusals of trials, and asks for another pass if a verdict can change without an event."""

from __future__ import annotations

from collections.abc import Iterator

from pgherd.facts.observed import Observed
from pgherd.facts.records.stored_refusals import FailingTrial, StoredRefusal, StoredRefusals, stored_refusals
from pgherd.facts.trials import ObstacleKind
from pgherd.facts.verdicts import Outcome, Verdicts
from pgherd.plan.annotate import annotate_cluster
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import PatchObject, Step, Wait
from pgjobs.keys import REFUSALS

RECHECK = 10.0
MOST_STORED = 100
"""The annotations of an object share 256 KiB."""


class StoreRefusals(PatchObject):
    """Write the annotation with the refusals."""

    @property
    def is_routine(self) -> bool:
        return True


def plan_verdicts(cluster: Cluster) -> Iterator[Step]:
    observed, verdicts = cluster.observed, cluster.context.verdicts
    text = _to_store(observed, verdicts).text
    if observed.resource is not None and observed.resource.metadata.annotations.get(REFUSALS, "") != text:
        yield annotate_cluster(observed, {REFUSALS: text or None}, "the results of trials changed", StoreRefusals)
    for reason in dict.fromkeys(one.waits_for for one in verdicts if one.waits_for):
        yield Wait(reason=reason, seconds=RECHECK)


def _to_store(observed: Observed, verdicts: Verdicts) -> StoredRefusals:
    """Keep the earlier refusals while a trial cannot run. A parameter has no verdict while Patroni is unreachable."""
    stored = stored_refusals(observed.resource)
    refused = dict(stored.refused) if observed.trials.untried else {}
    for one in verdicts:
        if one.outcome is Outcome.REFUSED and one.digest and len(refused) < MOST_STORED:
            refused[one.fault.path] = StoredRefusal(one.digest, one.fault.problem, one.fault.fix, one.delays_rollout)
    return StoredRefusals(refused, _failing_trials(observed, verdicts, stored))


def _failing_trials(observed: Observed, verdicts: Verdicts, stored: StoredRefusals) -> dict[str, FailingTrial]:
    """Keep the time of each value until its trial runs, so that alternating errors cannot prolong its wait."""
    failing = {path: one for path, one in stored.failing.items() if path in observed.trials.untried}
    for one in verdicts:
        if one.obstacle and one.obstacle.kind is ObstacleKind.TRANSIENT:
            since = stored.failing_since(one.fault.path, one.digest, one.obstacle.seen_at)
            failing[one.fault.path] = FailingTrial(one.digest, since)
    return failing
