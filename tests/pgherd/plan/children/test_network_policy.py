"""When a cluster gets a NetworkPolicy. The golden files cover its content."""

from __future__ import annotations

from typing import Any

from pgherd.plan.apply import MISSING
from tests.pgherd.plan.worlds import LEADER, lines, plan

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
