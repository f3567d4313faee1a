"""A changed login replaces the pods that have read the previous one, once. Nothing else about logins does."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from msgspec import structs

from pgherd.desired.databases.secrets import encoded
from pgherd.desired.poolers.user_list import VERSION_VARIABLE
from pgherd.facts.databases.user_lists import listed_passwords, user_list_text
from pgherd.facts.named_objects import InfrastructureRole
from pgherd.facts.secret import Secret
from pgherd.forecast.effects import take_effect
from pgherd.forecast.world import World
from pgherd.plan.cluster import Cluster
from pgherd.plan.context import build_context
from pgherd.plan.databases.secrets import plan_pooler_secret, plan_sidecar_users
from pgherd.plan.plan import Blocked
from pgherd.plan.poolers.deployments import plan_poolers
from pgherd.plan.steps import Apply, PatchObject, Step, Wait
from tests.pgherd.plan.poolers.worlds import POOLED
from tests.pgherd.plan.worlds import LEADER, make_cluster

ROLE, LIST = "pooler.acid-demo.credentials.postgresql.acid.zalan.do", "acid-demo-pooler-u"
WINDOW = {"maintenanceWindows": ["01:00-02:00"]}
WAITS = {"maintenance_window_operations": ["pooler_update"]}


class Pooler:
    """The passes of the pooler's concerns, in the forecast's world."""

    def __init__(self, options: dict[str, Any] | None = None, **spec: Any) -> None:
        first = make_cluster([LEADER], spec=POOLED | spec, options=options or {})
        self.world = World(first.observed, first.postgresql, first.config, first.now)
        self.blocked: list[str] = []

    @property
    def cluster(self) -> Cluster:
        world = self.world
        context = build_context(world.observed, world.manifest, world.config, lambda: Secret("drawn"))
        return Cluster(world.observed, world.config, context, world.now)

    def edit(self, **data: str) -> None:
        patch = {"data": {key: encoded(value) for key, value in data.items()}}
        take_effect(self.world, PatchObject(reason="", kind="Secret", namespace="", name=ROLE, patch=patch, what=""))

    def delete(self, *names: str) -> None:
        children = self.world.observed.children
        secrets = {name: secret for name, secret in children["Secret"].items() if name not in names}
        self.world.observed = replace(self.world.observed, children={**children, "Secret": secrets})

    def set_robots(self, **passwords: str) -> None:
        roles = {name: InfrastructureRole(password=Secret(password)) for name, password in passwords.items()}
        named = replace(self.world.observed.named, infrastructure_roles=roles)
        self.world.observed = replace(self.world.observed, named=named)

    def one_pass(self, stop_before: str = "") -> list[Step]:
        cluster = self.cluster
        items = [*plan_pooler_secret(cluster), *plan_sidecar_users(cluster), *plan_poolers(cluster)]
        self.blocked = [str(item) for item in items if isinstance(item, Blocked)]
        steps = [item for item in items if isinstance(item, Step) and not isinstance(item, Wait)]
        for step in steps:
            if step.subject == stop_before:
                break
            take_effect(self.world, step)
        return steps

    def replacements(self) -> int:
        """Run passes until nothing is left to do, and return how often the pods were replaced."""
        steps = [step for _ in range(3) for step in self.one_pass()]
        assert self.one_pass() == []
        return sum(isinstance(step, Apply) and step.replaces_poolers for step in steps)


def test_each_edit_of_the_secret_replaces_the_pods_once() -> None:
    pooler = Pooler()
    assert pooler.one_pass() == []
    for data in ({"password": "one"}, {"password": 'with "quotes"\n'}, {"password": "one"}, {"username": "bouncer"}):
        pooler.edit(**data)
        assert pooler.replacements() == 1, data
    pooler.edit(comment="no part of the login")
    assert pooler.replacements() == 0


@pytest.mark.parametrize(("deleted", "expected"), [([ROLE], 1), ([ROLE, LIST], 1), ([LIST], 0)])
@pytest.mark.parametrize("was_edited", [False, True])
def test_only_a_new_password_replaces_pods_after_a_deletion(
    deleted: list[str], expected: int, was_edited: bool
) -> None:
    pooler = Pooler()
    if was_edited:
        pooler.edit(password="one")
        assert pooler.replacements() == 1
    pooler.delete(*deleted)
    assert pooler.replacements() == expected


@pytest.mark.parametrize("step", [f"Secret/{LIST}", "Deployment/acid-demo-pooler"])
def test_an_interrupted_pass_loses_no_change(step: str) -> None:
    pooler = Pooler()
    pooler.edit(password="one")
    assert step in [one.subject for one in pooler.one_pass(stop_before=step)]
    assert pooler.replacements() == 1


def test_only_a_refused_password_does_not_wait_for_the_maintenance_window() -> None:
    pooler = Pooler(WAITS, **WINDOW)
    pooler.edit(username="pooler260302", password="the previous login still works")
    assert pooler.replacements() == 0
    assert "the next maintenance window" in pooler.blocked[0]
    pooler = Pooler(WAITS, **WINDOW)
    pooler.edit(password="one")
    assert (pooler.replacements(), pooler.blocked) == (1, [])


def test_a_new_password_of_an_infrastructure_role_replaces_the_pods() -> None:
    pooler = Pooler()
    pooler.set_robots(robot="one")
    pooler.replacements()
    pooler.set_robots(robot="two")
    assert pooler.replacements() == 1


def test_the_list_of_the_zalando_operator_is_no_evidence() -> None:
    pooler = Pooler()
    live = pooler.world.observed.child("Secret", LIST)
    metadata = structs.replace(live.metadata, annotations={}, ownership=b"", updated_by=("postgres-operator",))
    data = {"userlist.txt": Secret('"pooler" "outdated"\n')}
    pooler.world.put("Secret", structs.replace(live, metadata=metadata, data=data))
    assert pooler.replacements() == 0


def test_a_sidecar_gets_a_new_template_once() -> None:
    pooler = Pooler(connectionPooler={"sidecar": True})

    def versions() -> list[str]:
        containers = pooler.cluster.statefulset["spec"]["template"]["spec"]["containers"]
        return [one["value"] for container in containers for one in container["env"] if one["name"] == VERSION_VARIABLE]

    assert versions() == []
    pooler.edit(password="one")
    assert versions() == ["1.1"]
    pooler.replacements()
    take_effect(pooler.world, Apply(reason="", manifest=pooler.cluster.statefulset, exists=True))
    pooler.delete(LIST)
    assert versions() == ["1.1"]


def test_a_list_is_read_as_it_was_written() -> None:
    passwords = {"pooler": Secret('a" "b\n"c" "d'), 'ro"bot': Secret('""'), "empty": Secret("")}
    assert listed_passwords(user_list_text(passwords)) == passwords
