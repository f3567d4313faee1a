"""The access rules that a running cluster has as of its last manifest."""

from __future__ import annotations

import json

from pgherd.desired.patroni.current_parameters import local_section, template_configuration
from pgherd.desired.pods.environment import unescaped
from pgherd.facts.members import PatroniCluster
from pgherd.facts.observed import Observed
from pgherd.facts.reports.member_settings import present_settings
from pgherd.facts.unknown import Unknown
from pgjobs.access_rules import Replacement


def own_rules(configuration: str) -> list[str]:
    """Return the rules with which a pod with this ``SPILO_CONFIGURATION`` starts."""
    return list(local_section(unescaped(configuration)).get("pg_hba") or ())


def current_rules(observed: Observed) -> list[str]:
    """Return the rules of the pod template, or those that have replaced them."""
    configuration = template_configuration(observed)
    # Without a StatefulSet, the configuration is that of a pod, which may be older than the replacement.
    replacement = present_replacement(observed) if observed.statefulset is None else _recorded(configuration)
    return list(replacement.applied_to(own_rules(configuration)))


def present_replacement(observed: Observed) -> Replacement:
    """Return the replacement in Patroni's configuration. It is empty if that is unknown."""
    patroni = observed.patroni
    if not isinstance(patroni, PatroniCluster) or isinstance(patroni.dynamic, Unknown):
        return Replacement()
    return Replacement.of(present_settings(patroni.dynamic))


def _recorded(configuration: str) -> Replacement:
    try:
        return Replacement.of(present_settings(json.loads(unescaped(configuration))["bootstrap"]["dcs"]))
    except (ValueError, KeyError, TypeError, AttributeError):
        return Replacement()
