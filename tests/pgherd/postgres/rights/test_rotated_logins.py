"""A login that stands in for a role behaves like that role."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path
from urllib.parse import quote

import pytest

from tests.pgherd.controllers.tenants.shared_cluster import session
from tests.pgherd.postgres.rights.installation import INTERVAL, Installation
from tests.pgherd.postgres.rights.judge import Login, rights
from tests.support.clients.migration_tools import TOOLS

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("rights")]

SHOP = {"users": {"app": []}, "databases": {"shop": "app"}, "usersWithSecretRotation": ["app"]}
USES_ORDERS = {f"shop: {action} orders" for action in ("find", "read", "write", "alter")}
OWNER = "SELECT tableowner FROM pg_tables WHERE tablename = 'orders'"


async def rotated_by_a_release(cluster: Installation) -> None:
    """Leave a login that owns the table ``orders``."""
    await cluster.apply(**SHOP)
    cluster.rotate_as_released("app")
    cluster.run("CREATE TABLE orders (id serial)", "shop", cluster.secrets()["app"])


async def test_no_login_is_published_before_it_can_use_the_tables(cluster: Installation) -> None:
    await rotated_by_a_release(cluster)
    first = cluster.secrets()["app"]
    await cluster.settle()
    assert cluster.run("SELECT current_user", "shop", first) == cluster.run(OWNER, "shop") == first.user

    cluster.world.now += INTERVAL
    with session(cluster.server, dbname="shop") as report, report.transaction():
        report.execute("SELECT FROM orders")
        errors = [error for _ in range(3) for error in await cluster.one_pass()]
    assert errors[-1].endswith("if this lasts, end that transaction")
    assert cluster.secrets()["app"] == first

    await cluster.settle()
    second = cluster.secrets()["app"]
    assert second.user != first.user
    assert cluster.run("SELECT current_user", "shop", second) == cluster.run(OWNER, "shop") == "app"
    assert rights(cluster.server, first, ["shop"]) == rights(cluster.server, second, ["shop"]) >= USES_ORDERS


async def test_a_login_that_a_release_has_locked_out_gets_its_tables(cluster: Installation) -> None:
    await rotated_by_a_release(cluster)
    cluster.run("ALTER ROLE app NOINHERIT; GRANT CONNECT ON DATABASE shop TO PUBLIC")
    cluster.rotate_as_released("app")
    assert rights(cluster.server, cluster.secrets()["app"], ["shop"]) == {"shop: log in", "shop: find orders"}
    await cluster.apply(**SHOP | {"users": {"app": ["noinherit"]}})
    assert rights(cluster.server, cluster.secrets()["app"], ["shop"]) >= USES_ORDERS


async def test_the_role_gets_the_tables_when_its_secret_returns_to_it(cluster: Installation) -> None:
    await cluster.apply(**SHOP)
    cluster.write_secret("app", username="chosen")
    cluster.run("CREATE ROLE chosen LOGIN IN ROLE app; ALTER ROLE chosen SET pgherd.login_of = app")
    await cluster.settle()
    cluster.run("CREATE TABLE orders (id serial)", "shop", cluster.secrets()["app"])
    await cluster.apply(**SHOP | {"usersWithSecretRotation": [], "usersWithInPlaceSecretRotation": ["app"]})
    await cluster.rotate()
    assert cluster.secrets()["app"].user == "app"
    assert rights(cluster.server, cluster.secrets()["app"], ["shop"]) >= USES_ORDERS


async def test_earlier_logins_lose_a_flag_and_new_ones_get_the_settings(cluster: Installation) -> None:
    await cluster.apply(**SHOP | {"users": {"app": ["createrole"]}})
    cluster.run("ALTER ROLE app IN DATABASE shop SET search_path = sales, public")
    await cluster.rotate()
    earlier = cluster.secrets()["app"]
    await cluster.rotate()
    await cluster.apply(**SHOP | {"users": {"app": ["nocreaterole"]}})
    assert cluster.run("SELECT rolcreaterole FROM pg_roles WHERE rolname = session_user", "shop", earlier) is False
    assert cluster.run("SHOW search_path", "shop", cluster.secrets()["app"]) == "sales, public"


def limits(cluster: Installation, login: Login) -> str:
    expiry = "coalesce(to_char(rolvaliduntil AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24'), 'never')"
    return str(cluster.run(f"SELECT rolconnlimit || ' ' || {expiry} FROM pg_roles WHERE rolname = '{login.user}'"))


async def test_logins_follow_the_limits_of_their_role_unless_they_have_their_own(cluster: Installation) -> None:
    await cluster.apply(**SHOP)
    cluster.run("ALTER ROLE app CONNECTION LIMIT 3 VALID UNTIL '2999-01-01 12:00+02'")
    await cluster.rotate()
    earlier = cluster.secrets()["app"]
    await cluster.rotate()
    current = cluster.secrets()["app"]
    assert limits(cluster, earlier) == limits(cluster, current) == "3 2999-01-01 10"

    cluster.run("ALTER ROLE app VALID UNTIL '2001-01-01'")
    await cluster.settle()
    assert rights(cluster.server, earlier, ["shop"]) == rights(cluster.server, current, ["shop"]) == set()
    [difference] = cluster.differences()
    cluster.run(f"ALTER ROLE {earlier.user} VALID UNTIL '2002-02-02 00:00Z'; ALTER ROLE app CONNECTION LIMIT 5")
    cluster.run(difference.partition("To fix: ")[2])
    await cluster.settle()
    assert (limits(cluster, earlier), limits(cluster, current)) == ("5 2002-02-02 00", "5 never")
    assert "shop: log in" in rights(cluster.server, current, ["shop"])


async def test_a_role_that_was_kept_is_disabled_by_the_steps_of_the_manual(cluster: Installation) -> None:
    await cluster.apply(users={"app": []}, usersWithSecretRotation=["app"])
    original = cluster.secrets()["app"]
    await cluster.rotate()
    logins = (original, cluster.secrets()["app"])
    await cluster.apply(removal={"roles": "keep"})
    await cluster.apply(users={"other": []})
    assert all(rights(cluster.server, login, ["postgres"]) for login in logins)

    await cluster.apply(users={"app": ["nologin"]})
    assert not any(rights(cluster.server, login, ["postgres"]) for login in logins)


async def test_a_closed_role_does_not_lock_out_the_login_of_a_release(cluster: Installation) -> None:
    await cluster.apply(**SHOP)
    original = cluster.secrets()["app"]
    cluster.rotate_as_released("app")
    cluster.run("ALTER ROLE app CONNECTION LIMIT 0 VALID UNTIL '2001-01-01'")
    await cluster.rotate()
    released = cluster.secrets()["app"]
    assert "shop: log in" in rights(cluster.server, released, ["shop"])

    [held] = cluster.blocked
    cluster.run(held.partition("To fix: ")[2])
    await cluster.settle()
    assert cluster.secrets()["app"] != released
    assert "shop: log in" in rights(cluster.server, cluster.secrets()["app"], ["shop"])
    assert rights(cluster.server, original, ["shop"]) == set()


async def test_a_closed_database_delays_no_rotation(cluster: Installation) -> None:
    await rotated_by_a_release(cluster)
    first = cluster.secrets()["app"]
    cluster.run("ALTER DATABASE shop ALLOW_CONNECTIONS false")
    await cluster.rotate()
    await cluster.rotate()
    assert cluster.secrets()["app"] != first
    assert cluster.blocked[0].endswith("open or drop that database")
    cluster.run("ALTER DATABASE shop ALLOW_CONNECTIONS true")
    await cluster.settle()
    assert cluster.steps[-1] == f"drop role/{first.user}"
    assert rights(cluster.server, cluster.secrets()["app"], ["shop"]) >= USES_ORDERS


@pytest.mark.long
@pytest.mark.parametrize("tool", TOOLS)
async def test_real_tools_migrate_between_rotations(cluster: Installation, tmp_path: Path, tool: str) -> None:
    def migrate(*, second: bool) -> None:
        user, password = cluster.secrets()["app"]
        place = f"{cluster.server.host}:{cluster.server.port}/shop"
        variables = {
            "DATABASE_URL": f"postgresql://{user}:{quote(password)}@{place}?sslmode=disable",
            "FLYWAY_URL": f"jdbc:postgresql://{place}",
            "FLYWAY_USER": user,
            "FLYWAY_PASSWORD": password,
        }
        command = TOOLS[tool](tmp_path, second=second)
        ended = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, check=False)
        assert ended.returncode == 0, ended.stdout + ended.stderr

    await cluster.apply(**SHOP)
    for second in (False, True):
        await cluster.rotate()
        migrate(second=second)
    await cluster.rotate()
    insert = f"INSERT INTO {tool}_orders (id, note) VALUES (1, 'works') RETURNING note"
    assert cluster.run(insert, "shop", cluster.secrets()["app"]) == "works"
    assert len({login for _, login in cluster.logins}) == 4
