"""Lists every reason to hold back a part of an edit, and derives the manifest that the members get.

A check compares the requested values with the running ones and with observations, and yields verdicts. It edits
nothing. It sees the manifest as the checks before it have left it, and a comment explains each such dependency.

Invariant: a pending or refused field keeps its running value, and the rest of the manifest applies.
:mod:`pgherd.plan.effective.policy` decides if a trial cannot run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

from pgherd.desired.context import Context
from pgherd.facts.observed import Observed
from pgherd.facts.verdicts import FieldVerdict, Verdicts
from pgherd.plan.comparison.access_rules import with_rule_delivery
from pgherd.plan.comparison.last_working import with_last_working
from pgherd.plan.comparison.retention import with_retention_delivery
from pgherd.plan.comparison.template_check import with_template_check
from pgherd.plan.effective.access_rules import check_access_rules
from pgherd.plan.effective.extensions import check_removed_extensions
from pgherd.plan.effective.failed_change import check_failed_change
from pgherd.plan.effective.image import check_image
from pgherd.plan.effective.manifest import effective_manifest
from pgherd.plan.effective.parameters import check_parameters
from pgherd.plan.effective.pod_objects import check_pod_objects
from pgherd.plan.effective.pooler_schema import check_pooler_schema
from pgherd.plan.volumes.wal_stages import with_wal_volume


@dataclass(frozen=True)
class Check:
    """One source of verdicts. Its ``inputs`` first add facts to the context, and leave the manifest alone."""

    judge: Callable[[Observed, Context], Iterable[FieldVerdict]]
    inputs: tuple[Callable[[Observed, Context], Context], ...] = ()


CHECKS = (
    # A Secret, ConfigMap or PriorityClass is missing, or the certificate cannot be loaded.
    Check(check_pod_objects),
    # A member did not start with this change. It is recognized by the manifest as written, so no check before this one
    # keeps a value. A template that lacks an object is no correction.
    Check(check_failed_change, inputs=(with_last_working,)),
    # A server would not start with a parameter, or a client could not work with it, or Patroni would drop it.
    Check(check_parameters),
    # The data may still need an entry that was removed from spec.extensions.
    Check(check_removed_extensions),
    # The pooler in the members' pods would refuse every login.
    Check(check_pooler_schema),
    # A new image or extension has not passed its check. That pod gets the parameters, extensions and volumes that the
    # members would get, so those are decided first.
    Check(check_image, inputs=(with_wal_volume, with_template_check)),
    # PostgreSQL cannot load an access rule, or the rules lock the cluster out, or they came with the failed change.
    Check(check_access_rules),
)


def effective_context(observed: Observed, requested: Context) -> Context:
    """Return the context with all verdicts, and with the manifest that follows from them."""
    ctx = requested
    for check in CHECKS:
        for add_input in check.inputs:
            ctx = add_input(observed, ctx)
        if verdicts := tuple(check.judge(observed, ctx)):
            manifest = effective_manifest(ctx.postgresql, verdicts)
            ctx = replace(ctx, postgresql=manifest, verdicts=Verdicts((*ctx.verdicts, *verdicts)))
    return with_retention_delivery(observed, with_rule_delivery(observed, ctx))
