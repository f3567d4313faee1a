"""Roles that share a database: members of prepared roles, and tenants that get a database of the manifest."""

from __future__ import annotations

import re
from typing import Any

import pytest

from tests.pgherd.postgres.rights.installation import Installation
from tests.pgherd.postgres.rights.judge import rights

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("rights")]

SHOP = {"preparedDatabases": {"shop": {"defaultUsers": True}}}
ASSIGNED = {"tenants": {"namespaces": ["git"], "assign": {"shop": "git/main"}}}
ACTING = {"memberOf": ["shop_owner_user"], "settings": {"role": "shop_owner_user"}}
PATH = "SHOW search_path"


def with_second(**options: Any) -> dict[str, Any]:
    return {**SHOP, "users": {"second": []}, "userOptions": {"second": options}}


async def test_a_second_login_shares_the_tables_of_the_application(cluster: Installation) -> None:
    await cluster.apply(**with_second(**ACTING))
    application, second = (cluster.secrets()[role] for role in ("shop_owner_user", "second"))
    cluster.run("CREATE TABLE orders ()", "shop", application)
    cluster.run("ALTER TABLE orders ADD note text; CREATE TABLE items ()", "shop", second)
    cluster.run("ALTER TABLE items ADD note text", "shop", application)
    assert cluster.run(PATH, "postgres", second) == '"$user", public'

    await cluster.apply(**with_second(memberOf=["shop_reader"]))
    assert cluster.run(PATH, "shop", second) == '"$user", public, data'
    await cluster.apply(**with_second(memberOf=["shop_reader"], settings={"search_path": "mine"}))
    assert cluster.run(PATH, "shop", second) == "mine"
    cluster.run("ALTER ROLE second IN DATABASE shop SET search_path = manual")
    await cluster.apply(**with_second(**ACTING))
    assert cluster.run(PATH, "shop", second) == "manual"


async def test_no_new_table_hides_those_that_a_second_login_has_created(cluster: Installation) -> None:
    await cluster.apply(**SHOP, users={"second": []})
    second = cluster.secrets()["second"]
    cluster.run("GRANT shop_owner_user TO second; ALTER ROLE second SET role = shop_owner_user")
    cluster.run("CREATE TABLE items ()", "shop", second)
    await cluster.apply(**with_second(**ACTING))
    assert cluster.run(PATH, "shop", second) == '"$user", public, data'

    [difference] = cluster.differences()
    assert difference.startswith("role second creates tables in schema public, and shop_owner_user in data. To fix:")
    cluster.run("ALTER TABLE items SET SCHEMA data", "shop", second)
    path = re.findall(r"settings\.search_path to '(.*)'", difference)[0]
    await cluster.apply(**with_second(**ACTING | {"settings": {"role": "shop_owner_user", "search_path": path}}))
    cluster.run("CREATE TABLE orders ()", "shop", second)
    cluster.run("TRUNCATE items, orders", "shop", cluster.secrets()["shop_owner_user"])
    assert cluster.differences() == []


async def test_a_login_that_cannot_act_as_the_listed_role_is_named(cluster: Installation) -> None:
    await cluster.apply(**with_second(settings=ACTING["settings"]))
    [difference] = cluster.differences()
    assert difference.endswith("To fix: add shop_owner_user to spec.userOptions.second.memberOf")
    await cluster.apply(**with_second(**ACTING))
    assert cluster.differences() == []


async def test_a_grant_on_all_tables_covers_the_first_one_at_once(cluster: Installation) -> None:
    grant = {"role": "reports", "database": "shop", "schema": "data", "tables": ["*"], "privileges": ["SELECT"]}
    await cluster.apply(**SHOP, users={"reports": []}, grants=[grant])
    cluster.run("CREATE TABLE orders ()", "shop", cluster.secrets()["shop_owner_user"])
    assert "shop: read orders" in rights(cluster.server, cluster.secrets()["reports"], ["shop"])


async def test_a_prepared_database_is_handed_over_with_one_printed_fix(cluster: Installation) -> None:
    await cluster.apply(**SHOP)
    previous = cluster.secrets()["shop_owner_user"]
    cluster.run("CREATE TABLE orders (id serial)", "shop", previous)
    cluster.run("CREATE DATABASE other OWNER shop_owner_user")
    cluster.run("CREATE ROLE guest; GRANT shop_owner TO guest GRANTED BY admin")
    await cluster.apply(**ASSIGNED)

    answer = await cluster.serve("git/main")
    assert answer.startswith("NameTaken: database shop cannot be handed over, because its owner shop_owner has a")
    cluster.run(answer.partition("must run in database shop: ")[2], "shop")
    assert await cluster.serve("git/main") == "Available"
    cluster.shared.run("git/main", "ALTER TABLE orders ADD note text; INSERT INTO orders DEFAULT VALUES")
    assert rights(cluster.server, previous, ["shop"]) == set()
    assert cluster.run("SELECT datdba::regrole FROM pg_database WHERE datname = 'other'") == "shop_owner_user"


async def test_a_tenant_learns_what_an_earlier_hand_over_has_left(cluster: Installation) -> None:
    await cluster.apply(users={"forge": []}, databases={"shop": "forge"})
    await cluster.apply(**ASSIGNED)
    assert await cluster.serve("git/main") == "Available"
    cluster.run("CREATE ROLE old IN ROLE forge; CREATE TABLE orders (); ALTER TABLE orders OWNER TO old", "shop")
    assert await cluster.serve("git/main") == (
        "Available: objects of role old are not this login's, and role old has access as a member of forge. To fix: "
        "the owner of cluster default/acid-demo must run in database shop: REASSIGN OWNED BY old TO forge; "
        "REVOKE forge FROM old;"
    )
    tenant = await cluster.serve_with_fixes("git/main")
    assert "shop: alter orders" in rights(cluster.server, tenant, ["shop"])


async def test_taking_a_hand_over_back_harms_no_tenant_until_the_printed_take_over(cluster: Installation) -> None:
    spec = {**SHOP, "users": {"reports": []}}
    await cluster.apply(**spec)
    await cluster.apply(**ASSIGNED)
    tenant = await cluster.serve_with_fixes("git/main")
    await cluster.apply(**spec)
    assert cluster.differences() == []
    assert "shop: log in" in rights(cluster.server, tenant, ["shop"])

    cluster.shared.delete("git/main")
    cluster.run(cluster.blocked[0].partition("delete that object and run ")[2])
    await cluster.settle()
    assert cluster.blocked == []
    assert rights(cluster.server, tenant, ["shop"]) == set()
