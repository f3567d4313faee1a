"""Pooler pods have the priority of members and no token. Updating the operator replaces no pod for that."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.desired.names import ServiceRole
from pgherd.desired.poolers.auth_type import AUTH_TYPE
from pgherd.desired.poolers.deployment import desired_pooler_deployment
from pgherd.plan.poolers.deployments import plan_poolers
from pgherd.plan.steps import Apply
from tests.pgherd.plan.poolers.worlds import POOLED, written
from tests.pgherd.plan.worlds import LEADER, applied, make_cluster, plan

IMPORTANT = {**POOLED, "podPriorityClassName": "databases"}


def pod_of(step: Any) -> Any:
    return step.manifest["spec"]["template"]["spec"]


def steps_after_an_update(spec: dict[str, Any], *, adopted: bool = False) -> list[Any]:
    """Plan against the Deployment of an earlier release. An adopted one has kept the Zalando operator's template."""
    earlier = desired_pooler_deployment(make_cluster([LEADER], spec=IMPORTANT).context, ServiceRole.MASTER)
    template = earlier["spec"]["template"]
    del template["spec"]["automountServiceAccountToken"], template["spec"]["priorityClassName"]
    kept = {**template, "spec": {**template["spec"], "terminationGracePeriodSeconds": 7}}
    cluster = make_cluster([LEADER], spec=spec, was=IMPORTANT)
    view = applied(earlier, whole={"spec": {**earlier["spec"], "template": kept}}) if adopted else applied(earlier)
    cluster.observed.children["Deployment"]["acid-demo-pooler"] = view
    return [step for step in plan_poolers(cluster) if isinstance(step, Apply)]


def test_a_new_pooler_has_a_priority_and_no_token() -> None:
    pod = pod_of(written(plan([LEADER], spec=IMPORTANT, without=["Deployment/acid-demo-pooler"])))
    assert (pod["priorityClassName"], pod["automountServiceAccountToken"]) == ("databases", False)


@pytest.mark.parametrize("adopted", [False, True])
def test_an_update_of_the_operator_writes_nothing(adopted: bool) -> None:
    assert steps_after_an_update(IMPORTANT, adopted=adopted) == []


def test_scaling_keeps_the_template_and_another_change_takes_the_fields_along() -> None:
    (scaled,) = steps_after_an_update(
        {**IMPORTANT, "connectionPooler": {"numberOfInstances": 4, "maxDBConnections": 176}}
    )
    assert not scaled.replaces_poolers
    assert "priorityClassName" not in pod_of(scaled)
    (changed,) = steps_after_an_update({**IMPORTANT, "connectionPooler": {"mode": "transaction"}})
    assert changed.replaces_poolers
    assert pod_of(changed)["automountServiceAccountToken"] is False


def test_the_option_mounts_the_token() -> None:
    step = written(plan([LEADER], spec=POOLED, options={"connection_pooler_mount_token": True}, had={}))
    assert step.replaces_poolers
    assert pod_of(step)["automountServiceAccountToken"] is True


def auth_type_of(step: Any) -> str | None:
    return next((entry["value"] for entry in pod_of(step)["containers"][0]["env"] if entry["name"] == AUTH_TYPE), None)


@pytest.mark.parametrize(
    ("image", "expected"),
    [
        ("registry.example:5000/zalando/pgbouncer:v2.0.3", "md5"),
        ("pgbouncer:latest", "md5"),
        ("registry.example/pgbouncer@sha256:0", "md5"),
        ("registry.example/pgbouncer:v2.0.2", None),
        ("registry.example/pgbouncer:master-32", None),
        ("pgherd/pooler:3.0.0", None),
    ],
)
def test_the_zalando_image_gets_its_auth_type(image: str, expected: str | None) -> None:
    server = {"version": "18", "parameters": {"password_encryption": "md5"}}
    spec = {**POOLED, "connectionPooler": {"dockerImage": image}, "postgresql": server}
    assert auth_type_of(written(plan([LEADER], spec=spec, without=["Deployment/acid-demo-pooler"]))) == expected


@pytest.mark.parametrize(("mode", "expected"), [("session", []), ("transaction", ["scram-sha-256"])])
def test_an_existing_pooler_gets_the_auth_type_with_its_next_change(mode: str, expected: list[str]) -> None:
    was = {**POOLED, "connectionPooler": {"dockerImage": "pgbouncer:v2.0.3"}}
    earlier = desired_pooler_deployment(make_cluster([LEADER], spec=was).context, ServiceRole.MASTER)
    assert earlier["spec"]["template"]["spec"]["containers"][0]["env"].pop()["name"] == AUTH_TYPE
    spec = {**POOLED, "connectionPooler": {**was["connectionPooler"], "mode": mode}}
    cluster = make_cluster([LEADER], spec=spec, was=was)
    cluster.observed.children["Deployment"]["acid-demo-pooler"] = applied(earlier)
    assert [auth_type_of(step) for step in plan_poolers(cluster) if isinstance(step, Apply)] == expected
