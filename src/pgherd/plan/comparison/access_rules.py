"""Decides which access rules the members get, and whether that takes a reload or new pods.

Invariant: rules apply as a whole or not at all, because each line depends on those before it. What is wrong with the
current rules holds back no change.

For a reload, the pod template keeps its rules, and so its digest. The new ones replace them through Patroni
(:mod:`pgjobs.access_rules`). The template records that below ``bootstrap.dcs``, so the decision outlasts the pods.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from pgherd.api.manifest.server import Patroni
from pgherd.desired.context import Context
from pgherd.desired.patroni.current_parameters import template_configuration
from pgherd.desired.patroni.current_rules import current_rules, own_rules, present_replacement
from pgherd.desired.patroni.unusable_rules import lockouts, malformed
from pgherd.desired.template_check import postgres_image
from pgherd.errors import Fault
from pgherd.facts.member_settings import reloads_rules
from pgherd.facts.no_data import never_started
from pgherd.facts.observed import Observed
from pgherd.plan.comparison.extensions import in_effect
from pgjobs.access_rules import FIELD, digest

KEPT = "the cluster keeps its current rules"


def with_access_rules(observed: Observed, ctx: Context) -> Context:
    """Return the context with the rules that members may get, and with the way in which they get them."""
    if not observed.is_created or never_started(observed):
        return ctx
    current = current_rules(observed)
    if ctx.access_rules != current and (faults := tuple(_faults(observed, ctx, current))):
        ctx = _held(ctx, current, faults)
    replaced = set(_replaceable(observed))
    in_template = own_rules(template_configuration(observed))
    if ctx.access_rules != in_template and _reloads(observed, ctx, is_recorded=ctx.access_rules == current):
        ctx = replace(ctx, template_rules=in_template)
        replaced.add(digest(in_template))
    return replace(ctx, replaced_rules=sorted(replaced - {digest(ctx.access_rules)}))


def _faults(observed: Observed, ctx: Context, current: Sequence[str]) -> Iterator[Fault]:
    if ctx.failed_change is not None:
        yield Fault(FIELD, "came with a change with which a member did not start", "correct that change")
        return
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


def _held(ctx: Context, current: Sequence[str], faults: Sequence[Fault]) -> Context:
    spec = ctx.postgresql.spec
    patroni = (spec.patroni or Patroni()).model_copy(update={"pg_hba": list(current) or None})
    postgresql = ctx.postgresql.model_copy(update={"spec": spec.model_copy(update={"patroni": patroni})})
    held = (replace(fault, fix=f"{KEPT}; {fault.fix}") for fault in faults)
    return replace(ctx, postgresql=postgresql, held_parameters=(*ctx.held_parameters, *held))


def _reloads(observed: Observed, ctx: Context, *, is_recorded: bool) -> bool:
    """True if the template can keep its rules. Another image may not know replacements, and needs new pods anyway."""
    if ctx.failed_change is not None:
        return True  # the last working template returns as it is
    present = in_effect(observed, ctx)
    if present is not None and present.image != postgres_image(ctx) and not ctx.config.enable_lazy_spilo_upgrade:
        return False
    # A member publishes its tags together with its address. One that a forecast has started has neither.
    heard = [one for one in observed.instances if one.is_healthy and one.member is not None and one.member.host]
    return all(map(reloads_rules, heard)) if heard else is_recorded


def _replaceable(observed: Observed) -> Iterator[str]:
    """Yield the digests of the pods' own rules. A replacement stays until the last pod that uses it is gone."""
    reloading = {one.name for one in observed.instances if reloads_rules(one)}
    replaced = present_replacement(observed).replaces
    for pod in observed.pods:
        own = digest(own_rules(next(filter(None, (one.configuration for one in pod.spec.containers)), "")))
        if pod.metadata.name in reloading or own in replaced:
            yield own
