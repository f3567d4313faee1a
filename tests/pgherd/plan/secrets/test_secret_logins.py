"""The names that a role's Secret may hold. ``tests/pgherd/postgres`` has the cases with existing roles."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.desired.databases.contents import desired_contents
from pgherd.desired.databases.secrets import encoded
from pgherd.facts.databases.catalogs import Catalogs, Membership, RoleFacts
from pgherd.plan.cluster import Cluster
from pgjobs.keys import SECRET_CLUSTER
from tests.pgherd.plan.credential_secrets import ACROSS, secret
from tests.pgherd.plan.worlds import KEY, LEADER, context, make_cluster

USERS: dict[str, Any] = {"users": {"app": [], "boss": ["superuser"], "shop.reader": []}}
CERTIFICATE = {"enableServerCertificate": True, "clientCertificates": {"app": {}}}


def naming(logins: dict[str, str], *existing: RoleFacts, **spec: Any) -> Cluster:
    """Return a cluster whose roles have these ``username`` keys."""
    secrets = []
    for role, login in logins.items():
        marks: dict[str, Any] = {"labels": {"cluster-name": KEY.name}, "annotations": {SECRET_CLUSTER: str(KEY)}}
        written = secret(role.replace("_", "-"), namespace="shop" if "." in role else KEY.namespace, **marks)
        written["data"]["username"] = encoded(login)
        secrets.append(written)
    cluster = make_cluster([LEADER], spec=USERS | spec, options=ACROSS, extra=secrets)
    seen = replace(cluster.observed, catalogs=Catalogs(170000, {role.name: role for role in existing}))
    return replace(cluster, observed=seen, context=context(seen, cluster.config))


def refused(cluster: Cluster) -> set[str]:
    return set(cluster.context.unusable_secrets)


@pytest.mark.parametrize(
    "login",
    ["boss", "admin", "zalandos", "boss260101", "login:ann", "ann_deleted", "pg_app", "public", "a\0b", "app\n"],
)
def test_a_name_with_another_purpose_is_refused(login: str) -> None:
    assert refused(naming({"app": login})) == {"app"}


def test_two_roles_share_no_login() -> None:
    assert refused(naming({"app": "website", "boss": "website"})) == {"app", "boss"}


@pytest.mark.parametrize("login", ["boss260101", "chief"])
def test_another_namespace_cannot_block_a_role_by_naming_its_login(login: str) -> None:
    assert refused(naming({"shop.reader": login, "boss": login})) == {"shop.reader"}


def test_another_namespace_gets_only_the_logins_of_a_rotation() -> None:
    rotating = ["shop.reader"]
    assert refused(naming({"shop.reader": "website"}, usersWithSecretRotation=rotating)) == {"shop.reader"}
    assert refused(naming({"shop.reader": "shop.reader260101"}, usersWithSecretRotation=rotating)) == set()
    assert refused(naming({"shop.reader": "shop.reader260101"})) == {"shop.reader"}


def test_a_rotated_login_is_accepted_after_the_rotation_was_turned_off() -> None:
    groups = (Membership("shop.reader"),)
    login = RoleFacts("shop.reader260101", frozenset({"LOGIN"}), password_fits=True, member_of=groups)
    assert refused(naming({"shop.reader": login.name}, login)) == set()


@pytest.mark.parametrize("login", ["website", "app260101"])
def test_no_new_login_bypasses_a_required_certificate(login: str) -> None:
    assert refused(naming({"app": login}, **CERTIFICATE)) == {"app"}


@pytest.mark.parametrize("login", ["postgres", "dba"])
def test_the_default_privileges_of_another_role_stay(login: str) -> None:
    dba = RoleFacts("dba", frozenset({"LOGIN"}))
    cluster = naming({"shop_owner_user": login}, dba, preparedDatabases={"shop": {"defaultUsers": True}})
    assert login not in {creator.role for creator in desired_contents(cluster.context).schemas["shop"].defaults}


def test_a_password_in_the_wrong_key_is_not_shown() -> None:
    assert "hunter2" not in str(naming({"shop.reader": "hunter2"}).context.unusable_secrets["shop.reader"])
