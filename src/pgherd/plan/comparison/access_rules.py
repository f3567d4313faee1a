"""Decides whether new access rules take a reload or new pods.

For a reload, the pod template keeps its rules, and so its digest. The new ones replace them through Patroni
(:mod:`pgjobs.access_rules`). The template records that below ``bootstrap.dcs``, so the decision outlasts the pods.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

from pgherd.desired.context import Context
from pgherd.desired.patroni.current_parameters import template_configuration
from pgherd.desired.patroni.current_rules import current_rules, own_rules, present_replacement
from pgherd.desired.template_check import postgres_image
from pgherd.facts.instances import Instance
from pgherd.facts.no_data import never_started
from pgherd.facts.observed import Observed
from pgherd.facts.reports.member_settings import reloads_rules
from pgherd.plan.comparison.extensions import in_effect
from pgjobs.access_rules import digest


def with_rule_delivery(observed: Observed, ctx: Context) -> Context:
    """Return the context with the way in which the members get its rules."""
    if not observed.is_created or never_started(observed):
        return ctx
    current = current_rules(observed)
    replaced = set(_replaceable(observed))
    in_template = own_rules(template_configuration(observed))
    if ctx.access_rules != in_template and can_keep_template(
        observed, ctx, reloads_rules, is_recorded=ctx.access_rules == current
    ):
        ctx = replace(ctx, template_rules=in_template)
        replaced.add(digest(in_template))
    return replace(ctx, replaced_rules=sorted(replaced - {digest(ctx.access_rules)}))


def can_keep_template(
    observed: Observed, ctx: Context, takes_setting: Callable[[Instance], bool], *, is_recorded: bool
) -> bool:
    """True if a setting can replace a value of the template. Another image may not know it, and needs new pods anyway.

    While no member reports, the template's record of an earlier decision counts.
    """
    if ctx.failed_change is not None:
        return True  # the last working template returns as it is
    present = in_effect(observed, ctx)
    if present is not None and present.image != postgres_image(ctx) and not ctx.config.enable_lazy_spilo_upgrade:
        return False
    # A member publishes its tags together with its address. One that a forecast has started has neither.
    heard = [one for one in observed.instances if one.is_healthy and one.member is not None and one.member.host]
    return all(map(takes_setting, heard)) if heard else is_recorded


def _replaceable(observed: Observed) -> Iterator[str]:
    """Yield the digests of the pods' own rules. A replacement stays until the last pod that uses it is gone."""
    reloading = {one.name for one in observed.instances if reloads_rules(one)}
    replaced = present_replacement(observed).replaces
    for pod in observed.pods:
        own = digest(own_rules(next(filter(None, (one.configuration for one in pod.spec.containers)), "")))
        if pod.metadata.name in reloading or own in replaced:
            yield own
