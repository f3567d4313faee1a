"""Decides whether a new retention takes a setting or new pods.

As for access rules, the pod template keeps its variables, and so its digest. The new values replace them through
Patroni (:data:`pgjobs.member_settings.RETENTION`). A value that only Kubernetes can resolve needs new pods.

Invariant: the setting outlasts every pod whose own variables may have a shorter retention.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from pgherd.desired.context import Context
from pgherd.desired.patroni.current_parameters import template_configuration
from pgherd.desired.pods.postgres_environment import postgres_environment
from pgherd.errors import ManifestError
from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.no_data import never_started
from pgherd.facts.objects.view import fields
from pgherd.facts.observed import Observed
from pgherd.facts.reports.member_settings import has_earlier_image, knows_settings, present_settings
from pgherd.facts.unknown import Unknown
from pgherd.plan.comparison.access_rules import can_keep_template
from pgherd.plan.comparison.template import template_of
from pgjobs.member_settings import OWN_VALUE, RETENTION, RETENTION_VARIABLES

Variable = Mapping[str, Any]


def with_retention_delivery(observed: Observed, ctx: Context) -> Context:
    """Return the context with the way in which the members get its retention."""
    if observed.statefulset is None or not observed.is_created or never_started(observed):
        return ctx
    template = fields(observed.statefulset.spec.template)
    containers = (template.get("spec") or {}).get("containers") or ()
    stored = _variables(entry for one in containers if one.get("name") == "postgres" for entry in one.get("env") or ())
    try:
        desired = _variables(postgres_environment(ctx))
    except ManifestError:
        return ctx
    has_others = bool(ctx.postgresql.spec.env_from)
    known = {name: _literal(one) for name, one in desired.items() if _is_literal(one) and (one or not has_others)}
    kept = {name: _literal(stored[name]) for name in known if _is_literal(stored[name])}
    is_kept = any(value != known[name] for name, value in kept.items())
    is_kept = is_kept and can_keep_template(observed, ctx, _takes_it, is_recorded=_is_recorded(observed))
    present = _present(observed)
    if not (is_kept or present):
        return ctx
    digest = template_of({"spec": {"template": template}})
    is_rolled_out = all(one.template == digest for one in observed.instances)
    settled = {name for name in desired if is_rolled_out and stored[name] == desired[name]}
    others = {name: OWN_VALUE if name in settled else present.get(name, OWN_VALUE) for name in desired}
    return replace(ctx, template_retention=kept if is_kept else None, retention=others | known)


def _variables(environment: Iterable[Variable]) -> dict[str, Variable]:
    """Return the retention's variables. One that is not set is empty."""
    given = {one["name"]: one for one in environment}
    return {name: given.get(name, {}) for name in RETENTION_VARIABLES}


def _literal(variable: Variable) -> str:
    return str(variable.get("value") or "")


def _is_literal(variable: Variable) -> bool:
    return "valueFrom" not in variable and "$" not in _literal(variable)


def _takes_it(instance: Instance) -> bool:
    return knows_settings(instance) and not has_earlier_image(instance)


def _present(observed: Observed) -> Mapping[str, str]:
    """Return the setting; empty if there is none, or if Patroni does not answer."""
    patroni = observed.patroni
    if not isinstance(patroni, PatroniCluster) or isinstance(patroni.dynamic, Unknown):
        return {}
    setting = present_settings(patroni.dynamic).get(RETENTION)
    return setting if isinstance(setting, Mapping) else {}


def _is_recorded(observed: Observed) -> bool:
    """True if the template has kept earlier values before."""
    try:
        return RETENTION in present_settings(json.loads(template_configuration(observed))["bootstrap"]["dcs"])
    except (ValueError, KeyError, TypeError):
        return False
