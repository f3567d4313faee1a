"""Annotations of the template reach running pods. Annotations from others stay."""

from __future__ import annotations

from typing import Any

from pgherd.desired.advice.advice import advice
from pgherd.plan.steps import Apply, PatchObject
from tests.pgherd.plan.worlds import LEADER, PREVIOUS, REPLICA, TERMINATING, One, lines, make_cluster, plan


def patches(*members: One, **around: Any) -> dict[str, dict[str, str | None]]:
    made = plan(members, **around)
    return {
        step.name: step.patch["metadata"]["annotations"]
        for step in made.steps
        if isinstance(step, PatchObject) and step.kind == "Pod"
    }


THEIRS = {"status": "{}", "mine": "yes"}
HOSTILE = {"status": "prod", "zalando-postgres-operator-rolling-update-required": "true", "pgherd.io/template": "x"}
NEW = {"spec": {"podAnnotations": {"a": "1", "b": "2"}}, "was": {"podAnnotations": {"a": "1"}}}


def test_added_and_changed_keys() -> None:
    found = patches(LEADER.but(annotations={"a": "1", **THEIRS}), REPLICA.but(annotations={"a": "0"}), **NEW)
    assert found == {"acid-demo-0": {"b": "2"}, "acid-demo-1": {"a": "1", "b": "2"}}


def test_nothing_to_do() -> None:
    both = {"a": "1", "b": "2"}
    assert patches(LEADER.but(annotations=both), REPLICA.but(annotations={**both, **THEIRS}), **NEW) == {}


def test_a_terminating_pod_is_left_alone() -> None:
    assert patches(LEADER.but(annotations={"a": "1", "b": "2"}), TERMINATING, **NEW) == {}


def test_removed_keys_are_deleted_before_the_statefulset_forgets_them() -> None:
    around: dict[str, Any] = {"spec": {}, "was": {"podAnnotations": {"a": "1"}}}
    made = plan([LEADER.but(annotations={"a": "1", **THEIRS}), REPLICA], **around)
    assert lines(made) == [
        "set annotations a on Pod/acid-demo-0 (the annotations of the pod template changed)",
        "apply StatefulSet/acid-demo (the desired state changed)",
    ]
    assert patches(LEADER.but(annotations={"a": "1", **THEIRS}), REPLICA, **around) == {"acid-demo-0": {"a": None}}


def test_no_restart_follows() -> None:
    made = plan([LEADER, REPLICA], **NEW)
    assert {str(step.impact) for step in made.steps} == {"none"}


def test_pods_of_another_operator_get_the_digest_once_the_statefulset_is_ours() -> None:
    found = patches(LEADER.but(template=""), REPLICA)
    assert found.keys() == {"acid-demo-0"}
    assert found["acid-demo-0"].keys() == {"pgherd.io/template"}
    changed: dict[str, Any] = {"spec": {"resources": {"requests": {"cpu": "1"}}}, "was": {}}
    assert patches(LEADER.but(template=""), **changed) == {}


def test_a_digest_is_never_changed() -> None:
    """The annotation identifies the template that the pod was created from."""
    assert patches(LEADER.but(template=PREVIOUS), REPLICA) == {}


def test_annotations_of_patroni_and_the_operator_cannot_be_set_by_users() -> None:
    """A pod created with the flag would be recreated forever. An overwritten status would cut replicas off."""
    made = plan([LEADER.but(annotations=THEIRS)], spec={"podAnnotations": {**HOSTILE, "a": "1"}}, was={})
    [written] = [step for step in made.steps if isinstance(step, Apply)]
    template = written.manifest["spec"]["template"]["metadata"]["annotations"]
    assert (template["a"], HOSTILE.items() & template.items()) == ("1", set())
    assert patches(LEADER.but(annotations=THEIRS), spec={"podAnnotations": {**HOSTILE, "a": "1"}}, was={}) == {
        "acid-demo-0": {"a": "1"}
    }
    context = make_cluster([LEADER], spec={"podAnnotations": HOSTILE}).context
    told = [warning.message for warning in advice(context) if warning.reason == "AnnotationSkipped"]
    assert [message.split()[1].rstrip(":") for message in told] == sorted(HOSTILE)
