"""Roles that share a database: members of prepared roles, and tenants that get a database of the manifest."""

from __future__ import annotations

import re
from typing import Any

import pytest

from pgherd.plan.databases.prepared_paths import REPLACED_PATH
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


def with_path(path: str, **options: Any) -> dict[str, Any]:
    return {**SHOP, "userOptions": {"shop_owner_user": {"settings": {"search_path": path}, **options}}}


async def test_a_removed_search_path_gives_way_to_the_previous_one(cluster: Installation) -> None:
    def path() -> str:
        return str(cluster.run(PATH, "shop", cluster.secrets()["shop_owner_user"]))

    await cluster.apply(**with_path("public"))
    await cluster.apply(**SHOP)
    assert path() == '"$user", data'

    cluster.run("ALTER ROLE shop_owner_user SET search_path = mine, data")
    for listed in ("public", '"It\'s", public'):
        await cluster.apply(**with_path(listed))
        assert path() == listed
    await cluster.apply(**with_path("public", memberOf=["shop_owner_user"]))
    assert cluster.blocked, "the entry is not skipped"
    assert path().startswith('"It\'s", public')
    await cluster.apply(**SHOP)
    assert path() == 'mine, data, "$user"'
    assert (
        cluster.run("SELECT count(*) FROM pg_db_role_setting WHERE setrole <> 0 AND setconfig::text LIKE '%pgherd%'")
        == 0
    )


@pytest.mark.parametrize(
    "statement", ["SET search_path = public, mine", f"RESET {REPLACED_PATH}"], ids=["SQL", "0.3.0"]
)
async def test_a_removal_keeps_a_search_path_from_another_source(cluster: Installation, statement: str) -> None:
    await cluster.apply(**with_path("public, mine" if "RESET" in statement else "public"))
    cluster.run(f"ALTER ROLE shop_owner_user {statement}")
    await cluster.apply(**SHOP)
    assert cluster.run(PATH, "shop", cluster.secrets()["shop_owner_user"]) == 'public, mine, "$user", data'


async def test_a_listed_search_path_puts_a_later_default_schema_first(cluster: Installation) -> None:
    await cluster.apply(**SHOP)
    login = cluster.secrets()["shop_owner_user"]
    later = {"preparedDatabases": {"shop": {"defaultUsers": True, "defaultSchema": "public"}}}
    await cluster.apply(**later)
    assert cluster.run("SELECT current_schema()", "shop", login) == "data"
    await cluster.apply(**with_path("public, data") | later)
    cluster.run("CREATE TABLE orders ()", "shop", login)
    assert cluster.run("SELECT schemaname FROM pg_tables WHERE tablename = 'orders'", "shop") == "public"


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
