"""``spec.userOptions`` over several passes: passwords from the user's Secrets, and mistakes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pgherd.desired.advice.advice import advice
from pgherd.desired.databases.roles import desired_roles
from pgherd.errors import Fault
from pgherd.facts.secret import Secret
from pgherd.forecast.forecast import until_settled
from pgherd.plan.steps import Impact
from tests.pgherd.plan.demo_context import context
from tests.pgherd.plan.simulated_secrets import NAME, SPEC, change, keys, running

OWN = {"passwordFrom": {"name": "login", "key": "password"}}
MISSING = Fault("passwordFrom", "the key password of Secret login is missing or empty", "store it")


def supply(world, **passwords):
    world.observed = replace(world.observed, named=replace(world.observed.named, passwords=passwords))
    return until_settled(world)


def test_a_new_role_and_its_database_wait_for_the_password():
    world = running()
    supply(world, maps=MISSING)
    database = {"databases": {"maps": "maps"}, "databaseOptions": {"maps": {"extensions": ["cube"]}}}
    change(world, users={"maps": []}, userOptions={"maps": OWN}, **database)
    assert NAME.format("maps") not in world.observed.secrets
    assert "maps" not in {*world.observed.catalogs.roles, *world.observed.catalogs.databases}
    steps = [one.step.describe() for one in supply(world, maps=Secret("mine")).steps]
    assert keys(world, "maps")["password"] == "mine"
    assert steps[-2:] == ["create extension cube in schema public of database/maps", "open database/maps"]


@pytest.mark.parametrize("role", ["app", "postgres"])
def test_the_password_follows_its_source_and_outlasts_it(role):
    world = running(userOptions={role: OWN})
    steps = [one.step for one in supply(world, **{role: Secret("my/own")}).steps]
    assert steps[0].impact is Impact.PASSWORD
    assert f"alter role/{role}: password" in [step.describe() for step in steps]
    assert f"{role}:my%2Fown@" in keys(world, role)["uri"]
    assert "Secret login is missing or empty, so the role keeps" in str(supply(world, **{role: MISSING}).blocked)
    supply(world)
    change(world)
    assert keys(world, role)["password"] == "my/own"


def test_such_a_role_does_not_rotate():
    world = running(userOptions={"app": OWN}, usersWithSecretRotation=["app"])
    assert "comes from Secret login" in str(until_settled(world).blocked)
    assert "nextRotation" not in keys(world)


def test_a_mistake_revokes_nothing_and_a_removal_does():
    world = running(userOptions={"app": {"memberOf": ["owner"]}})
    change(world, userOptions={"app": {"memberOf": ["owner"]}, "owner": {"adminOf": ["app"]}})
    (fault,) = desired_roles(world.context).faults
    assert "app in owner" in fault.problem
    assert world.observed.catalogs.roles["app"].is_member_of("owner")
    change(world)
    assert not world.observed.catalogs.roles["app"].member_of
    assert {option.name for option in world.context.declared.options} == {"LOGIN"}


@pytest.mark.parametrize(
    ("entry", "problem"),
    [
        ({"typo": OWN}, "names no role"),
        ({"standby": OWN}, "names no role"),
        ({"postgres": {"settings": {"statement_timeout": "1"}}}, "sessions of Patroni"),
        ({"app": {"settings": {"PGherd.login_of": "owner"}}}, "the operator's records"),
        ({"app": {"passwordFrom": {"name": NAME.format("app"), "key": "uri"}}}, "a Secret that pgherd writes"),
    ],
)
def test_an_unusable_entry_is_skipped(entry, problem):
    (warning,) = (one for one in advice(context({**SPEC, "userOptions": entry})) if one.skips)
    assert problem in warning.message
