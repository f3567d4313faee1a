"""Credential Secrets: their owners, and the steps that an unusable one blocks."""

from __future__ import annotations

import base64
from dataclasses import replace

import pytest

from pgherd.api.conditions import ClusterStatus
from pgherd.desired.replicas import replica_count
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import describe_blocked
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from pgherd.plan.steps import CreateSecret
from pgjobs.keys import SECRET_CLUSTER, SECRET_ORIGINAL
from tests.pgherd.plan.credential_secrets import ACROSS, APP, SHOP, TEMPLATE, claimed, secret
from tests.pgherd.plan.worlds import LEADER, REPLICA, context, effects, lines, make_cluster, plan

USERS = {"users": {"shop.reader": [], "app": []}}


def test_every_secret_names_its_cluster() -> None:
    made = plan([LEADER, REPLICA], spec=USERS, was={}, options=ACROSS, had={})
    (desired,) = [step for step in made.steps if step.subject == SHOP]
    metadata = desired.manifest["metadata"]  # type: ignore[attr-defined]
    assert metadata["namespace"] == "shop"
    assert metadata["annotations"] == {SECRET_CLUSTER: "pg-demo/acid-demo", SECRET_ORIGINAL: f"shop/{metadata['name']}"}
    assert "ownerReferences" not in metadata
    (own,) = [step for step in made.steps if step.subject == APP]
    assert own.manifest["metadata"]["annotations"][SECRET_CLUSTER] == "pg-demo/acid-demo"  # type: ignore[attr-defined]


def test_a_secret_of_another_cluster_is_left_alone_and_blocks_only_its_role() -> None:
    made = plan([LEADER, REPLICA], spec=USERS, was={}, options=ACROSS, had={}, extra=[claimed("other/acid-demo")])
    assert effects(made) == [f"create {APP}", "apply StatefulSet/acid-demo"]
    assert lines(made, "roles") == [
        f"Secret/shop/{TEMPLATE.format('shop.reader')} is held back: belongs to cluster other/acid-demo; change "
        "secretNamespace or the role's name. If that cluster no longer needs the Secret, set its annotation "
        "pgherd.io/cluster to pg-demo/acid-demo"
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


def test_the_status_gives_one_reason_for_many_secrets_once() -> None:
    theirs = [secret(f"shop.r{n}", namespace="shop", annotations={SECRET_CLUSTER: "other/acid-demo"}) for n in range(5)]
    spec = {"users": {f"shop.r{n}": [] for n in range(5)}}
    seen = make_cluster([LEADER], spec=spec, was={}, options=ACROSS, had={}, extra=theirs)
    first = f"Secret/shop/{TEMPLATE.format('shop.r0')}"
    assert describe_blocked(plan_cluster(seen).blocked).startswith(
        f"{first} and 4 more are held back: belongs to cluster"
    )
    assert describe_blocked(plan_cluster(seen).blocked).count("belongs to") == 1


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
    theirs = secret(
        "pg-demo.reader", annotations={SECRET_CLUSTER: "other/acid-demo"}, labels={"cluster-name": "acid-demo"}
    )
    made = plan([LEADER], spec={"users": {"pg-demo.reader": []}}, was={}, options=ACROSS, had={}, extra=[theirs])
    assert effects(made) == ["apply StatefulSet/acid-demo"]  # it records the new role
    assert lines(made, "roles")[0].startswith(f"Secret/{name} is held back: belongs to cluster other/acid-demo")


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
    status = derive_status(
        StatusFacts(seen.observed, made, replica_count(seen.context), previous=previous), "2026-03-02T12:00:00Z"
    )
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
