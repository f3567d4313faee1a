"""When a cluster gets a NetworkPolicy. The golden files cover its content."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from pgherd.desired.network.network_policy import desired_patroni_policy
from pgherd.facts.objects.services import NamespacePolicies, NetworkPolicy
from pgherd.facts.unknown import Unknown
from pgherd.plan.apply import MISSING
from pgherd.plan.children.network_policy import open_port_warnings, plan_network_policy
from pgjobs.member_settings import KNOWS_TAG
from tests.pgherd.plan.worlds import LEADER, One, applied, lines, make_cluster, plan, seeing

ON = {"enable_network_policies": True, "network_policy_operators": ["10.0.0.7/32"]}


def planned(options: dict[str, Any], **around: Any) -> list[str]:
    """A world without a policy has one of another cluster, so that the kind is followed."""
    other = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "stranger", "labels": {"cluster-name": "acid-demo"}},
    }
    return lines(plan([LEADER], options=options, extra=[other], **around), "network policy")


def test_the_policy_is_created_and_removed_on_request() -> None:
    assert planned(ON, had={}) == [f"create NetworkPolicy/acid-demo ({MISSING})"]
    assert planned(ON) == []
    assert planned({"enable_network_policies": False}, had=ON) == [
        "delete NetworkPolicy/acid-demo (enable_network_policies is off)"
    ]
    assert planned({}, had=ON) == [], "policies are not observed"


def test_the_operator_never_locks_itself_out() -> None:
    assert planned({"enable_network_policies": True}, had={}) == [
        "restrict network access to the cluster is held back: "
        "the operator runs outside a pod and would be locked out; add its addresses to network_policy_operators"
    ]


OPERATORS = {"network_policy_operators": ["10.0.0.7/32"]}
OURS = LEADER.but(images={"postgres": "pgherd/postgres:1"}, tags={KNOWS_TAG: True})
CREATE, DELETE = "create NetworkPolicy/acid-demo-patroni", "delete NetworkPolicy/acid-demo-patroni"


def other(selector: dict[str, Any], direction: str = "Ingress") -> NamespacePolicies:
    body = {"metadata": {"name": "theirs"}, "spec": {"podSelector": selector, "policyTypes": [direction]}}
    return NamespacePolicies((msgspec.json.decode(msgspec.json.encode(body), type=NetworkPolicy),))


@pytest.mark.parametrize(
    ("member", "options", "policies", "expected", "warns"),
    [
        (LEADER, OPERATORS, NamespacePolicies(), ([CREATE], []), False),
        (LEADER.but(images={"postgres": "company/ha:1"}), OPERATORS, NamespacePolicies(), ([CREATE], []), False),
        (LEADER, OPERATORS, other({"matchLabels": {"app": "shop"}}), ([CREATE], []), False),
        (LEADER, OPERATORS, other({}, "Egress"), ([CREATE], []), False),
        (LEADER, OPERATORS, other({}), ([], [DELETE]), False),
        (LEADER, OPERATORS, other({"matchLabels": {"spilo-role": "replica"}}), ([], [DELETE]), False),
        (LEADER, OPERATORS, NamespacePolicies(of_plugins=("ciliumnetworkpolicies",)), ([], [DELETE]), True),
        (LEADER, OPERATORS, Unknown("forbidden"), ([], []), True),
        (LEADER, {}, NamespacePolicies(), ([], [DELETE]), True),
        (LEADER, OPERATORS | {"enable_network_policies": False}, NamespacePolicies(), ([], [DELETE]), False),
        (OURS, OPERATORS, NamespacePolicies(), ([], [DELETE]), False),
        (OURS.but(role="", pod="starting"), OPERATORS, NamespacePolicies(), ([], []), False),
    ],
)
def test_patronis_port_of_spilo(
    member: One, options: dict[str, Any], policies: Any, expected: tuple[list[str], list[str]], warns: bool
) -> None:
    """``expected`` has the steps without the policy and with it."""
    without = seeing(make_cluster([member], options=options), network_policies=policies)
    present = {"acid-demo-patroni": applied(desired_patroni_policy(without.context))}
    with_it = seeing(without, children={**without.observed.children, "NetworkPolicy": present})
    assert tuple([step.describe() for step in plan_network_policy(one)] for one in (without, with_it)) == expected
    assert bool(list(open_port_warnings(without.observed, without.context))) is warns


def test_only_patronis_port_is_closed() -> None:
    sidecar = {"name": "exporter", "image": "exporter", "ports": [{"containerPort": 9187}, {"containerPort": 8008}]}
    context = make_cluster([LEADER], options=OPERATORS, spec={"sidecars": [sidecar]}).context
    _, anyone = desired_patroni_policy(context)["spec"]["ingress"]
    ranges = [range(one["port"], one.get("endPort", one["port"]) + 1) for one in anyone["ports"] if "port" in one]
    assert "from" not in anyone
    assert set(range(1, 65536)).difference(*ranges) == {8008}
    assert {5432, 8080, 9187} <= {one.start for one in ranges}, "some plugins ignore the end of a range"
