"""Desired databases, and the steps that they need in the catalogs."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pgherd.desired.databases.databases import DesiredDatabase, DesiredDatabases, desired_databases
from pgherd.desired.databases.guests import Guests
from pgherd.desired.databases.roles import DesiredRole, DesiredRoles, desired_roles
from pgherd.desired.databases.secrets import RoleOrigin
from pgherd.facts.databases.catalogs import Catalogs, DatabaseFacts, RoleFacts
from pgherd.facts.records.inheritance import EarlierDefault, Inheritance
from pgherd.facts.secret import Secret
from pgherd.plan.databases.access_steps import AdmitToPublicSchema
from pgherd.plan.databases.databases import database_changes
from pgherd.plan.databases.guests import AT_ONCE, guest_changes
from pgherd.plan.databases.sql_steps import AlterDatabaseOwner, CreateDatabase
from pgherd.plan.plan import Blocked
from pgherd.plan.steps import Impact
from tests.pgherd.plan.demo_context import context

OWNER = DesiredRole(name="zalando", origin=RoleOrigin.MANIFEST, flags=frozenset({"LOGIN"}), password=Secret("x"))
ROLES = DesiredRoles(roles={"zalando": OWNER})
FOO = DesiredDatabases((DesiredDatabase("foo", "zalando", "spec.databases.foo"),))


def catalogs(*databases: DatabaseFacts, roles: tuple[str, ...] = ()) -> Catalogs:
    return Catalogs(
        server_version=170000,
        roles={name: RoleFacts(name, frozenset()) for name in roles},
        databases={database.name: database for database in databases},
    )


def test_databases_of_the_manifest() -> None:
    ctx = context({"databases": {"foo": "zalando", "Bar_1": "postgres"}})
    found = desired_databases(ctx, desired_roles(ctx))
    assert found.faults == ()
    assert [(database.name, database.owner) for database in found.databases] == [
        ("foo", "zalando"),
        ("Bar_1", "postgres"),
    ]


@pytest.mark.parametrize("name", ["1a", "-a", "", "a b", 'a"; DROP', "x" * 64, "ä"])
def test_a_bad_name_skips_only_its_database(name: str) -> None:
    ctx = context({"databases": {name: "zalando", "foo": "zalando"}})
    found = desired_databases(ctx, desired_roles(ctx))
    assert [database.name for database in found.databases] == ["foo"]
    assert [fault.path for fault in found.faults] == [f"spec.databases.{name}"]


def test_an_unknown_owner_leaves_its_database_out() -> None:
    ctx = context({"databases": {"foo": "ghost"}})
    found = desired_databases(ctx, desired_roles(ctx))
    assert found.databases == ()
    assert "add ghost to spec.users" in str(found.faults[0])


def test_missing_database_is_created() -> None:
    assert list(database_changes(FOO, ROLES, catalogs())) == [
        CreateDatabase(reason="it does not exist, and spec.databases.foo names it", database="foo", owner="zalando")
    ]


def test_the_owner_of_a_database_is_changed() -> None:
    (step,) = database_changes(FOO, ROLES, catalogs(DatabaseFacts("foo", "other")))
    reason = "it belongs to other, and spec.databases.foo says zalando"
    assert step == AlterDatabaseOwner(reason=reason, database="foo", owner="zalando", previous="other")
    assert step.impact is Impact.OWNER
    assert step.describe().endswith("other keeps its tables until you run there: REASSIGN OWNED BY other TO zalando")


def test_nothing_to_do() -> None:
    mine, foreign = DatabaseFacts("foo", "zalando"), DatabaseFacts("foreign", "other")
    assert list(database_changes(FOO, ROLES, catalogs(mine, foreign))) == []


def test_owner_that_cannot_be_created_yet() -> None:
    waiting = DesiredRoles(
        roles={"zalando": DesiredRole(name="zalando", origin=RoleOrigin.MANIFEST, flags=frozenset({"LOGIN"}))}
    )
    assert list(database_changes(FOO, waiting, catalogs())) == [
        Blocked("spec.databases.foo", "its owner zalando does not exist yet", read_again=True)
    ]
    assert len(list(database_changes(FOO, waiting, catalogs(roles=("zalando",))))) == 1


def test_only_a_cluster_that_keeps_the_earlier_default_creates_open_databases() -> None:
    new = context({"users": {"zalando": [], "foo_user": []}, "databases": {"foo": "zalando"}})
    adopted = replace(new, inherited=Inheritance(defaults=(EarlierDefault.OPEN_DATABASES,)))
    closed, kept = (next(database_changes(desired_databases(ctx, ROLES), ROLES, catalogs())) for ctx in (new, adopted))
    assert isinstance(closed, CreateDatabase)
    assert closed.guests == {"admin", "foo_user", "robot_zmon", "standby", "zalandos"}
    assert kept == replace(closed, guests=None)


def test_before_version_15_the_schema_public_is_closed_first_and_follows_the_owner() -> None:
    desired, old = replace(FOO, guests=Guests()), replace(catalogs(), server_version=140000)
    (creation,) = database_changes(desired, ROLES, old)
    assert isinstance(creation, CreateDatabase)
    assert creation.is_closed
    existing = replace(old, databases={"foo": DatabaseFacts("foo", "other", guests=frozenset())})
    assert list(map(type, database_changes(desired, ROLES, existing))) == [AdmitToPublicSchema, AlterDatabaseOwner]


def test_no_transaction_admits_more_guests_than_the_server_can_lock() -> None:
    names = frozenset(f"u{number}" for number in range(2 * AT_ONCE + 1))
    ctx = context({"users": {name: [] for name in ("zalando", *names)}, "databases": {"foo": "zalando"}})
    (creation,) = database_changes(desired_databases(ctx, ROLES), ROLES, catalogs())
    assert isinstance(creation, CreateDatabase)
    assert len(creation.guests or ()) == AT_ONCE
    steps = list(guest_changes(ctx, catalogs(DatabaseFacts("foo", "zalando", guests=frozenset())), names))
    assert [len(step.granted) for step in steps] == [AT_ONCE, AT_ONCE, 1]
    assert steps[-1].recorded == names
