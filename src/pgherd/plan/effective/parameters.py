"""Holds back parameter values with which a server would not start or a client could not work, or that are ignored.

Invariant: the rest of the manifest still applies. A held parameter keeps its current value or stays unset, so it
changes neither the pods nor Patroni's configuration. A cluster that already runs with such a value keeps it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace

from pgherd.desired.advice.parameters import is_controlled_by_patroni
from pgherd.desired.context import Context
from pgherd.desired.patroni.current_parameters import current_parameters
from pgherd.desired.patroni.needed_parameters import DEFAULT_LIMITS
from pgherd.desired.patroni.server_parameters import CHOICES, value_fault
from pgherd.desired.patroni.tuned_parameters import tuned_for_trial
from pgherd.desired.patroni.unusable_parameters import PARAMETERS, Unusable, unusable_parameters
from pgherd.errors import Fault, ManifestError
from pgherd.facts.objects import fingerprint
from pgherd.facts.observed import Observed
from pgherd.facts.verdicts import FieldVerdict, Outcome, RunningValues, Scope
from pgherd.fields.paths import shown
from pgherd.plan.comparison.managed_keys import recorded
from pgherd.plan.effective.manifest import parameter_place, with_values
from pgherd.plan.effective.policy import without_trial

KEPT = "the cluster keeps its current value"
_CORRECT = f"{KEPT}; correct or remove the parameter"
_NARROW = f"{KEPT}; correct it, or set it only for a role or a database"


def check_parameters(observed: Observed, ctx: Context) -> Iterator[FieldVerdict]:
    present = current_parameters(observed)
    if present is None:
        return
    written = ctx.postgresql.spec.postgresql.parameters or {}
    faults = _faults(observed, ctx) if written or observed.trials.needed else {}
    for name in {**written, **faults}:
        if present.is_known(name) and written.get(name) != present.values.get(name):
            running = {parameter_place(name): present.values.get(name)}
            yield from _judge(observed, name, written.get(name, ""), running, faults.get(name))
    for name, value in tuned_for_trial(observed, ctx).items():
        yield from (replace(verdict, scope=Scope.TUNING) for verdict in _judge(observed, name, value, {}, None))


def _judge(
    observed: Observed, name: str, value: str, running: RunningValues, fault: Fault | None
) -> Iterator[FieldVerdict]:
    """Judge one new value. A ``fault`` that is known without a trial comes first, because it has the better fix."""
    trials, path = observed.trials, f"{PARAMETERS}.{name}"
    digest = fingerprint.intent({path: value})
    if fault is not None:
        waits_for = "waiting until a parameter can be lowered" if name in trials.needed else ""
        yield FieldVerdict(Outcome.REFUSED, fault, running, waits_for=waits_for)
    elif reason := trials.parameters.get(name):
        fault = Fault(path, f"is refused by PostgreSQL: {reason}", _CORRECT, shown(value))
        # Patroni has always ignored a wrong word, so that must not begin to fail deployments.
        yield FieldVerdict(Outcome.REFUSED, fault, running, digest=digest, delays_rollout=name.lower() not in CHOICES)
    elif problem := trials.sessions.get(name):
        yield FieldVerdict(Outcome.REFUSED, Fault(path, problem, _NARROW, shown(value)), running, digest=digest)
    elif obstacle := trials.untried.get(path):
        yield from without_trial(observed, obstacle, path, digest, running)
    elif (warning := trials.warnings.get(name)) and not is_controlled_by_patroni(name):
        yield FieldVerdict(Outcome.PASSED, Fault(path, warning, value=shown(value)))


def with_removed_limits(observed: Observed, ctx: Context) -> Context:
    """Return the context with the defaults to which limits return that were removed from the manifest."""
    written = ctx.postgresql.spec.postgresql.parameters or {}
    removed = (recorded(observed.statefulset).parameters & DEFAULT_LIMITS.keys()) - written.keys()
    defaults = {parameter_place(name): DEFAULT_LIMITS[name] for name in sorted(removed)}
    return replace(ctx, postgresql=with_values(ctx.postgresql, defaults)) if defaults else ctx


def _faults(observed: Observed, ctx: Context) -> Mapping[str, Fault]:
    """Return the problems that each pass finds again, by parameter name as the manifest spells it."""
    faults: dict[str, Fault] = {}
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
