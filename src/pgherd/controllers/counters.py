"""Counters of the reconciliation loop. They feed the metrics and never affect a decision.

They start at zero in each process. Per-cluster state is two small tuples, removed with the cluster.
"""

from __future__ import annotations

import time
from bisect import bisect_left
from collections import Counter
from enum import StrEnum
from typing import NamedTuple

from pgherd.act.outcome import Outcome
from pgherd.facts.databases.catalogs import Catalogs
from pgherd.facts.key import Key
from pgherd.facts.members import MemberRole
from pgherd.facts.observed import Observed
from pgherd.plan.plan import Plan
from pgherd.plan.status.data_loss import deleted_claims

BOUNDS = (0.01, 0.05, 0.25, 1.0, 5.0, 30.0)
"""Upper bounds of the buckets of durations, in seconds; one more bucket has none."""


class PassResult(StrEnum):
    """The result of a pass."""

    UNCHANGED = "unchanged"
    """The cluster is in the desired state or is waiting."""
    CHANGED = "changed"
    """Something was done, and all of it succeeded."""
    FAILED = "failed"
    """A step or the observation failed and will be retried."""
    UNEXPECTED = "unexpected"
    """A bug. The log has the traceback."""


class LastPass(NamedTuple):
    """Summary of a cluster's last pass.

    ``pending`` counts planned steps that did not run, and ``blocked`` counts blocked changes. ``succeeded_at`` is the
    Unix time of the last successful pass, or 0.
    """

    pending: int
    blocked: int
    succeeded_at: float


class Found(NamedTuple):
    """Observed values that no cache holds. None means unknown."""

    transaction_id_age: int | None = None
    certificate_ends: float | None = None
    deleted_claims: int = 0


class PassCounters:
    """Counts ``passes`` by result, ``steps`` by kind and outcome, and ``durations`` by bucket.

    ``resynced_at`` is the Unix time of the last resync, or of the start. ``aborted`` holds the clusters whose last
    pass ended with an error before it could update the status.
    """

    def __init__(self) -> None:
        self.passes: Counter[PassResult] = Counter()
        self.steps: Counter[tuple[str, str]] = Counter()
        self.durations = [0] * (len(BOUNDS) + 1)
        self.seconds = 0.0
        self.last_passes: dict[Key, LastPass] = {}
        self.found: dict[Key, Found] = {}
        self.aborted: set[Key] = set()
        self.resynced_at = time.time()

    def passed(self, result: PassResult, seconds: float) -> None:
        """One pass ended."""
        self.passes[result] += 1
        self.durations[bisect_left(BOUNDS, seconds)] += 1
        self.seconds += seconds

    def note(self, plan: Plan, outcome: Outcome) -> PassResult:
        """Record the outcome of a plan and classify the pass."""
        failures = [failure for failed in outcome.failed.values() for failure in failed]
        self.steps.update((type(step).__name__, "done") for step in outcome.done)
        self.steps.update((type(failure.step).__name__, "failed") for failure in failures)
        previous = self.last_passes.get(plan.cluster)
        succeeded_at = previous.succeeded_at if previous is not None else 0.0
        if not failures:
            succeeded_at = time.time()
        pending = len(plan.effects) - len(outcome.done)
        self.last_passes[plan.cluster] = LastPass(pending, len(plan.blocked), succeeded_at)
        if failures:
            return PassResult.FAILED
        return PassResult.CHANGED if outcome.done else PassResult.UNCHANGED

    def observe(self, observed: Observed) -> None:
        """Record observed values. If the catalogs were not read, their last value is kept."""
        catalogs, leader = observed.catalogs, observed.leader
        if isinstance(catalogs, Catalogs):
            age = catalogs.transaction_id_age
        elif leader and leader.member and leader.member.role is MemberRole.STANDBY_LEADER:
            age = None
        else:
            age = self.found.get(observed.key, Found()).transaction_id_age
        self.found[observed.key] = Found(age, observed.named.certificate_ends, len(deleted_claims(observed)))

    def evict(self, key: Key) -> None:
        """The cluster is gone, or another operator's."""
        self.last_passes.pop(key, None)
        self.found.pop(key, None)
        self.aborted.discard(key)
