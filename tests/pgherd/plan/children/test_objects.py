"""Plain children, shared objects, adopted objects and credentials."""

from __future__ import annotations

import base64
from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.objects import fingerprint
from pgherd.plan.apply import CHANGED, EDITED, MISSING, difference
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply, CreateSecret, Delete
from tests.pgherd.plan.worlds import LEADER, REPLICA, applied, effects, lines, make_cluster, plan

BUDGET = "PodDisruptionBudget/postgres-acid-demo-pdb"
PASSWORDS = "acid-demo.credentials.postgresql.acid.zalan.do"


def test_an_up_to_date_cluster_gives_an_empty_plan() -> None:
    made = plan([LEADER, REPLICA])
    assert lines(made) == []
    assert made.wait is None


@pytest.mark.parametrize(
    ("concern", "child"),
    [
        ("services", "Service/acid-demo"),
        ("services", "Service/acid-demo-repl"),
        ("disruption budgets", BUDGET),
        ("disruption budgets", "PodDisruptionBudget/postgres-acid-demo-critical-op-pdb"),
        ("secrets", f"Secret/standby.{PASSWORDS}"),
    ],
)
def test_missing_or_edited_objects_are_restored(concern: str, child: str) -> None:
    made = plan([LEADER, REPLICA], without=[child])
    assert lines(made) == lines(made, concern) == [f"create {child} ({MISSING})"]
    made = plan([LEADER, REPLICA], edited=[child])
    if child.startswith("Secret/"):
        assert lines(made) == []  # only its metadata is ours
    else:
        assert lines(made) == lines(made, concern) == [f"apply {child} ({EDITED})"]


def test_endpoints_come_before_the_service() -> None:
    """Otherwise Kubernetes would create them."""
    made = plan([], without="everything", options={"kubernetes_use_configmaps": False})
    assert effects(made, "endpoints", "services") == [
        "create Endpoints/acid-demo",
        "create Service/acid-demo",
        "create Service/acid-demo-repl",
    ]


def test_secrets_before_pods() -> None:
    made = plan([], without="everything", spec={"numberOfInstances": 1})
    told = effects(made)
    last_secret = max(index for index, line in enumerate(told) if "Secret/" in line)
    assert last_secret < told.index("create StatefulSet/acid-demo")


def test_shared_objects_are_created_and_never_changed() -> None:
    made = plan([], without="everything")
    assert effects(made, "service account") == ["create ServiceAccount/postgres-pod", "create RoleBinding/postgres-pod"]
    assert effects(
        plan([LEADER, REPLICA], options={"pod_service_account_name": "other"}, had={}), "service account"
    ) == [
        "create ServiceAccount/other",
        "create RoleBinding/other",
    ]


STATE: dict[str, Any] = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"name": "acid-demo-leader", "labels": {"cluster-name": "acid-demo"}},
}


def test_patronis_objects_are_marked_only_where_they_exist() -> None:
    owned = {"options": {"enable_owner_references": True}}
    assert effects(plan([LEADER, REPLICA], **owned, extra=[STATE]), "Patroni's objects") == [
        "apply ConfigMap/acid-demo-leader"
    ]
    assert effects(plan([LEADER, REPLICA], **owned), "Patroni's objects") == []
    assert effects(plan([LEADER, REPLICA], extra=[STATE]), "Patroni's objects") == []
    made = plan([LEADER, REPLICA], **owned, extra=[STATE])
    (step,) = [step for step in made.steps if isinstance(step, Apply)]
    assert step.manifest.keys() == {"apiVersion", "kind", "metadata"}


def test_an_owner_that_is_switched_off_leaves_patronis_objects() -> None:
    """Otherwise Kubernetes deletes Patroni's state with the resource, even if protection keeps everything else."""
    owner = {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "postgresql",
        "name": "acid-demo",
        "uid": "1",
        "controller": True,
    }
    owned = {**STATE, "metadata": {**STATE["metadata"], "ownerReferences": [owner]}}
    made = plan([LEADER, REPLICA], extra=[owned])
    (step,) = [step for step in made.steps if isinstance(step, Apply)]
    assert step.manifest["metadata"] == {"name": "acid-demo-leader", "namespace": "pg-demo"}
    # The result of our own apply needs no change.
    ours = applied(step.manifest, whole=STATE)
    world = make_cluster([LEADER, REPLICA])
    children = {**world.observed.children, "ConfigMap": {"acid-demo-leader": ours}}
    again = plan_cluster(replace(world, observed=replace(world.observed, children=children)))
    assert effects(again, "Patroni's objects") == []


def test_a_terminating_child_is_left_alone() -> None:
    going = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "acid-demo", "deletionTimestamp": "2026-03-02T11:00:00Z"},
    }
    assert effects(plan([LEADER, REPLICA], extra=[going], spec={"teamId": "acid"}), "services") == []


def test_an_existing_secret_keeps_its_content() -> None:
    """Only its metadata is ever written."""
    made = plan(
        [LEADER, REPLICA],
        options={"inherited_labels": ["owner"]},
        had={},
        metadata={"labels": {"owner": "me"}},
    )
    written = [step for step in made.steps if isinstance(step, Apply) and step.manifest["kind"] == "Secret"]
    assert [step.subject for step in written] == [f"Secret/postgres.{PASSWORDS}", f"Secret/standby.{PASSWORDS}"]
    for step in written:
        assert step.manifest.keys() == {"apiVersion", "kind", "metadata"}
    assert not any(isinstance(step, CreateSecret | Delete) for step in made.steps)


def test_a_user_changed_a_password() -> None:
    """The Secret's password wins."""
    theirs = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": f"standby.{PASSWORDS}", "labels": {"cluster-name": "acid-demo"}},
        "data": {"password": base64.b64encode(b"theirs").decode()},
    }
    made = plan([LEADER, REPLICA], extra=[theirs])
    written = [step for step in made.steps if isinstance(step, Apply | CreateSecret)]
    assert all("data" not in step.manifest for step in written)


def test_passwords_are_in_no_text_of_a_plan() -> None:
    made = plan([], without="everything", spec={"users": {"app": []}})
    assert "random alphanumerics" not in repr(made) + "".join(lines(made))


MANIFEST: dict[str, Any] = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "acid-demo", "namespace": "pg-demo"},
    "spec": {"type": "ClusterIP", "ports": [{"port": 5432}]},
}


def test_difference() -> None:
    changed = {**MANIFEST, "spec": {"type": "LoadBalancer"}}
    assert difference(None, MANIFEST) == MISSING
    assert difference(applied(MANIFEST), MANIFEST) == ""
    assert difference(applied(MANIFEST), changed) == CHANGED
    assert difference(applied(MANIFEST, edited=True), MANIFEST) == EDITED


def test_different_ownership_on_the_server_is_learned_and_not_applied_forever() -> None:
    odd = applied(MANIFEST, edited=True)
    learned: dict[fingerprint.Learned, None] = {}
    fingerprint.learn(learned, odd.metadata.ownership, MANIFEST)
    assert difference(odd, MANIFEST, learned) == ""
    assert difference(odd, {**MANIFEST, "spec": {"type": "LoadBalancer"}}, learned) == CHANGED


def test_a_fault_in_one_concern_does_not_block_the_others() -> None:
    made = plan([LEADER, REPLICA], options={"pod_service_account_definition": "{no"}, had={}, without=[BUDGET])
    assert [section.concern for section in made.sections if section.fault] == ["service account"]
    assert effects(made) == [f"create {BUDGET}"]
