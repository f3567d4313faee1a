"""Infrastructure roles from the Secrets and ConfigMaps that the configuration names (spec api 4.3)."""

from __future__ import annotations

from typing import Any

from pgherd.desired.databases.infrastructure_roles import RoleSource, infrastructure_roles, role_definitions
from pgherd.desired.databases.roles import desired_roles
from pgherd.desired.databases.secrets import RoleOrigin, role_secrets
from pgherd.facts.named_objects import InfrastructureRole
from pgherd.facts.secret import Secret
from tests.pgherd.desired.contexts import configuration, context, manifest


def source(configmap: dict[str, str] | None = None, **secret: str) -> RoleSource:
    return RoleSource({key: Secret(value) for key, value in secret.items()}, configmap)


ONE = {"secretname": "roles", "userkey": "u", "passwordkey": "p", "rolekey": "r"}


def read(sources: dict[str, RoleSource], **options: Any) -> dict[str, InfrastructureRole]:
    found = infrastructure_roles(configuration(**options), sources)
    assert found.complaints == ()
    return dict(found.roles)


def test_one_role_in_a_secret() -> None:
    options = {"infrastructure_roles_secrets": [ONE]}
    assert read({"roles": source(u="robot", p="x", r="admins")}, **options) == {
        "robot": InfrastructureRole(password=Secret("x"), member_of=("admins",))
    }
    defaults = {**ONE, "defaultuservalue": "dflt", "defaultrolevalue": "group"}
    assert read({"roles": source(p="x")}, infrastructure_roles_secrets=[defaults]) == {
        "dflt": InfrastructureRole(password=Secret("x"), member_of=("group",))
    }


def test_numbered_keys_up_to_the_first_gap() -> None:
    secret = source(user1="a", password1="1", inrole1="g", user2="b", password2="2", user4="d", password4="4")
    assert read({"old": secret}, infrastructure_roles_secret_name="old") == {
        "a": InfrastructureRole(password=Secret("1"), member_of=("g",)),
        "b": InfrastructureRole(password=Secret("2")),
    }


def test_a_configmap_extends_and_overrides_the_secret() -> None:
    text = "{inrole: [x, y], user_flags: [createdb], db_parameters: {log_statement: all, statement_timeout: 7}}"
    sources = {"roles": source({"robot": text, "second": "admin_role: admin"}, u="robot", p="1", robot="2", second="3")}
    assert read(sources, infrastructure_roles_secrets=[ONE]) == {
        "robot": InfrastructureRole(
            password=Secret("2"),
            flags=("createdb",),
            member_of=("x", "y"),
            settings={"log_statement": "all", "statement_timeout": "7"},
        ),
        "second": InfrastructureRole(password=Secret("3"), admin="admin"),
    }


def test_an_incomplete_role_is_named_and_blocks_nothing() -> None:
    config = configuration(
        infrastructure_roles_secrets=[ONE, {**ONE, "secretname": "missing"}, {**ONE, "secretname": "good"}]
    )
    sources = {"roles": source({"x": "[", "y": "a: b"}, u="robot", x="topsecret"), "good": source(u="ok", p="1")}
    found = infrastructure_roles(config, sources)
    assert list(found.roles) == ["ok"]
    assert [str(complaint) for complaint in found.complaints] == [
        "infrastructure role robot: has no password (key p) in Secret roles, so it is not created",
        "infrastructure role x: cannot be read from ConfigMap roles; "
        "write YAML with inrole, user_flags, db_parameters and admin_role",
        "infrastructure role y: is in ConfigMap roles and has no password; add the key y to Secret roles",
        "infrastructure roles: Secret missing does not exist; create it, or correct the name in the configuration",
    ]
    assert "topsecret" not in repr(found) + repr(sources)


def test_a_definition_that_gives_no_role_is_named() -> None:
    nameless, without_key = {"userkey": "u"}, {"secretname": "roles", "passwordkey": "p"}
    config = configuration(infrastructure_roles_secrets=[nameless, without_key], infrastructure_roles_secret_name="old")
    result = infrastructure_roles(config, {"roles": source(u="robot", p="x"), "old": source(user="a")})
    assert result.roles == {}
    assert [str(complaint) for complaint in result.complaints] == [
        "configuration.kubernetes.infrastructure_roles_secrets[0]: defines no role: it names no Secret; add secretname",
        "infrastructure roles: Secret roles defines none: the configuration names no userkey and no defaultuservalue, "
        "and no ConfigMap of the same name describes one",
        "infrastructure roles: Secret old defines none: the Secret has no key user1, "
        "and no ConfigMap of the same name describes one",
    ]


def test_definitions_are_read_in_order() -> None:
    config = configuration(
        infrastructure_roles_secrets=[ONE, {"defaultuservalue": "x"}], infrastructure_roles_secret_name="old"
    )
    assert [one.secretname for one in role_definitions(config)] == ["roles", "old"]


def test_infrastructure_roles_get_a_secret() -> None:
    roles = {
        "robot": InfrastructureRole(password=Secret("x"), flags=("createdb",), member_of=("g",), settings={"a": "b"}),
        "app": InfrastructureRole(password=Secret("y")),
        "postgres": InfrastructureRole(password=Secret("never")),
        "Bad-": InfrastructureRole(password=Secret("z")),
    }
    ctx = context(manifest(users={"app": ["superuser"]}), infrastructure_roles=roles)
    desired = desired_roles(ctx)
    robot = desired.roles["robot"]
    assert (robot.origin, robot.flags, robot.member_of, robot.settings) == (
        RoleOrigin.INFRASTRUCTURE,
        frozenset({"CREATEDB", "LOGIN"}),
        ("g",),
        {"a": "b"},
    )
    assert desired.roles["app"].origin is RoleOrigin.INFRASTRUCTURE, "it outranks the manifest"
    assert desired.roles["app"].flags == {"LOGIN"}
    assert desired.roles["postgres"].origin is RoleOrigin.SYSTEM
    assert [str(fault).partition(";")[0] for fault in desired.faults] == ["infrastructure role Bad-: not a role name"]
    assert [one.role for one in role_secrets(ctx) if one.origin is RoleOrigin.INFRASTRUCTURE] == [
        "Bad-",
        "app",
        "robot",
    ]
