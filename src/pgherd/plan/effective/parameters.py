"""Holds back parameter values with which the servers of an existing cluster would not start, or that they ignore.

Invariant: the rest of the manifest still applies. A held parameter keeps its current value or stays unset, so it
changes neither the pods nor Patroni's configuration. A cluster that already runs with such a value keeps it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace

from pgherd.desired.context import Context
from pgherd.desired.patroni.current_parameters import current_parameters
from pgherd.desired.patroni.needed_parameters import DEFAULT_LIMITS
from pgherd.desired.patroni.server_parameters import CHOICES, value_fault
from pgherd.desired.patroni.unusable_parameters import PARAMETERS, Unusable, unusable_parameters
from pgherd.errors import Fault, ManifestError
from pgherd.facts.observed import Observed
from pgherd.facts.verdicts import FieldVerdict, Outcome, Scope
from pgherd.fields.paths import shown
from pgherd.plan.comparison.managed_keys import recorded
from pgherd.plan.effective.manifest import parameter_place, with_values

KEPT = "the cluster keeps its current value"


def check_parameters(observed: Observed, ctx: Context) -> Iterator[FieldVerdict]:
    written, trials = ctx.postgresql.spec.postgresql.parameters or {}, observed.trials
    for name, reason in trials.parameters.items():
        if name not in written:
            yield FieldVerdict(Outcome.REFUSED, Fault(f"{PARAMETERS}.{name}", reason), scope=Scope.TUNING)
    present = current_parameters(observed)
    if present is None or not (written or trials.needed):
        return
    for name, fault in _faults(observed, ctx).items():
        if present.is_known(name) and written.get(name) != present.values.get(name):
            yield FieldVerdict(
                Outcome.REFUSED,
                fault,
                {parameter_place(name): present.values.get(name)},
                waits_for="waiting until a parameter can be lowered" if name in trials.needed else "",
                # Patroni has always ignored a wrong word, so that must not begin to fail deployments.
                delays_rollout=name.lower() not in CHOICES,
            )


def with_removed_limits(observed: Observed, ctx: Context) -> Context:
    """Return the context with the defaults to which limits return that were removed from the manifest."""
    written = ctx.postgresql.spec.postgresql.parameters or {}
    removed = (recorded(observed.statefulset).parameters & DEFAULT_LIMITS.keys()) - written.keys()
    defaults = {parameter_place(name): DEFAULT_LIMITS[name] for name in sorted(removed)}
    return replace(ctx, postgresql=with_values(ctx.postgresql, defaults)) if defaults else ctx


def _faults(observed: Observed, ctx: Context) -> Mapping[str, Fault]:
    """Return the problems by parameter name, spelled as in the manifest."""
    written = ctx.postgresql.spec.postgresql.parameters or {}
    fix = f"{KEPT}; correct or remove the parameter"
    faults = {
        name: Fault(f"{PARAMETERS}.{name}", f"is refused by PostgreSQL: {reason}", fix, shown(written[name]))
        for name, reason in observed.trials.parameters.items()
        if name in written
    }
    needed = (Unusable(frozenset({name}), fault) for name, fault in observed.trials.needed.items())
    for one in (*needed, *_unusable(ctx)):
        fault = Fault(one.fault.path, one.fault.problem, f"{KEPT}; {one.fault.fix}", one.fault.value)
        faults |= dict.fromkeys(one.names, fault)
    return faults


def _unusable(ctx: Context) -> Iterator[Unusable]:
    """Patroni would drop a malformed value, and so reset the parameter to its default."""
    for name, value in (ctx.postgresql.spec.postgresql.parameters or {}).items():
        if fault := value_fault(f"{PARAMETERS}.{name}", name, value):
            yield Unusable(frozenset({name}), fault)
    with suppress(ManifestError):
        yield from unusable_parameters(ctx)
