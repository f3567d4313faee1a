"""``docs/access.md``: a login enters only its databases, and only while a plain manifest gives it."""

from __future__ import annotations

from collections.abc import Callable

import psycopg
import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long]

USERS = {"shop": [], "wiki": [], "leaver": [], "intern": ["superuser"], "retired": []}
LOGINS = "SELECT count(*) FROM pg_roles WHERE rolname IN ('leaver', 'retired') AND rolcanlogin"
IS_SUPERUSER = "SELECT rolsuper FROM pg_roles WHERE rolname = 'intern'"


@pytest.mark.parametrize("version", ["14", "18"])
def test_access_follows_the_manifest(new_cluster: Callable[[], Cluster], version: str) -> None:
    cluster = new_cluster().create(
        numberOfInstances=1, postgresql={"version": version}, users=USERS, databases={"shop": "shop", "wiki": "wiki"}
    )
    cluster.wait_settled(members=1)
    pods = cluster.uids()
    with cluster.connect(database="shop", user="shop") as owner:
        owner.execute("CREATE TABLE orders ()")
    with pytest.raises(psycopg.OperationalError, match='permission denied for database "shop"'):
        cluster.connect(database="shop", user="wiki")
    with cluster.connect(database="shop", user="leaver") as guest, pytest.raises(psycopg.errors.InsufficientPrivilege):
        guest.execute("CREATE TABLE public.mine ()")

    cluster.change(users={"leaver": None, "intern": [], "retired": ["nologin"]})
    eventually(lambda: (cluster.ask(LOGINS), cluster.ask(IS_SUPERUSER)) == (0, False), "the access has ended")
    with pytest.raises(psycopg.OperationalError, match="not permitted to log in"):
        cluster.connect(user="leaver")

    cluster.change(users=USERS, enableConnectionPooler=True, connectionPooler={"numberOfInstances": 1})
    cluster.wait_settled(members=1)
    assert (cluster.ask(LOGINS), cluster.ask(IS_SUPERUSER)) == (2, True)
    assert cluster.ask("SELECT user", cluster.service_address("-pooler"), database="wiki", user="retired") == "retired"
    assert cluster.condition("InSync")["status"] != "False"
    assert cluster.uids().items() >= pods.items()
