"""What a plain manifest gave ends when it leaves, and returns when the edit is reverted."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from msgspec import structs

from pgjobs.keys import DECLARED
from tests.pgherd.postgres.rights.installation import Installation
from tests.pgherd.postgres.rights.judge import Login, rights

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("rights")]

SUPERUSERS = "SELECT array_agg(rolname::text ORDER BY 1) FROM pg_roles WHERE rolsuper"
ROTATED: dict[str, Any] = {"users": {"app": []}, "usersWithSecretRotation": ["app"]}


def works(cluster: Installation, login: Login) -> bool:
    return bool(rights(cluster.server, login, ["postgres"]))


def working(cluster: Installation) -> set[str]:
    """Return all logins that a Secret has ever held, and that still work."""
    return {login.user for _, login in cluster.logins if works(cluster, login)}


def forget_the_record(cluster: Installation) -> None:
    """Leave the StatefulSet as the Zalando operator and 0.4.0 write it."""
    live = cluster.world.observed.statefulset
    assert live is not None
    metadata = structs.replace(live.metadata, annotations={**live.metadata.annotations, DECLARED: ""})
    cluster.world.put("StatefulSet", structs.replace(live, metadata=metadata))


async def test_an_edit_takes_access_away_and_its_revert_gives_it_back(cluster: Installation) -> None:
    before = {"leaver": ["superuser"], "intern": ["superuser"], "retired": [], "analyst": []}
    cluster.run("CREATE DATABASE shop")
    grants = [{"role": "analyst", "database": "shop", "privileges": ["CREATE"]}]
    await cluster.apply(users=before, grants=grants)
    cluster.run("ALTER ROLE intern CREATEDB")

    await cluster.apply(users={"intern": [], "retired": ["nologin"]}, grants=grants)
    assert working(cluster) == {"intern"}
    assert cluster.run(SUPERUSERS) == ["postgres"]
    (of_user,) = cluster.differences()
    assert of_user.startswith("role intern has CREATEDB")

    await cluster.apply(users=before, grants=grants)
    assert working(cluster) == before.keys()
    assert set(cluster.run(SUPERUSERS)) == {"intern", "leaver", "postgres"}


async def test_an_adoption_revokes_nothing_but_a_later_edit_does(cluster: Installation) -> None:
    await cluster.apply(users={"leaver": [], "intern": ["superuser"], "retired": [], "later": []})
    forget_the_record(cluster)
    users = {"intern": [], "retired": ["nologin"]}
    await cluster.apply(users=users | {"later": []})
    assert working(cluster) == {"leaver", "intern", "retired", "later"}
    assert "intern" in cluster.run(SUPERUSERS)

    await cluster.apply(users=users | {"leaver": ["nologin"]})
    assert working(cluster) == {"intern", "retired"}


async def test_a_mistake_takes_nothing_away_and_keep_spares_a_role(cluster: Installation) -> None:
    await cluster.apply(users={"app": ["superuser"], "owner": []}, databases={"shop": "owner"})
    await cluster.apply(users={"app": ["login", "nologin"], "onwer": []}, databases={"shop": "owner"})
    assert working(cluster) >= {"app", "owner"}
    assert "app" in cluster.run(SUPERUSERS)

    await cluster.apply(users={"app": []}, removal={"roles": "keep"})
    await cluster.apply(users={"app": []})
    assert working(cluster) >= {"app", "owner"}
    assert cluster.run(SUPERUSERS) == ["postgres"]


@pytest.mark.parametrize("users", [{}, {"app": ["nologin"]}], ids=["removed", "nologin"])
async def test_all_logins_of_a_role_end_and_return_with_it(cluster: Installation, users: dict[str, Any]) -> None:
    await cluster.apply(**ROTATED)
    await cluster.rotate()
    await cluster.rotate()
    before = working(cluster)
    assert len(before) == 2
    await cluster.apply(users=users)
    assert working(cluster) == set()
    await cluster.apply(**ROTATED)
    assert working(cluster) == before


async def test_a_login_that_a_secret_has_chosen_ends_with_its_role(cluster: Installation) -> None:
    await cluster.apply(users={"app": []})
    cluster.write_secret("app", username="chosen")
    await cluster.settle()
    assert working(cluster) == {"app", "chosen"}
    await cluster.apply()
    assert working(cluster) == set()


async def test_the_original_password_expires_like_a_rotated_login(cluster: Installation) -> None:
    await cluster.apply(**ROTATED)
    original = cluster.secrets()["app"]
    cluster.rotate_as_released("app")
    cluster.write_secret("app", nextRotation="2999-01-01T00:00:00Z")
    cluster.world.now += timedelta(days=400)
    await cluster.settle()
    assert works(cluster, original), "another operator has replaced it"

    await cluster.rotate()
    for days, expected in ((89, True), (2, False)):
        cluster.world.now += timedelta(days=days)
        await cluster.settle()
        assert works(cluster, original) is expected
    assert works(cluster, cluster.secrets()["app"])

    await cluster.apply(users={"app": []})
    assert cluster.secrets()["app"].user == "app"
    assert works(cluster, cluster.secrets()["app"])
