"""Prepared databases: their roles, schemas and privileges, and the steps from the current state."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.desired.databases.databases import DesiredDatabase, desired_databases
from pgherd.desired.databases.prepared import prepared_databases
from pgherd.desired.databases.roles import DesiredRole, desired_roles
from pgherd.desired.databases.schemas import desired_schemas
from pgherd.desired.databases.secrets import RoleOrigin
from pgherd.facts.databases.catalogs import Catalogs, DatabaseFacts
from pgherd.facts.databases.contents import Contents
from pgherd.facts.databases.schemas import Creator, ExtensionFacts, Installable, SchemaFacts, Schemas
from pgherd.facts.unknown import Unknown
from pgherd.plan.databases.schemas import plan_schemas, schema_changes
from pgherd.plan.plan import Blocked
from tests.pgherd.plan.demo_context import context
from tests.pgherd.plan.worlds import LEADER, make_cluster

LOGIN = frozenset({"LOGIN"})


def roles(prepared: dict[str, Any], **config: dict[str, Any]) -> dict[str, DesiredRole]:
    found = desired_roles(context({"preparedDatabases": prepared}, config)).roles
    return {name: role for name, role in found.items() if role.origin is RoleOrigin.PREPARED}


def test_roles_of_a_database_and_of_its_schema() -> None:
    found = roles({"d": {"defaultUsers": True, "schemas": {"s": {}}}})
    assert {(name, role.flags, role.member_of, role.admin) for name, role in found.items()} == {
        ("d_owner", frozenset(), (), "admin"),
        ("d_reader", frozenset(), (), "d_owner"),
        ("d_writer", frozenset(), ("d_reader",), "d_owner"),
        ("d_owner_user", LOGIN, ("d_owner",), "admin"),
        ("d_reader_user", LOGIN, ("d_reader",), "d_owner"),
        ("d_writer_user", LOGIN, ("d_writer",), "d_owner"),
        ("d_s_owner", frozenset(), (), "d_owner"),
        ("d_s_reader", frozenset(), (), "d_s_owner"),
        ("d_s_writer", frozenset(), ("d_s_reader",), "d_s_owner"),
    }


def test_an_empty_section_means_one_database_named_like_the_cluster() -> None:
    ctx = context({"preparedDatabases": {}})
    assert desired_databases(ctx, desired_roles(ctx)).databases[1:] == (
        DesiredDatabase("acid_demo", "acid_demo_owner", "spec.preparedDatabases.acid_demo"),
    )
    assert set(desired_schemas(ctx)) == {"acid_demo"}
    assert desired_schemas(context({"preparedDatabases": None})) == {}


def test_order_of_keys_does_not_count() -> None:
    schemas = {"b": {}, "a": {}, "c": {"defaultRoles": False}}
    forth, back = ({"d": {"schemas": dict(order)}} for order in (schemas.items(), reversed(schemas.items())))
    assert roles(forth) == roles(back)
    assert roles(forth)["d_reader"].settings == {"search_path": '"$user", "a", "b", "c"'}
    assert desired_schemas(context({"preparedDatabases": forth})) == desired_schemas(
        context({"preparedDatabases": back})
    )


def test_owners_get_the_additional_owner_roles() -> None:
    found = roles({"d": {"defaultUsers": True}}, users={"additional_owner_roles": ["cron_admin"]})
    assert {name for name, role in found.items() if "cron_admin" in role.member_of} == {
        "d_owner",
        "d_owner_user",
        "d_data_owner",
    }


def test_a_database_of_both_lists_belongs_to_the_owner_that_is_written() -> None:
    ctx = context({"databases": {"d": "zalando"}, "preparedDatabases": {"d": {}}})
    assert [database.owner for database in desired_databases(ctx, desired_roles(ctx)).databases] == ["zalando"]


@pytest.mark.parametrize(
    ("prepared", "path", "problem"),
    [
        ({"1b": {}}, "spec.preparedDatabases.1b", "not a database name"),
        ({"x" * 60: {}}, f"spec.preparedDatabases.{'x' * 60}", "would be longer than 63 characters"),
        ({"d": {"schemas": {"x" * 60: {}}}}, f"spec.preparedDatabases.d.schemas.{'x' * 60}", "longer than 63"),
        ({"d": {"schemas": {"pg_x": {}}}}, "spec.preparedDatabases.d.schemas.pg_x", "belongs to PostgreSQL"),
        ({"the": {}}, "spec.preparedDatabases.the", "role the_owner belongs to the system"),
        ({"d": {"schemas": {"the": {}}}}, "spec.preparedDatabases.d.schemas.the", "role d_the_owner belongs"),
    ],
)
def test_an_impossible_item_skips_only_itself(prepared: dict[str, Any], path: str, problem: str) -> None:
    """The superuser may be called like an owner, whose members would then be superusers."""
    config: dict[str, dict[str, Any]] = {
        "users": {"super_username": "the_owner", "replication_username": "d_the_owner"}
    }
    found = prepared_databases(context({"preparedDatabases": {**prepared, "good": {}}}, config))
    assert [(fault.path, problem in fault.problem) for fault in found.faults] == [(path, True)]
    assert found.databases[-1].name == "good"


def test_a_hyphen_is_offered_only_where_it_is_allowed() -> None:
    found = prepared_databases(context({"preparedDatabases": {"1b": {}, "a-b": {"schemas": {"c-d": {}}}}}))
    assert {fault.path: "-" in fault.fix for fault in found.faults} == {
        "spec.preparedDatabases.1b": True,
        "spec.preparedDatabases.a-b.schemas.c-d": False,
    }


# --- from the current state

MINIMAL = {"d": {"schemas": {"s": {"defaultRoles": False}}}}


def changes(existing: Schemas | Unknown | None, prepared: dict[str, Any] | None = None, without: str = "") -> list[str]:
    """Steps with their reasons; ``existing`` is None for a database that does not exist."""
    ctx = context({"preparedDatabases": prepared or MINIMAL})
    databases = {} if existing is None else {"d": DatabaseFacts("d", "d_owner")}
    contents = (
        {} if existing is None else {"d": existing if isinstance(existing, Unknown) else Contents(schemas=existing)}
    )
    available = frozenset(desired_roles(ctx).roles) - {without}
    items = schema_changes(desired_schemas(ctx), Catalogs(180000, databases=databases, contents=contents), available)
    return [str(item) if isinstance(item, Blocked) else f"{item.describe()} ({item.reason})" for item in items]


def complete() -> Schemas:
    desired = desired_schemas(context({"preparedDatabases": MINIMAL}))["d"]
    return Schemas(
        schemas={schema.name: SchemaFacts(schema.owner, schema.granted) for schema in desired.schemas},
        defaults=desired.defaults,
    )


def test_a_new_database_gets_everything_in_the_same_pass() -> None:
    assert changes(None) == [
        "create schema s in database/d, owner d_owner "
        "(it does not exist, and spec.preparedDatabases.d.schemas needs it)",
        "grant on schema s of database/d: USAGE to d_reader, USAGE to d_writer "
        "(spec.preparedDatabases.d.schemas grants them access)",
        "share objects that d_owner creates in database/d with d_reader, d_writer "
        "(spec.preparedDatabases.d defines default privileges for objects of d_owner)",
        "share objects that d_owner creates in schema s of database/d with d_reader, d_writer "
        "(spec.preparedDatabases.d defines default privileges for objects of d_owner)",
    ]


def test_nothing_to_do() -> None:
    assert changes(complete()) == []


def test_additional_privileges_are_left_alone() -> None:
    there = complete()
    more = SchemaFacts("d_owner", there.schemas["s"].granted | {("stranger", "CREATE")})
    assert changes(replace(there, schemas={"s": more, "theirs": SchemaFacts("stranger")})) == []


def test_a_role_that_waits_for_its_secret_blocks_nothing() -> None:
    told = changes(None, without="d_reader")
    assert len(told) == 4
    assert not [line for line in told if "d_reader" in line]


def test_a_lost_default_privilege_is_granted_again() -> None:
    there = complete()
    creator = Creator("d_owner", "s")
    left = frozenset(one for one in there.defaults[creator] if one.role != "d_writer")
    assert changes(replace(there, defaults={**there.defaults, creator: left})) == [
        "share objects that d_owner creates in schema s of database/d with d_writer "
        "(spec.preparedDatabases.d defines default privileges for objects of d_owner)"
    ]


def test_objects_of_a_rotated_owner_are_shared_too() -> None:
    ctx = context({"preparedDatabases": {"d": {"defaultUsers": True}}}, d_owner_user="d_owner_user251217")
    creators = desired_schemas(ctx)["d"].creators
    assert creators == ("d_data_owner", "d_owner", "d_owner_user", "d_owner_user251217")


def test_a_database_that_cannot_be_read_is_named() -> None:
    assert changes(Unknown("no route")) == ["schemas and privileges in database/d is held back: no route"]


@pytest.mark.parametrize(
    ("existing", "expected"),
    [
        (ExtensionFacts("s", "1.0", "1.0"), []),
        (ExtensionFacts("s", "1.0", ""), []),
        (None, ["create extension e in schema s of database/d (it does not exist, and {} names it)"]),
        (
            ExtensionFacts("s", "1.0", "1.1"),
            ["update extension e of database/d to 1.1 (it has version 1.0, and the server has a newer one)"],
        ),
        (
            ExtensionFacts("public", "1.0", "1.0", relocatable=True),
            ["move extension e of database/d to schema s (it is in schema public, and {} says s)"],
        ),
        (
            ExtensionFacts("public", "1.0", "1.0"),
            ["{} is held back: it is in schema public and cannot be moved; specify public, or recreate it"],
        ),
    ],
)
def test_extensions(existing: ExtensionFacts | None, expected: list[str]) -> None:
    there = replace(complete(), extensions={"e": existing} if existing else {})
    source = "spec.preparedDatabases.d.extensions.e"
    assert changes(there, {"d": {**MINIMAL["d"], "extensions": {"e": "s"}}}) == [
        line.format(source) for line in expected
    ]


@pytest.mark.parametrize(("change", "is_held"), [({}, True), ({"dockerImage": "example.org/other:1"}, False)])
def test_an_extension_that_the_image_lacks_is_held_back(change: dict[str, Any], is_held: bool) -> None:
    spec = {"preparedDatabases": {"d": {"extensions": {"pgvector": "data"}}}}
    cluster = make_cluster([LEADER], spec=spec | change, was=spec)
    seen = replace(cluster.observed, catalogs=Catalogs(180001, installable={"vector": Installable()}))
    held = [item.because for item in plan_schemas(replace(cluster, observed=seen)) if isinstance(item, Blocked)]
    assert ["To fix: write vector," in because for because in held] == [True] * is_held


def test_an_extension_for_a_missing_schema() -> None:
    told = changes(complete(), {"d": {**MINIMAL["d"], "extensions": {"e": "nowhere"}}})
    assert told == [
        "spec.preparedDatabases.d.extensions.e is held back: database d has no schema nowhere; add it to schemas"
    ]


def test_prepared_extensions_are_ordered_by_dependency() -> None:
    ctx = context({"preparedDatabases": {"d": {"extensions": {"vchord": "data", "vector": "data"}}}})
    catalogs = Catalogs(180001, installable={"vchord": Installable(("vector",)), "vector": Installable()})
    steps = schema_changes(desired_schemas(ctx), catalogs, frozenset())
    assert [step.subject for step in steps] == ["extension/d.vector", "extension/d.vchord"]


def test_a_name_with_a_hyphen_yields_to_its_twin() -> None:
    assert set(desired_schemas(context({"preparedDatabases": {"a-b": {}, "a_b": {}, "c-d": {}}}))) == {"a_b", "c-d"}
