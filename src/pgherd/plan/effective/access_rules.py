"""Holds back access rules that PostgreSQL cannot load, or that lock the cluster out.

Invariant: rules apply as a whole or not at all, because each line depends on those before it. What is wrong with the
current rules holds back no change.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from pgherd.api.manifest.server import Patroni
from pgherd.desired.context import Context
from pgherd.desired.patroni.current_rules import current_rules
from pgherd.desired.patroni.unusable_rules import lockouts, malformed
from pgherd.errors import Fault
from pgherd.facts.no_data import never_started
from pgherd.facts.objects import fingerprint
from pgherd.facts.observed import Observed
from pgherd.facts.verdicts import FieldVerdict, Outcome, RunningValues
from pgherd.plan.effective.policy import without_trial
from pgjobs.access_rules import FIELD

KEPT = "the cluster keeps its current rules"


def check_access_rules(observed: Observed, ctx: Context) -> Iterator[FieldVerdict]:
    if not observed.is_created or never_started(observed):
        return
    current = current_rules(observed)
    if ctx.access_rules == current:
        return
    section = ctx.postgresql.spec.patroni or Patroni()
    running: RunningValues = {("patroni",): section, ("patroni", "pg_hba"): current or None}
    if ctx.failed_change is not None:
        fault = Fault(FIELD, "came with a change with which a member did not start", f"{KEPT}; correct that change")
        yield FieldVerdict(Outcome.REFUSED, fault, running)
        return
    digest = fingerprint.intent({FIELD: ctx.access_rules})
    faults = [replace(fault, fix=f"{KEPT}; {fault.fix}") for fault in _faults(observed, ctx, current)]
    if faults:
        is_tried = bool(observed.trials.rules or observed.trials.clients)
        yield from (
            FieldVerdict(Outcome.REFUSED, fault, running, digest=digest if is_tried else "") for fault in faults
        )
    elif obstacle := observed.trials.untried.get(FIELD):
        yield from without_trial(observed, obstacle, FIELD, digest, running)


def _faults(observed: Observed, ctx: Context, current: Sequence[str]) -> Iterator[Fault]:
    lines, results, known = ctx.access_rules, observed.trials, set(current)
    faults = dict(malformed(lines))
    for position, line in enumerate(lines):
        if reason := results.rules.get(line):
            fix = faults[position].fix if position in faults else "correct or remove the line"
            faults[position] = Fault(f"{FIELD}[{position}]", f"is refused by PostgreSQL: {reason}", fix)
    if new := [fault for position, fault in sorted(faults.items()) if lines[position] not in known]:
        yield from new
        return
    before = lockouts(ctx, current, results.clients)
    yield from (fault for client, fault in lockouts(ctx, lines, results.clients).items() if client not in before)
