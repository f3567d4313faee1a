"""Credential Secrets keep their passwords when their name template changes."""

from __future__ import annotations

import base64
from dataclasses import replace
from typing import Any

import msgspec
import pytest

from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import CreateSecret, PatchObject
from pgjobs.keys import APPLIED, REPLACED_BY, SECRET_CLUSTER
from tests.pgherd.desired.golden.files import PASSWORD
from tests.pgherd.plan.credential_secrets import ACROSS, APP, CONTROLLER, TEMPLATE, secret
from tests.pgherd.plan.worlds import LEADER, REPLICA, decoded, effects, make_cluster, plan

RENAMED = {"secret_name_template": "{cluster}.{username}.login"}


def previous(role: str, username: str = "", **annotations: str) -> dict[str, Any]:
    """Return a Secret that the operator wrote under the default name, with a password that no test generates."""
    made = secret(role, labels={"cluster-name": "acid-demo"}, annotations={APPLIED: "1", **annotations})
    return {**made, "data": {**made["data"], "username": base64.b64encode((username or role).encode()).decode()}}


def created(made: Plan) -> dict[str, tuple[str, str]]:
    """Name of each Secret to create, with the user name and password in it."""
    secrets = [step.manifest for step in made.steps if isinstance(step, CreateSecret)]
    return {
        one["metadata"]["name"]: (
            base64.b64decode(one["data"]["username"]).decode(),
            base64.b64decode(one["data"]["password"].reveal()).decode(),
        )
        for one in secrets
    }


def test_a_secret_under_another_name_keeps_the_password() -> None:
    """System roles, the pooler's and those of the manifest; also a login that was rotated."""
    spec = {"users": {"app": [], "web_site": []}, "enableConnectionPooler": True}
    logins = {"postgres": "", "standby": "", "pooler": "", "app": "app260228", "web_site": ""}
    found = [previous(role.replace("_", "-"), username or role) for role, username in logins.items()]
    made = plan([LEADER, REPLICA], spec=spec, options=RENAMED, had={}, extra=found)
    assert created(made) == {
        f"acid-demo.{role.replace('_', '-')}.login": (username or role, "theirs") for role, username in logins.items()
    }


def test_a_new_role_gets_a_new_password_with_any_template() -> None:
    made = plan([LEADER], spec={"users": {"app": []}}, was={}, options=RENAMED, had={}, extra=[previous("apple")])
    assert created(made)["acid-demo.app.login"] == ("app", PASSWORD)


def test_the_previous_secret_follows_the_current_one() -> None:
    """An application that still reads it keeps working after a rotation."""
    around: dict[str, Any] = {"spec": {"users": {"app": []}}, "options": RENAMED}
    made = plan([LEADER], **around, extra=[previous("app"), previous("standby")])
    (step,) = [step for step in made.steps if isinstance(step, PatchObject) and step.subject == APP]
    assert step.describe() == f"copy the current login on {APP}"
    data = {key: getattr(value, "reveal", lambda value=value: value)() for key, value in step.patch["data"].items()}
    assert {key: base64.b64decode(value).decode() for key, value in data.items()} == {
        "username": "app",
        "password": PASSWORD,
    }


def test_the_last_previous_secret_is_still_known_after_a_rotation() -> None:
    """An earlier release has kept it current, and the user has deleted the others."""
    same = previous("app", **{REPLACED_BY: "acid-demo.app.login"})
    same["data"]["password"] = base64.b64encode(PASSWORD.encode()).decode()
    cluster = make_cluster([LEADER], spec={"users": {"app": []}}, options=RENAMED, extra=[same])
    assert effects(plan_cluster(cluster)) == ["apply StatefulSet/acid-demo"]

    seen, live = cluster.observed, cluster.observed.children["StatefulSet"]["acid-demo"]
    metadata = msgspec.structs.replace(live.metadata, annotations=cluster.statefulset["metadata"]["annotations"])
    children = {
        **seen.children,
        "StatefulSet": {"acid-demo": msgspec.structs.replace(live, metadata=metadata)},
        "Secret": {**seen.secrets, TEMPLATE.format("app"): decoded(previous("app"))},
    }
    later = replace(cluster, observed=replace(seen, children=children))
    assert f"copy the current login on {APP}" in effects(plan_cluster(later))


@pytest.mark.parametrize("options", [{}, RENAMED], ids=["same template", "renamed"])
@pytest.mark.parametrize("login", ["postgres", "shop", "shop260101"])
def test_a_leftover_secret_gets_no_password_of_another_role(login: str, options: dict[str, str]) -> None:
    """Its name contains both ``postgres`` and ``shop``."""
    leftover = previous("shop-reader", login)
    made = plan([LEADER], spec={"users": {"shop": []}}, options=options, extra=[leftover, previous("standby")])
    assert not [effect for effect in effects(made) if "shop-reader" in effect]


def test_a_leftover_secret_chooses_no_password_of_a_new_role() -> None:
    made = plan([LEADER], spec={"users": {"boss": ["superuser"]}}, was={}, extra=[previous("former", "boss")])
    assert created(made) == {TEMPLATE.format("boss"): ("boss", PASSWORD)}


def test_a_previous_secret_of_another_controller_is_only_read() -> None:
    theirs = previous("app")
    theirs["metadata"]["ownerReferences"] = [CONTROLLER]
    around: dict[str, Any] = {"spec": {"users": {"app": []}}, "options": RENAMED}
    assert created(plan([LEADER], **around, had={}, extra=[theirs]))["acid-demo.app.login"] == ("app", "theirs")
    later = plan([LEADER], **around, extra=[theirs, previous("standby")])
    assert not [effect for effect in effects(later) if APP in effect]


def test_the_pooler_takes_its_previous_secret_along() -> None:
    marked = previous("pooler", **{REPLACED_BY: "acid-demo.pooler.login"})
    marked["metadata"]["labels"] |= {"application": "db-connection-pooler"}
    written = {"f:metadata": {"f:annotations": {f"f:{APPLIED}": {}}}}
    marked["metadata"]["managedFields"] = [{"manager": "pgherd", "operation": "Update", "fieldsV1": written}]
    made = plan([LEADER], options=RENAMED, was={"enableConnectionPooler": True}, extra=[marked])
    assert {"delete Secret/acid-demo.pooler.login", f"delete Secret/{TEMPLATE.format('pooler')}"} <= {*effects(made)}


def test_a_secret_that_a_user_created_is_not_written() -> None:
    theirs = {**previous("copy", "app")}
    theirs["metadata"] = {**theirs["metadata"], "annotations": {}}
    assert effects(plan([LEADER], spec={"users": {"app": []}}, extra=[theirs])) == []


def test_a_name_that_is_used_again_is_not_obsolete() -> None:
    marked = previous("app", **{REPLACED_BY: "acid-demo.app.login"})
    made = plan([LEADER], spec={"users": {"app": []}}, extra=[marked])
    assert f"unmark on {APP}" in effects(made)


def test_a_secret_in_another_namespace_cannot_set_the_password_of_another_role() -> None:
    """Users who can create Secrets in a namespace must not be able to choose the superuser's password."""
    theirs = previous("postgres", **{SECRET_CLUSTER: "pg-demo/acid-demo"})
    theirs["metadata"]["namespace"] = "shop"
    made = plan([LEADER], options={**RENAMED, **ACROSS}, had={}, without="everything", extra=[theirs])
    assert created(made)["acid-demo.postgres.login"] == ("postgres", PASSWORD)
