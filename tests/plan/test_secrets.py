"""Credential Secrets: their owners, and the steps that an unusable one blocks."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from controllers.told import events_of
from desired.contexts import configuration
from golden.files import PASSWORD
from pgherd.api.conditions import ClusterStatus
from pgherd.desired.databases.previous_secrets import REPLACED_BY
from pgherd.desired.replicas import replica_count
from pgherd.facts import fingerprint
from pgherd.facts.catalogs import Catalogs, RoleFacts
from pgherd.facts.observed import Observed
from pgherd.facts.secret_owner import CLUSTER
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status import StatusFacts, derive_status
from pgherd.plan.steps import CreateSecret, PatchObject
from pgherd.planning.passes import plan_tear_down
from plan.worlds import LEADER, NOW, REPLICA, context, deleted, effects, lines, make_cluster, observed, plan

TEMPLATE = "{}.acid-demo.credentials.postgresql.acid.zalan.do"
ACROSS = {"enable_cross_namespace_secret": True}
USERS = {"users": {"shop.reader": [], "app": []}}
SHOP = f"Secret/{TEMPLATE.format('shop.reader')}"
APP = f"Secret/{TEMPLATE.format('app')}"


def secret(
    role: str, *, namespace: str = "pg-demo", password: str | None = "theirs", **metadata: Any
) -> dict[str, Any]:
    """Return a Secret that a user or another operator created."""
    data = {} if password is None else {"password": base64.b64encode(password.encode()).decode()}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": TEMPLATE.format(role), "namespace": namespace, **metadata},
        "data": data,
    }


def claimed(by: str, **more: Any) -> dict[str, Any]:
    return secret(
        "shop.reader", namespace="shop", labels={"cluster-name": "acid-demo"}, annotations={CLUSTER: by}, **more
    )


# --- other namespaces


def test_a_secret_in_another_namespace_names_its_cluster() -> None:
    made = plan([LEADER, REPLICA], spec=USERS, was={}, options=ACROSS, had={})
    (desired,) = [step for step in made.steps if step.subject == SHOP]
    metadata = desired.manifest["metadata"]  # type: ignore[attr-defined]
    assert metadata["namespace"] == "shop"
    assert metadata["annotations"] == {CLUSTER: "pg-demo/acid-demo"}
    assert "ownerReferences" not in metadata
    (own,) = [step for step in made.steps if step.subject == APP]
    assert "annotations" not in own.manifest["metadata"]  # type: ignore[attr-defined]


def test_a_secret_of_another_cluster_is_left_alone_and_blocks_only_its_role() -> None:
    made = plan([LEADER, REPLICA], spec=USERS, was={}, options=ACROSS, had={}, extra=[claimed("other/acid-demo")])
    assert effects(made) == [f"create {APP}"]
    assert lines(made, "roles") == [
        f"Secret/shop/{TEMPLATE.format('shop.reader')} is held back: belongs to cluster other/acid-demo; rename the "
        "role or, if cluster other/acid-demo no longer exists, remove the annotation pgherd.io/cluster from the Secret"
    ]


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        ({}, [f"apply {SHOP} (the desired state changed)"]),
        ({"cluster-name": "acid-demo"}, [f"apply {SHOP} (the desired state changed)"]),
        ({"app": "shop"}, [f"apply {SHOP} (the desired state changed)"]),
        ({"cluster-name": "acid-other"}, []),
    ],
    ids=str,
)
def test_a_prepared_secret_in_another_namespace_is_used(labels: dict[str, str], expected: list[str]) -> None:
    prepared = secret("shop.reader", namespace="shop", labels=labels)
    made = plan([LEADER, REPLICA], spec=USERS, was={}, options=ACROSS, had={}, extra=[prepared])
    assert [line for line in lines(made, "role secrets") if SHOP in line] == expected
    assert bool(lines(made, "roles")) is not bool(expected)


def test_a_secret_that_moves_keeps_its_password() -> None:
    """The application that reads the Secret in the cluster's namespace keeps working."""
    previous = secret("shop.reader", labels={"cluster-name": "acid-demo"})
    made = plan([LEADER, REPLICA], spec=USERS, was={}, options=ACROSS, had={}, extra=[previous])
    (moved,) = [step for step in made.steps if isinstance(step, CreateSecret) and step.subject == SHOP]
    assert moved.manifest["metadata"]["namespace"] == "shop"
    assert moved.manifest["data"]["password"].reveal() == previous["data"]["password"]


def test_the_cluster_in_that_namespace_does_not_write_it_either() -> None:
    """``pg-demo/acid-demo`` has a user ``pg-demo.reader``, and so has ``other/acid-demo``, which was first."""
    name = TEMPLATE.format("pg-demo.reader")
    theirs = secret("pg-demo.reader", annotations={CLUSTER: "other/acid-demo"}, labels={"cluster-name": "acid-demo"})
    made = plan([LEADER], spec={"users": {"pg-demo.reader": []}}, was={}, options=ACROSS, had={}, extra=[theirs])
    assert effects(made) == []
    assert lines(made, "roles")[0].startswith(f"Secret/{name} is held back: belongs to cluster other/acid-demo")


# Under another name

RENAMED = {"secret_name_template": "{cluster}.{username}.login"}


def previous(role: str, username: str = "", **annotations: str) -> dict[str, Any]:
    """Return a Secret that the operator wrote under the default name, with a password that no test generates."""
    made = secret(role, labels={"cluster-name": "acid-demo"}, annotations={fingerprint.APPLIED: "1", **annotations})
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
    made = plan([LEADER], **around, extra=[previous("app")])
    (step,) = [step for step in made.steps if isinstance(step, PatchObject) and step.kind == "Secret"]
    assert step.describe() == f"copy the current login on {APP}"
    data = {key: getattr(value, "reveal", lambda value=value: value)() for key, value in step.patch["data"].items()}
    assert {key: base64.b64decode(value).decode() for key, value in data.items()} == {
        "username": "app",
        "password": PASSWORD,
    }
    same = previous("app", **{REPLACED_BY: "acid-demo.app.login"})
    same["data"]["password"] = base64.b64encode(PASSWORD.encode()).decode()
    assert effects(plan([LEADER], **around, extra=[same])) == []


def test_the_pooler_takes_its_previous_secret_along() -> None:
    marked = previous("pooler", **{REPLACED_BY: "acid-demo.pooler.login"})
    marked["metadata"]["labels"] |= {"application": "db-connection-pooler"}
    written = {"f:metadata": {"f:annotations": {f"f:{fingerprint.APPLIED}": {}}}}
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
    theirs = previous("postgres", **{CLUSTER: "pg-demo/acid-demo"})
    theirs["metadata"]["namespace"] = "shop"
    made = plan([LEADER], options={**RENAMED, **ACROSS}, had={}, without="everything", extra=[theirs])
    assert created(made)["acid-demo.postgres.login"] == ("postgres", PASSWORD)


# --- deletion


def end(seen: Observed, **options: Any) -> tuple[list[str], str]:
    """The deleted Secrets and the final message; nothing else of the cluster remains."""
    seen = replace(seen, instances=(), children={"Secret": seen.children.get("Secret", {})})
    config = configuration(**options)
    told: list[str] = []
    while True:
        made = plan_tear_down(seen, config, NOW).plan
        going = [step for step in made.effects if step.describe().startswith("delete ")]
        if not going:
            (release,) = made.effects
            return told, release.reason
        told += [f"{step.describe()} in {step.namespace}" for step in going]  # type: ignore[attr-defined]
        gone = {(step.namespace, step.name) for step in going}  # type: ignore[attr-defined]
        left = {
            place: one
            for place, one in seen.children["Secret"].items()
            if (one.metadata.namespace, one.metadata.name) not in gone
        }
        seen = replace(seen, children={"Secret": left})


SYSTEM = ["Secret/" + TEMPLATE.format(role) for role in ("postgres", "standby")]
OWN = [f"delete {name} in pg-demo" for name in SYSTEM]


def test_a_secret_in_another_namespace_is_deleted_with_its_cluster() -> None:
    seen = observed([LEADER], spec={"users": {"shop.reader": []}}, options=ACROSS, metadata=deleted())
    told, word = end(seen, **ACROSS)
    assert sorted(told) == sorted([*OWN, f"delete {SHOP} in shop"])
    assert word == "all children are gone"


@pytest.mark.parametrize(
    ("theirs", "why"),
    [
        (claimed("other/acid-demo"), "it belongs to cluster other/acid-demo"),
        (
            secret("shop.reader", namespace="shop", labels={"cluster-name": "acid-demo"}),
            "no annotation pgherd.io/cluster says that it belongs to this cluster",
        ),
    ],
    ids=["of another", "without owner"],
)
def test_a_secret_in_another_namespace_stays_unless_it_is_certainly_ours(theirs: Mapping[str, Any], why: str) -> None:
    seen = observed(
        [LEADER],
        spec={"users": {"shop.reader": []}},
        was={},
        options=ACROSS,
        had={},
        extra=[theirs],
        metadata=deleted(),
    )
    told, word = end(seen, **ACROSS)
    assert sorted(told) == sorted(OWN)
    assert word == f"all children are gone; Secret shop/{TEMPLATE.format('shop.reader')} stays: {why}"


def test_a_local_secret_of_a_cluster_with_the_same_name_stays() -> None:
    """Clusters ``pg-demo/acid-demo`` and ``other/acid-demo``; the latter has a user ``pg-demo.reader``."""
    labels = {"cluster-name": "acid-demo"}
    here = secret("pg-demo.reader", labels=labels, annotations={CLUSTER: "other/acid-demo"})
    by_reference = secret("pg-demo.writer", labels=labels)
    prepared = secret("shop-owner-user", labels=labels)
    removed = secret("former", labels=labels)
    extra = [here, by_reference, prepared, removed]
    seen = observed([LEADER], options=ACROSS, extra=extra, metadata=deleted())
    told, word = end(seen, **ACROSS)
    assert sorted(told) == sorted([*OWN, f"delete Secret/{TEMPLATE.format('former')} in pg-demo"])
    doubt = "stays: it may belong to a cluster of the same name in another namespace"
    assert word.split("; ") == [
        "all children are gone",
        f"Secret pg-demo/{TEMPLATE.format('pg-demo.reader')} stays: it belongs to cluster other/acid-demo",
        f"Secret pg-demo/{TEMPLATE.format('pg-demo.writer')} {doubt}",
        f"Secret pg-demo/{TEMPLATE.format('shop-owner-user')} {doubt}",
    ]


def test_without_the_option_all_local_secrets_belong_to_this_cluster() -> None:
    dotted = secret("pg-demo.writer", labels={"cluster-name": "acid-demo"})
    told, word = end(observed([LEADER], extra=[dotted], metadata=deleted()))
    assert sorted(told) == sorted([*OWN, f"delete Secret/{TEMPLATE.format('pg-demo.writer')} in pg-demo"])
    assert word == "all children are gone"


def test_unreadable_secrets_are_reported_at_the_end() -> None:
    seen = observed([LEADER], options=ACROSS, metadata=deleted())
    seen = replace(seen, unread={f"Secret shop/{TEMPLATE.format('shop.reader')}": "forbidden"})
    told, word = end(seen, **ACROSS)
    assert told == OWN
    assert word.endswith(f"; Secret shop/{TEMPLATE.format('shop.reader')} stays: it cannot be read (forbidden)")


def test_a_kept_secret_causes_an_event() -> None:
    seen = observed([], metadata=deleted(), without="everything")
    assert events_of(plan_tear_down(seen, configuration(), NOW).plan) == []
    left = replace(seen, unread={"Secret shop/a": "forbidden"})
    assert events_of(plan_tear_down(left, configuration(), NOW).plan) == [
        "Warning Delete all children are gone; Secret shop/a stays: it cannot be read (forbidden)"
    ]


# --- unusable Secrets


def with_catalogs(seen: Cluster, *roles: str) -> Cluster:
    known = {name: RoleFacts(name, frozenset({"LOGIN", "INHERIT"})) for name in roles}
    catalogs = Catalogs(server_version=180000, roles=known, databases={})
    return replace(seen, observed=replace(seen.observed, catalogs=catalogs))


def other_roles(told: list[str]) -> list[str]:
    """Return the steps, except for those about system roles and the missing role ``admin``."""
    return [line for line in told if not any(word in line for word in ("role/postgres", "role/standby", "role/admin"))]


@pytest.mark.parametrize("password", [None, ""])
def test_a_secret_without_a_password_blocks_only_its_role(password: str | None) -> None:
    broken = secret("app", password=password, labels={"cluster-name": "acid-demo"})
    spec = {"users": {"app": [], "fine": []}, "resources": {"requests": {"cpu": "1"}}}
    seen = with_catalogs(make_cluster([LEADER], spec=spec, was={}, extra=[broken, secret("fine")]))
    made = plan_cluster(seen)
    assert effects(made, "pods") == ["apply StatefulSet/acid-demo"]
    assert other_roles(lines(made, "roles")) == [
        "create role/fine LOGIN with a password (it does not exist, and spec.users names it)",
        f"{APP} data.password is held back: is missing or empty, so role app is left as it is; set the "
        "password, or delete the Secret to generate a new one",
        "create role/app is held back: its password is not known",
    ]
    assert lines(made, "role secrets") == [
        f"apply Secret/{TEMPLATE.format('fine')} (the desired state changed)",
    ]


def test_an_unusable_secret_is_a_condition_with_a_fix_and_the_cluster_runs() -> None:
    broken = secret("app", password=None, labels={"cluster-name": "acid-demo"})
    seen = with_catalogs(make_cluster([LEADER], spec={"users": {"app": []}}, was={}, extra=[broken]), "app")
    made = plan_cluster(seen)
    previous = {"PostgresClusterStatus": "Running", "observedGeneration": 1}
    status = derive_status(StatusFacts(seen.observed, made, replica_count(seen.context), previous=previous), "now")
    (progress,) = [one for one in status["conditions"] if one["type"] == "Progressing"]
    assert progress["reason"] == "Blocked"
    assert "delete the Secret to generate a new one" in progress["message"]
    assert status["PostgresClusterStatus"] == ClusterStatus.RUNNING


def test_an_unreadable_secret_blocks_only_its_role() -> None:
    seen = make_cluster([LEADER], spec=USERS, was={}, options=ACROSS, had={})
    why = "get Secret shop/x: forbidden"
    looked = replace(seen.observed, unread={f"Secret shop/{TEMPLATE.format('shop.reader')}": why})
    seen = with_catalogs(replace(seen, observed=looked, context=context(looked, seen.config)))
    made = plan_cluster(seen)
    assert effects(made, "role secrets") == [f"create {APP}"]
    assert other_roles(lines(made, "roles")) == [
        "wait (role/app is created once its Secret exists)",
        f"Secret/shop/{TEMPLATE.format('shop.reader')} is held back: cannot be read, so role shop.reader is "
        f"left as it is; allow it ({why})",
        "create role/shop.reader is held back: its password is not known",
    ]


def test_the_pooler_reports_what_it_waits_for() -> None:
    broken = secret("pooler", password=None, labels={"cluster-name": "acid-demo"})
    made = plan([LEADER], spec={"enableConnectionPooler": True}, was={}, extra=[broken])
    assert lines(made, "poolers") == [
        "the connection pooler (master) is held back: the password of its role pooler is not known"
    ]
    assert any("data.password is held back: is missing or empty" in line for line in lines(made, "roles"))
    assert effects(made, "pods") == []


@pytest.mark.parametrize("name", ["postgres", "standby", "fine"])
def test_a_secret_with_the_name_of_another_role_changes_no_password_of_that_one(name: str) -> None:
    wrong = secret("app", labels={"cluster-name": "acid-demo"})
    wrong["data"]["username"] = base64.b64encode(name.encode()).decode()
    seen = make_cluster([LEADER], spec={"users": {"app": [], "fine": []}}, was={"users": {"fine": []}}, extra=[wrong])
    made = plan_cluster(with_catalogs(seen, "postgres", "standby", "fine", "app"))
    assert not [line for line in other_roles(lines(made, "roles")) if "role/app" in line]
    passwords = [step.password.reveal() for step in made.steps if getattr(step, "password", None)]  # type: ignore[attr-defined]
    assert "theirs" not in passwords
    last = other_roles(lines(made, "roles"))[-1]
    assert last.startswith(f"{APP} data.username is held back: is the name of another role")


# Secrets and roles


def test_a_role_is_created_after_its_secret() -> None:
    """A Secret that cannot be made would leave a role with an unknown password."""
    seen = with_catalogs(make_cluster([LEADER], spec={"users": {"app": []}, "databases": {"shop": "app"}}, was={}))
    made = plan_cluster(seen)
    assert effects(made, "role secrets") == [f"create {APP}"]
    assert other_roles(lines(made, "roles")) == ["wait (role/app is created once its Secret exists)"]
    assert lines(made, "databases") == []


def test_a_lost_secret_changes_the_password_after_it_is_recreated() -> None:
    spec = {"users": {"app": []}}
    lost = with_catalogs(make_cluster([LEADER], spec=spec, without=[APP]), "app")
    assert other_roles(lines(plan_cluster(lost), "roles")) == []
    made = plan_cluster(with_catalogs(make_cluster([LEADER], spec=spec), "app"))
    assert other_roles(lines(made, "roles")) == ["alter role/app: password (it has no password)"]


def test_only_secrets_that_pods_need_are_awaited() -> None:
    made = plan([], without="everything", spec={"users": {"app": []}, "enableConnectionPooler": True})
    by_name = {section.concern: section for section in made.sections}
    assert effects(made, "secrets") == [f"create Secret/{TEMPLATE.format(role)}" for role in ("postgres", "standby")]
    assert effects(made, "pooler secret") == [f"create Secret/{TEMPLATE.format('pooler')}"]
    assert effects(made, "role secrets") == [f"create {APP}"]
    assert by_name["role secrets"].independent
    assert not [section.concern for section in made.sections if "role secrets" in section.needs]


def test_a_pooler_keeps_its_users_while_not_all_are_known() -> None:
    """A shorter list would lock out the missing users."""
    why = "Secret robots of infrastructure roles cannot be read: forbidden"
    seen = make_cluster([LEADER], spec={"enableConnectionPooler": True}, without=["Secret/acid-demo-pooler-u"])
    assert effects(plan_cluster(seen), "poolers") == ["create Secret/acid-demo-pooler-u"]
    context = replace(seen.context, infrastructure_roles_unread=why)
    unread = plan_cluster(replace(seen, context=context))
    assert lines(unread, "poolers") == [f"the connection pooler (master) is held back: {why}"]
