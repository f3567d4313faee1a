"""A pod leaves its Services, or is replaced, only if its node is late, it does not answer, and a witness does."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.pods import Pod, PodSpec, PodStatus
from pgherd.facts.objects.view import Condition
from pgherd.plan.silent_pods import REASON, may_return, suspicions


def pod(name: str, node: str, *, ready: bool = True, deleted: str | None = None) -> Pod:
    labels = {"connection-pooler": name.rpartition("-")[0]} if "pooler" in name else {}
    return Pod(
        metadata=Metadata(name=name, labels=labels, deletion_timestamp=deleted),
        spec=PodSpec(node_name=node),
        status=PodStatus(pod_ip="10.0.0.1", conditions=(Condition(type="Ready", status=str(ready)),)),
    )


def actions(
    *pods: Pod, late: Collection[str] = ("a",), lost: Collection[str] = (), answers: Mapping[str, bool | None] = {}
) -> list[str]:
    """Pods on node ``a`` are silent and the others answer, except for ``answers``. None is a failed attempt."""
    tried = {one.metadata.name: one.spec.node_name != "a" for one in pods} | dict(answers)
    reachable = {name: answer for name, answer in tried.items() if answer is not None}
    confirmed = [one for one in suspicions("db", pods, late, lost) if one.is_confirmed(reachable)]
    return [f"{'replace' if one.replace else 'mark'} {one.pod.metadata.name}" for one in confirmed]


MEMBERS = (pod("db-0", "a"), pod("db-1", "b"))
POOLERS = (pod("db-pooler-x", "a"), pod("db-pooler-y", "b"))


def test_members_and_poolers_of_a_silent_node_are_marked() -> None:
    assert actions(*MEMBERS, *POOLERS, pod("logical-backup-db-1", "a")) == ["mark db-0", "mark db-pooler-x"]


def test_each_fact_is_needed() -> None:
    assert actions(*MEMBERS, late=()) == [], "only the operator cannot reach it"
    assert actions(*MEMBERS, answers={"db-0": True}) == [], "only its kubelet has stopped"
    assert actions(*MEMBERS, answers={"db-0": None}) == [], "the operator could not try"
    assert actions(*MEMBERS, answers={"db-1": False}) == [], "the operator reaches no pod"
    assert actions(*MEMBERS, late=("a", "b")) == [], "the API server was down"


def test_a_member_is_no_witness_for_a_ready_pooler() -> None:
    assert actions(*MEMBERS, *POOLERS, answers={"db-pooler-y": False}) == ["mark db-0"]


def test_nothing_is_done_twice() -> None:
    marked, deleted = pod("db-0", "a", ready=False), pod("db-pooler-x", "a", deleted="2026-05-04T10:00:07Z")
    assert actions(marked, MEMBERS[1], deleted, POOLERS[1], lost=("a",)) == []


def test_a_pooler_without_a_ready_pod_is_replaced_once_its_node_is_lost() -> None:
    stranded = (pod("db-pooler-x", "a", ready=False), pod("db-pooler-y", "a", ready=False))
    assert actions(MEMBERS[1], *stranded) == []
    assert actions(MEMBERS[1], *stranded, lost=("a",)) == ["replace db-pooler-x", "replace db-pooler-y"]
    assert actions(MEMBERS[1], stranded[0], POOLERS[1], lost=("a",)) == [], "another pod serves"
    assert actions(MEMBERS[1], stranded[0], lost=("a",), answers={"db-pooler-x": True}) == [], "it may have sessions"


def test_a_member_is_never_replaced() -> None:
    assert actions(pod("db-0", "a", ready=False), POOLERS[1], lost=("a",)) == []


def test_only_the_operators_own_mark_is_taken_back() -> None:
    def returns(*conditions: Condition, late: str = "a", lost: str = "") -> bool:
        return may_return(Pod(spec=PodSpec(node_name="a"), status=PodStatus(conditions=conditions)), {late}, {lost})

    mark = Condition(type="Ready", status="False", reason=REASON)
    assert returns(mark, Condition(type="ContainersReady", status="True"))
    assert not returns(mark, Condition(type="ContainersReady", status="False"))
    assert not returns(Condition(type="Ready", status="False")), "Kubernetes has marked it"
    assert not returns(mark, lost="a"), "Kubernetes would have marked it"
    assert returns(mark, late="", lost="a"), "its kubelet runs again"
