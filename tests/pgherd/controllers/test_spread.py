"""A standby operator is moved only if all operators share a node and another one takes pods."""

from __future__ import annotations

from pgherd.controllers.spread import crowded_standby, usable
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.pods import Pod, PodSpec
from pgherd.facts.objects.shared_objects import Node, NodeSpec, NodeStatus, Taint
from pgherd.facts.objects.view import Condition


def moved(nodes: str, **placed: str) -> str:
    pods = [Pod(metadata=Metadata(name=name), spec=PodSpec(node_name=node)) for name, node in placed.items()]
    pod = crowded_standby(pods, "leader", frozenset(nodes))
    return pod.metadata.name if pod else ""


def test_only_a_standby_that_shares_the_only_used_node_is_moved() -> None:
    assert moved("ab", leader="a", standby="a") == "standby"
    assert moved("a", leader="a", standby="a") == ""
    assert moved("abc", leader="a", standby="b") == ""
    assert moved("ab", leader="a", standby="") == "", "the scheduler has not decided yet"
    assert moved("ab", leader="a") == ""
    assert moved("ab", first="a", second="a") == "", "the selector does not match this process"


def test_a_node_is_usable_when_kubernetes_schedules_on_it() -> None:
    def node(name: str, spec: NodeSpec, ready: str = "True") -> Node:
        status = NodeStatus(conditions=(Condition(type="Ready", status=ready, reason="reported"),))
        return Node(metadata=Metadata(name=name), spec=spec, status=status)

    nodes = [
        node("plain", NodeSpec()),
        node("dedicated", NodeSpec(taints=(Taint(key="example.org/operators"),))),
        node("cordoned", NodeSpec(unschedulable=True)),
        node("off", NodeSpec(taints=(Taint(key="node.kubernetes.io/out-of-service"),))),
        node("lost", NodeSpec(), "Unknown"),
    ]
    assert usable(nodes) == {"plain", "dedicated"}
