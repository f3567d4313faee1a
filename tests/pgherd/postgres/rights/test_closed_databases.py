"""The databases of a plain manifest admit only the roles that it gives a reason to."""

from __future__ import annotations

from typing import Any

import pytest

from tests.pgherd.postgres.rights.installation import Installation
from tests.pgherd.postgres.rights.judge import Login, rights

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("rights")]

DATABASES = ("shop", "wiki", "blog")
PLAIN: dict[str, Any] = {
    "users": {"shop": [], "wiki": ["noinherit"], "free": []},
    "databases": {"shop": "shop", "wiki": "wiki"},
}


def enters(cluster: Installation, login: Login) -> set[str]:
    return {right.partition(":")[0] for right in rights(cluster.server, login, DATABASES)}


def access(cluster: Installation) -> dict[str, set[str]]:
    return {role: found for role, login in cluster.secrets().items() if (found := enters(cluster, login))}


async def test_each_role_enters_its_own_databases_and_one_without_any_enters_all(cluster: Installation) -> None:
    cluster.run("CREATE ROLE by_hand LOGIN PASSWORD 'p'; CREATE ROLE person LOGIN PASSWORD 'p' IN ROLE admin")
    await cluster.apply(
        users=PLAIN["users"] | {"reports": [], "second": ["noinherit"]},
        databases=PLAIN["databases"],
        preparedDatabases={"blog": {"defaultUsers": True}},
        grants=[{"role": "reports", "database": "wiki", "schema": "public", "privileges": ["USAGE"]}],
        userOptions={"second": {"memberOf": ["shop"]}},
        usersWithSecretRotation=["wiki", "free"],
        enableConnectionPooler=True,
    )
    await cluster.rotate()
    assert access(cluster) == {
        **dict.fromkeys(("shop", "second"), frozenset({"shop"})),
        **dict.fromkeys(("wiki", "reports"), frozenset({"wiki"})),
        **{f"blog_{kind}_user": {"blog"} for kind in ("owner", "reader", "writer")},
        **dict.fromkeys(("free", "pooler"), frozenset(DATABASES)),
    }
    assert enters(cluster, Login("by_hand", "p")) == set()
    assert enters(cluster, Login("person", "p")) == {*DATABASES}
    cluster.run("CREATE TEMPORARY TABLE scratch ()", "shop", cluster.secrets()["free"])
    assert cluster.differences() == []


async def test_edits_move_the_privilege_and_leave_that_of_a_user(cluster: Installation) -> None:
    await cluster.apply(**PLAIN)
    cluster.run("GRANT CONNECT ON DATABASE shop TO wiki")
    grant = {"role": "free", "database": "wiki", "schema": "public", "privileges": ["USAGE"]}
    await cluster.apply(**PLAIN, grants=[grant, {**grant, "role": "shop"}])
    assert access(cluster) == {"shop": {"shop", "wiki"}, "wiki": {"shop", "wiki"}, "free": {"wiki"}}

    await cluster.apply(**PLAIN)
    assert access(cluster) == {"shop": {"shop"}, "wiki": {"shop", "wiki"}, "free": {"shop", "wiki"}}

    cluster.edit(**PLAIN | {"databases": {"shop": "free", "wiki": "wiki"}})
    assert await cluster.one_pass() == []
    assert access(cluster) == {"shop": {"shop", "wiki"}, "wiki": {"shop", "wiki"}, "free": {"shop"}}


async def test_existing_databases_keep_their_grants(cluster: Installation) -> None:
    for statement in ("CREATE DATABASE shop", "CREATE DATABASE blog", "REVOKE CONNECT ON DATABASE blog FROM PUBLIC"):
        cluster.run(statement)
    await cluster.apply(**PLAIN | {"databases": {"shop": "shop", "wiki": "wiki", "blog": "shop"}})
    assert access(cluster) == {"shop": {"shop", "blog"}, "wiki": {"shop", "wiki"}, "free": {"shop", "wiki"}}


async def test_a_tenant_gets_a_database_without_its_guests(cluster: Installation) -> None:
    await cluster.apply(**PLAIN)
    tenants = {"namespaces": ["*"], "assign": {"wiki": "wiki/main"}}
    await cluster.apply(users={"shop": [], "free": []}, databases={"shop": "shop"}, tenants=tenants)
    tenant = await cluster.serve_with_fixes("wiki/main")
    await cluster.settle()
    assert enters(cluster, tenant) == {"wiki"}
    assert access(cluster) == {"shop": {"shop"}, "free": {"shop"}}
