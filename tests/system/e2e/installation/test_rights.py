"""The chart grants only permissions that the operator and database pods use. This runs after all other tests.

Each platform checks the opposite direction at its end (:meth:`operator_account.Account.check`).
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path

import pytest

from tests.support.permissions.operator_account import DONE_WITHOUT, OPERATOR, PODS, recorded

pytestmark = [pytest.mark.needs("rights")]

REMOVAL = "patronictl remove, by a person in a pod"
OTHER_PATRONI = "Patroni's documentation asks for it: a cluster that was taken over may run another version"
RARE: Mapping[str, Mapping[str, str]] = {
    OPERATOR: {
        "create customresourcedefinitions.apiextensions.k8s.io": "where neither Helm nor kubectl made them",
        "approve signers.certificates.k8s.io pgherd.io/login": "looked for by the API server itself, at each approval",
        "update postgresqls.acid.zalan.do/finalizers": "checked by OwnerReferencesPermissionEnforcement, not requested",
        "create pods/exec": "asked for by Kubernetes 1.35 and later, where a WebSocket is no mere get",
        "patch serviceaccounts postgres-pod": "a change of irsa_role_arn",
        "list ciliumnetworkpolicies.cilium.io": "a Spilo cluster with this network plugin",
        "list ciliumclusterwidenetworkpolicies.cilium.io": "a Spilo cluster with this network plugin",
        "list networkpolicies.crd.projectcalico.org": "a Spilo cluster with this network plugin",
        "list globalnetworkpolicies.crd.projectcalico.org": "a Spilo cluster with this network plugin",
        "get namespaces": "after a scrape while a cluster has no pods",
        "get priorityclasses.scheduling.k8s.io": "where a manifest or the configuration names a priority class",
    },
    PODS: {
        "delete configmaps": REMOVAL,
        "delete endpoints": REMOVAL,
        "deletecollection configmaps": REMOVAL,
        "deletecollection endpoints": REMOVAL,
        "update configmaps": OTHER_PATRONI,
        "update endpoints": OTHER_PATRONI,
        "update pods": OTHER_PATRONI,
    },
}
"""Permissions for paths that no test takes, with the reason. Remove an entry once a test uses it."""

CHILDREN = (
    "cronjobs.batch", "deployments.apps", "endpoints", "networkpolicies.networking.k8s.io",
    "poddisruptionbudgets.policy", "services", "statefulsets.apps",
)  # fmt: skip
BY_CHANCE: Mapping[str, Mapping[str, str]] = {
    OPERATOR: {
        "list validatingadmissionpolicybindings.admissionregistration.k8s.io": "for a protected cluster",
        "get events": "an operator says again what a previous one had said, and the event is still there",
        **{f"get {children}": "a creation meets an object that the cache lacks: whose is it?" for children in CHILDREN},
    },
    PODS: {
        "get configmaps": "Patroni looks again after an update that met another one's",
        "get endpoints": "the same",
    },
}
"""Permissions that only some runs use."""


@pytest.mark.parametrize("whose", [OPERATOR, PODS])
def test_every_right_is_used(whose: str) -> None:
    granted, used = recorded(Path(os.environ["PGHERD_RECORDED_RIGHTS"]), whose)
    idle = set(used.idle(granted))
    expected, chance = RARE[whose].keys(), BY_CHANCE[whose].keys()
    assert not (unused := sorted(idle - expected - chance)), f"granted by the chart and never used: {unused}"
    assert sorted(expected - idle) == [], "expected to be granted and never used, and is not so"
    never = DONE_WITHOUT[whose].keys() - used.refusals.keys()
    assert used.refusals.keys() <= DONE_WITHOUT[whose].keys()
    assert {right.resource for right in never} <= {"fabriceventstreams"}, "expected to be refused, and is not"
