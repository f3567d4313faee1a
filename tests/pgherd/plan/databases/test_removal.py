"""Removal of roles and databases, and its order. ``tests/pgherd/postgres/test_access.py`` executes the steps."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from pgherd.desired.databases.removal import Left, left
from pgherd.facts.databases.catalogs import Catalogs, DatabaseFacts, RoleFacts
from pgherd.facts.databases.declared import Declared
from pgherd.facts.named_objects import InfrastructureRole
from pgherd.facts.objects.teams import Teams
from pgherd.facts.secret import Secret
from pgherd.plan.comparison.declared import with_declared
from pgherd.plan.databases.removal import plan_removal
from pgherd.plan.steps import Step
from pgjobs import keys
from tests.pgherd.plan.worlds import LEADER, make_cluster

DECLARED = Declared(roles=frozenset({"app", "shop_owner"}), databases=frozenset({"shop"}))
DROP = {"removal": {"roles": "drop", "databases": "drop", "destroyDataOf": ["shop"]}}


def gone(spec: dict[str, Any]) -> Left:
    return left(replace(make_cluster([LEADER], spec=spec).context, declared=DECLARED))


def test_only_previously_declared_objects_are_removed() -> None:
    assert gone({}) == Left(roles=DECLARED.roles)
    assert gone({"removal": {"roles": "keep"}}) == Left()
    assert gone(DROP) == Left(roles=DECLARED.roles, databases=DECLARED.databases)
    assert gone({**DROP, "users": {"app": []}, "preparedDatabases": {"shop": {}}}) == Left()


@pytest.mark.parametrize(
    "spec",
    [
        {"users": {"app": ["login", "nologin"]}, "databases": {"shop": "shop_owner"}},
        {"users": {"app": []}, "preparedDatabases": {"sh op": {}}},
        {"grants": [{"role": "app", "database": "a", "privileges": ["SELECT"]}], "databases": {"shop": "shop_owner"}},
    ],
)
def test_a_typing_error_removes_nothing(spec: dict[str, Any]) -> None:
    assert gone({**DROP, **spec}) == Left()


def test_roles_are_dropped_after_the_removed_database() -> None:
    cluster = make_cluster([LEADER], spec=DROP)
    owner = RoleFacts("shop_owner", frozenset(), owns_in=frozenset({"postgres", "shop"}))
    login = RoleFacts("app", frozenset({"LOGIN"}))
    there = Catalogs(180000, {"app": login, "shop_owner": owner}, {"shop": DatabaseFacts("shop", "shop_owner")})
    context = replace(cluster.context, declared=DECLARED)
    seen = replace(cluster, context=context, observed=replace(cluster.observed, catalogs=there))
    reason = "it was removed from the manifest, and spec.removal says drop"
    assert [(step.describe(), step.reason) for step in plan_removal(seen)] == [  # type: ignore[union-attr]
        ("drop database/shop with all its data", f"{reason}, and destroyDataOf names it"),
        ("alter role/app: NOLOGIN", reason),
    ]


def removed(**facts: Any) -> list[str]:
    """The steps for a role of the record that no manifest names, when the context has these ``facts``."""
    cluster = make_cluster([LEADER], spec=DROP)
    there = Catalogs(180000, {"app": RoleFacts("app", frozenset({"LOGIN"}))}, {})
    context = replace(cluster.context, declared=Declared(roles=frozenset({"app"})), **facts)
    seen = replace(cluster, context=context, observed=replace(cluster.observed, catalogs=there))
    return [item.describe() if isinstance(item, Step) else str(item) for item in plan_removal(seen)]


@pytest.mark.parametrize(
    ("facts", "why"),
    [
        ({"infrastructure_roles_unread": "Secret roles cannot be read"}, "Secret roles cannot be read"),
        ({"teams": Teams(doubts=("the Teams API does not answer",))}, "the Teams API does not answer"),
    ],
)
def test_no_role_is_removed_while_its_other_sources_are_unknown(facts: dict[str, Any], why: str) -> None:
    assert removed() == ["alter role/app: NOLOGIN"]
    assert removed(**facts) == [f"remove roles that left the manifest is held back: {why}"]


def test_a_role_that_now_belongs_to_the_configuration_is_forgotten() -> None:
    """Otherwise a briefly missing Secret could cause it to be dropped years later."""
    cluster = make_cluster([LEADER], spec=DROP)
    roles = {"app": InfrastructureRole(password=Secret("x"))}
    context = replace(cluster.context, declared=Declared(roles=frozenset({"app", "old"})), infrastructure_roles=roles)
    record = with_declared(cluster.observed, context, {"metadata": {}})["metadata"]["annotations"][keys.DECLARED]
    assert json.loads(record) == {"roles": ["old"]}
