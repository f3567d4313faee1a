"""Password rotation, tested with the forecast as time passes. It starts on 2 March 2026 at noon."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from typing import Any

import msgspec
import pytest

from pgherd.desired.databases.pooler_lookup import desired_lookup
from pgherd.facts.databases.catalogs import Catalogs, DatabaseFacts, Membership, RoleFacts
from pgherd.facts.databases.ownership import TenantRecord
from pgherd.facts.key import Key
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.metadata import OwnerReference
from pgherd.facts.secret import Secret
from pgherd.forecast.databases import bootstrapped
from pgherd.forecast.effects import take_effect
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.simulation import settle
from pgherd.forecast.world import World
from pgherd.plan.planner import plan_cluster
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, decoded, lines, make_cluster
from tests.support.kube.operation_objects import operation

SECRET = "{}.acid-demo.credentials.postgresql.acid.zalan.do"
APP = SECRET.format("app")
USERS = {"users": {"app": [], "owner": [], "group": ["nologin"]}, "databases": {"shop": "owner"}}
ALL_ROLES = {"enable_password_rotation": True}
BY_LOGIN = {"usersWithSecretRotation": ["app"]}
IN_PLACE = {"usersWithInPlaceSecretRotation": ["app"]}


def running(spec: dict[str, Any], **options: Any) -> World:
    """Return a running cluster with all its roles and rotation dates."""
    cluster = make_cluster([LEADER, REPLICA], spec={**USERS, **spec}, options=options)
    world = World(cluster.observed, cluster.postgresql, cluster.config, NOW)
    world.observed = replace(world.observed, catalogs=bootstrapped(world))
    until_settled(world)
    return world


def happens(world: World, days: float = 0) -> list[str]:
    """The operator's steps after so many days."""
    world.now += timedelta(days=days)
    return [step.step.describe() for step in until_settled(world).steps]


def secret(world: World, role: str = "app") -> dict[str, str]:
    view = world.observed.child("Secret", SECRET.format(role))
    assert isinstance(view, SecretObject)
    return {key: value.reveal() for key, value in view.data.items() if key.startswith(("username", "next"))}


def write(world: World, role: str = "app", **data: str) -> None:
    """A user, or another operator, wrote it."""
    view = world.observed.child("Secret", SECRET.format(role))
    assert isinstance(view, SecretObject)
    changed = {**view.data, **{key: Secret(value) for key, value in data.items()}}
    world.put("Secret", msgspec.structs.replace(view, data=changed))


def has(world: World, *roles: RoleFacts) -> None:
    catalogs = world.observed.catalogs
    assert isinstance(catalogs, Catalogs)
    changed = {**catalogs.roles, **{role.name: role for role in roles}}
    world.observed = replace(world.observed, catalogs=replace(catalogs, roles=changed))


def previous(name: str, **more: Any) -> RoleFacts:
    return RoleFacts(name, frozenset({"LOGIN", "INHERIT"}), member_of=(Membership("app"),), **more)


def test_the_database_accepts_a_new_login_before_the_secret_names_it() -> None:
    world = running(BY_LOGIN)
    assert secret(world) == {"username": "app", "nextRotation": "2026-05-31T12:00:00Z"}
    has(world, replace(world.observed.catalogs.roles["app"], settings={"work_mem": "8MB"}))  # type: ignore[union-attr]
    assert happens(world, days=89) == []
    assert happens(world, days=1) == [
        "generate a password for login app260531 of role/app",
        "create role/app260531 LOGIN with a password",
        "make role/app260531 member of role/app",
        "set role of role/app260531 to app",
        "set work_mem of role/app260531 to 8MB",
        "copy the connection limit and expiry of role/app to role/app260531",
        f"publish the new password of login app260531 on Secret/{APP}",
    ]
    assert secret(world)["username"] == "app260531"
    assert secret(world)["nextRotation"].startswith("2026-08-29T12:0")


def test_a_role_that_keeps_its_name_gets_its_password_in_the_database_first() -> None:
    world = running(IN_PLACE)
    assert happens(world, days=91) == [
        "generate a password for role/app",
        "alter role/app: password",
        f"publish the new password of login app on Secret/{APP}",
    ]


def test_pods_are_marked_before_and_recreated_after_the_password_that_they_log_in_with_changed() -> None:
    """The Zalando operator renames system roles in this list, which locks its pods out (spec lifecycle W-22)."""
    world = running({"usersWithSecretRotation": ["postgres"]})
    assert happens(world, days=91) == [
        "generate a password for role/postgres",
        "ask for a rolling update on Pod/acid-demo-0",
        "ask for a rolling update on Pod/acid-demo-1",
        "alter role/postgres: password",
        f"publish the new password of login postgres on Secret/{SECRET.format('postgres')}",
        "recreate Pod/acid-demo-1",
        "switch over from acid-demo-0 to acid-demo-1",
        "recreate Pod/acid-demo-0",
    ]


def test_pooler_pods_are_replaced_after_a_rotation_of_their_login() -> None:
    world = running({"enableConnectionPooler": True, "usersWithSecretRotation": ["pooler"]})
    steps = happens(world, days=91)
    assert steps[-3] == f"publish the new password of login pooler260601 on Secret/{SECRET.format('pooler')}"
    assert steps[-1] == "apply Deployment/acid-demo-pooler"


@pytest.mark.parametrize(
    ("spec", "options", "rotating"),
    [
        ({}, {}, []),
        ({}, ALL_ROLES, ["app"]),
        ({"usersIgnoringSecretRotation": ["app"]}, ALL_ROLES, []),
        ({"usersIgnoringSecretRotation": ["app"], **BY_LOGIN, **IN_PLACE}, {}, []),
        ({"usersWithSecretRotation": ["owner"]}, {}, ["owner"]),
        ({"standby": {"standby_host": "elsewhere"}, **BY_LOGIN}, ALL_ROLES, []),
        (BY_LOGIN, {"enable_database_access": False}, []),
        ({"usersWithSecretRotation": ["group"]}, {}, []),
    ],
    ids=str,
)
def test_roles_that_rotate(spec: dict[str, Any], options: dict[str, Any], rotating: list[str]) -> None:
    world = running(spec, **options)
    roles = ("app", "owner", "group", "postgres", "standby")
    assert [role for role in roles if "nextRotation" in secret(world, role)] == rotating


def test_zalando_rotation_dates_are_kept_and_a_shorter_interval_moves_them() -> None:
    world = running({}, **ALL_ROLES)
    write(world, username="app260101", nextRotation="2026-03-05T09:30:00Z")
    has(world, previous("app260101", password_fits=True))
    assert happens(world, days=2) == [
        "alter role/app260101: password",  # its verifier is not known here
        f"update the connection keys on Secret/{APP}",
    ]
    assert happens(world, days=1)[0] == "generate a password for login app260305 of role/app"
    write(world, nextRotation="2027-03-05T09:30:00Z")
    assert [step.partition("T12:")[0] for step in happens(world)] == ["set the next rotation to 2026-06-03"]


def test_a_role_that_no_longer_rotates_gets_its_own_name_back() -> None:
    world = running({})
    write(world, username="app260101", nextRotation="2026-04-01T00:00:00Z")
    has(world, previous("app260101"))
    assert [step for step in happens(world) if "connection keys" not in step][-3:] == [
        "generate a password for role/app",
        "alter role/app: password",
        f"publish the new password of login app on Secret/{APP}",
    ]
    assert secret(world) == {"username": "app", "nextRotation": ""}


def test_previous_logins_are_dropped_after_the_retention_and_their_objects_stay() -> None:
    """180 days before 2 March is 3 September."""
    world = running(BY_LOGIN, password_rotation_user_retention=180)
    has(
        world,
        previous("app250902", owns_in=frozenset({"shop", "postgres"})),
        previous("app250903"),
        previous("app250101", needed_in=frozenset({"shop"})),
        RoleFacts("app250102", frozenset({"LOGIN"})),  # a personal role, not a member of app
        previous("app259999"),
    )
    assert happens(world) == [
        "reassign objects of role/app250902 in database/postgres to role/app",
        "reassign objects of role/app250902 in database/shop to role/app",
        "drop role/app250902",
    ]
    assert lines(plan_cluster(world.cluster), "expired logins") == [
        "drop role/app250101 is held back: it has its own privileges or default privileges in database shop; "
        "revoke them with DROP OWNED. Until then it can log in, unless you run ALTER ROLE … NOLOGIN"
    ]


def test_a_late_rotation_keeps_the_login_that_applications_use() -> None:
    world = running(BY_LOGIN, password_rotation_user_retention=180)
    happens(world, days=91)
    assert any(step.startswith("publish the new password") for step in happens(world, days=182))
    assert happens(world, days=44) == []
    assert happens(world, days=2) == ["drop role/app260601"]


def test_a_login_outlasts_a_short_retention_by_two_intervals_and_the_time_to_read_the_secret() -> None:
    """The Zalando operator doubles the interval too, but drops the login in the pass that replaces it."""
    for days, kept_for in ((30, 20), (10, 5)):
        world = running(BY_LOGIN, password_rotation_interval=days, password_rotation_user_retention=days)
        has(world, previous("app260121"))  # 40 days old
        write(world, username="app260121", nextRotation="2026-03-01T00:00:00Z")
        assert "drop role/app260121" not in happens(world) + happens(world, days=kept_for - 1)
        assert "drop role/app260121" in happens(world, days=2)


def test_an_expired_login_that_cannot_be_dropped_is_disabled() -> None:
    world = running(BY_LOGIN)
    happens(world, days=91)
    has(world, previous("app250101", needed_in=frozenset({"shop"})))
    assert happens(world, days=89) == []
    assert {"alter role/app250101: NOLOGIN", "remove the original password of role/app"} <= {*happens(world, days=2)}


def test_a_role_that_never_rotated_has_no_previous_logins() -> None:
    world = running({})
    has(world, previous("app200101"))
    assert happens(world) == []


def test_a_login_whose_name_is_taken_or_too_long_is_not_created() -> None:
    long = "a" * 58
    world = running({"users": {"app": [], "app260601": [], long: []}}, **ALL_ROLES)
    assert [step for step in happens(world, days=91) if "app2606" in step and "generate" in step] == [
        "generate a password for login app260601260601 of role/app260601"
    ]
    held = lines(plan_cluster(world.cluster), "rotation")
    assert f"rotate role/{long} is held back: {long}260601 is too long for a role name; rotate it in place" in (held)
    assert "rotate role/app is held back: app260601 is the name of another role; rename that one" in held


def ask(world: World, **arguments: str) -> None:
    request = operation("Rotate", **arguments)
    request["metadata"]["namespace"] = "pg-demo"
    world.put("PostgresOperation", decoded(request))


def outcome(world: World) -> str:
    (request,) = world.observed.operations or ()
    return f"{request.status.phase}: {request.status.message}"


@pytest.mark.parametrize(
    ("spec", "arguments", "expected"),
    [
        (BY_LOGIN, {}, "Succeeded: new passwords are in the Secrets: app as app260302"),
        ({}, {"role": "owner"}, "Succeeded: new passwords are in the Secrets: owner"),
        ({}, {}, "Failed: no role of this cluster has rotation enabled; specify a role"),
        ({}, {"role": "ghost"}, "Failed: there is no role ghost with a Secret"),
        ({}, {"role": "group"}, "Failed: group does not log in according to the manifest"),
    ],
    ids=str,
)
def test_a_manual_rotation_runs_at_once(spec: dict[str, Any], arguments: dict[str, str], expected: str) -> None:
    world = running(spec)
    ask(world, **arguments)
    happens(world)
    assert outcome(world) == expected


def give_to_tenant(world: World, role: str, database: str) -> None:
    catalogs = world.observed.catalogs
    assert isinstance(catalogs, Catalogs)
    tenants = {role: TenantRecord(Key("wiki", "main"), database, role)}
    databases = {**catalogs.databases, database: DatabaseFacts(database, role)}
    world.observed = replace(world.observed, catalogs=replace(catalogs, tenants=tenants, databases=databases))


HELD = "role owner and database shop belong to PostgresDatabase wiki/main. To fix: use another name."


@pytest.mark.parametrize(
    ("rotated", "arguments", "expected"),
    [
        (["app", "owner"], {}, f"Succeeded: new passwords are in the Secrets: app as app260302. Skipped owner: {HELD}"),
        (["owner"], {}, f"Failed: Skipped owner: {HELD}"),
        ([], {"role": "owner"}, f"Failed: {HELD}"),
    ],
    ids=["others", "no other", "by name"],
)
def test_the_role_of_a_tenant_is_not_rotated(rotated: list[str], arguments: dict[str, str], expected: str) -> None:
    world = running({"usersWithSecretRotation": rotated})
    give_to_tenant(world, "owner", "shop")
    ask(world, **arguments)
    steps = happens(world)
    assert outcome(world).startswith(expected)
    assert [step for step in (*steps, *happens(world, days=91)) if "role/owner" in step] == []


def test_a_begun_rotation_creates_no_login_for_the_role_of_a_tenant() -> None:
    world = running({"usersWithSecretRotation": ["owner"]})
    write(world, "owner", nextUsername="owner260302", nextPassword="next")
    give_to_tenant(world, "owner", "shop")
    assert happens(world) == []
    (held,) = plan_cluster(world.cluster).blocked
    assert str(held).startswith(f"let role/owner260302 stand in for role/owner is held back: {HELD}")


def test_a_membership_that_a_tenant_holds_back_delays_no_new_password() -> None:
    world = running({**IN_PLACE, "userOptions": {"app": {"memberOf": ["owner"]}}})
    has(world, replace(world.observed.catalogs.roles["app"], member_of=()))  # type: ignore[union-attr]
    give_to_tenant(world, "owner", "shop")
    assert happens(world, days=91)[-1] == f"publish the new password of login app on Secret/{APP}"


def test_a_tenant_that_holds_back_many_steps_is_named_once() -> None:
    world = running({"preparedDatabases": {"old": {"defaultUsers": True}}})
    world.observed = replace(world.observed, catalogs=bootstrapped(world))
    give_to_tenant(world, "old_owner", "old")
    assert sum("PostgresDatabase wiki/main" in item.because for item in plan_cluster(world.cluster).blocked) == 1


def test_a_second_rotation_on_one_day_makes_another_login() -> None:
    world = running(BY_LOGIN)
    for login in ("app260302", "app260303"):
        ask(world)
        happens(world)
        assert secret(world)["username"] == login


def test_an_interrupted_operation_restarts_the_rotation_exactly_once() -> None:
    world = running(BY_LOGIN)
    ask(world)
    written, draw = plan_cluster(world.cluster).effects
    assert written.describe().startswith("set the phase to Running")
    take_effect(world, written)
    assert [step.describe() for step in plan_cluster(world.cluster).effects] == [draw.describe()]
    take_effect(world, draw)
    assert draw.describe() not in happens(world)


@pytest.mark.parametrize("spec", [BY_LOGIN, IN_PLACE, {"usersWithSecretRotation": ["postgres"]}], ids=str)
def test_a_crash_after_any_step_gives_the_same_result(spec: dict[str, Any]) -> None:
    """``tests/system/crash`` covers crashes within a step, on real servers."""
    role = next(iter(spec.values()))[0]
    total = len(happens(running(spec), days=91))
    for survived in range(1, total):
        world, left = running(spec), survived
        world.now += timedelta(days=91)
        while left:
            steps = plan_cluster(world.cluster).effects[:left]
            for step in steps:
                take_effect(world, step)
            settle(world)
            left -= len(steps)
        happens(world)
        assert secret(world, role)["username"] == ("app260601" if spec is BY_LOGIN else role), survived
        assert secret(world, role).keys() == {"username", "nextRotation"}, survived
        assert lines(plan_cluster(world.cluster)) == [], survived


def test_a_required_certificate_ends_all_passwords_of_the_role() -> None:
    world = running(
        {"enableServerCertificate": True, "enableConnectionPooler": True, "clientCertificates": {"app": {}}}
    )
    write(world, username="app260301", nextRotation="2026-05-30T12:00:00Z")
    has(world, previous("app260201"), previous("app260301", password_fits=True))
    assert {"alter role/app260201: NOLOGIN", "alter role/app260301: NOLOGIN"} <= set(happens(world))
    assert secret(world)["username"] == "app"
    assert "NOT IN ('app')" in desired_lookup(world.cluster.context).source


def hand_to_controller(world: World) -> None:
    view = world.observed.secrets[APP]
    owners = (OwnerReference(kind="ExternalSecret", name="vault", controller=True),)
    metadata = msgspec.structs.replace(view.metadata, owner_references=owners)
    world.put("Secret", msgspec.structs.replace(view, metadata=metadata))


@pytest.mark.parametrize("spec", [{}, BY_LOGIN, IN_PLACE], ids=str)
def test_a_secret_of_another_controller_is_not_rotated(spec: dict[str, Any]) -> None:
    world = running(spec, **ALL_ROLES)
    hand_to_controller(world)
    assert happens(world, days=91) == []
    why = "ExternalSecret/vault controls the Secret of app; change the password there"
    listed = [f"rotate role/app is held back: {why}, and remove the role from the manifest's rotation lists"]
    assert lines(plan_cluster(world.cluster), "rotation") == (listed if spec else [])
    ask(world, role="app")
    happens(world)
    assert outcome(world) == f"Failed: {why}"


def test_a_begun_rotation_ends_in_a_secret_of_another_controller() -> None:
    """The database may already have the next password."""
    world = running({})
    hand_to_controller(world)
    write(world, nextUsername="app", nextPassword="next")
    assert f"publish the new password of login app on Secret/{APP}" in happens(world)
