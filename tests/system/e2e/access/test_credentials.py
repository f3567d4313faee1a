"""After a password is lost or edited, no role stays locked out and replicas keep streaming (spec lifecycle W-22)."""

from __future__ import annotations

import base64
from collections.abc import Callable

import psycopg
import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-credentials")]


@pytest.mark.long  # tests/system/crash/test_rotation.py changes this password on a real server
def test_the_superuser_secret_is_deleted_and_then_edited(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(numberOfInstances=2)
    cluster.wait_settled(members=2)
    secret = f"{shared.core}/secrets/postgres.{cluster.name}.credentials.postgresql.acid.zalan.do"
    previous, pods = cluster.password("postgres"), set(cluster.uids().values())

    shared.api.call("DELETE", secret)
    eventually(lambda: shared.api.find(secret), "the Secret is back")
    assert cluster.password("postgres") != previous
    eventually(lambda: _logs_in(cluster, "postgres"), "the superuser logs in with the new password")
    eventually(lambda: not set(cluster.uids().values()) & pods, "every pod was started with it")
    cluster.wait_settled(members=2)

    edited = base64.b64encode("geändert, by hand".encode()).decode()
    shared.api.merge(secret, {"data": {"password": edited}})
    eventually(lambda: _logs_in(cluster, "postgres"), "the superuser logs in with what a person wrote")
    cluster.wait_settled(members=2)
    assert cluster.password("postgres") == "geändert, by hand"


@pytest.mark.long
def test_replicas_stream_after_the_replication_password_changed(
    shared: Platform, new_cluster: Callable[[], Cluster]
) -> None:
    cluster = new_cluster().create(numberOfInstances=2)
    cluster.wait_settled(members=2)
    pods = set(cluster.uids().values())
    secret = f"{shared.core}/secrets/standby.{cluster.name}.credentials.postgresql.acid.zalan.do"
    shared.api.merge(secret, {"data": {"password": base64.b64encode(b"another").decode()}})
    eventually(lambda: not set(cluster.uids().values()) & pods, "every pod was started with the new password")
    cluster.wait_settled(members=2)
    streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
    eventually(lambda: cluster.ask(streaming) == 1, "the replica streams")


@pytest.mark.long
def test_a_password_that_changed_only_in_the_database_is_reset_without_a_restart(
    new_cluster: Callable[[], Cluster],
) -> None:
    cluster = new_cluster().create(numberOfInstances=2)
    cluster.wait_settled(members=2)
    pods = cluster.uids()
    with cluster.connect() as session:
        session.execute("ALTER ROLE standby PASSWORD 'other'; ALTER ROLE postgres PASSWORD 'other'")
    cluster.change(users={"newcomer": []})
    eventually(lambda: _logs_in(cluster, "postgres"), "the superuser logs in with the Secret's password")
    eventually(lambda: cluster.ask("SELECT to_regrole('newcomer')"), "the operator has compared all roles")
    cluster.wait_settled(members=2)
    assert cluster.uids() == pods


@pytest.mark.long  # tests/pgherd/postgres/test_secret_logins.py has more cases
def test_a_secret_that_names_a_superuser_is_reported(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(numberOfInstances=1, users={"shop": []}, databases={})
    cluster.wait_settled(members=1)
    with cluster.connect() as session:
        session.execute("CREATE ROLE dba LOGIN SUPERUSER")
    name = f"shop.{cluster.name}.credentials.postgresql.acid.zalan.do"

    def is_reported() -> bool:
        return f"Secret/{name} data.username" in str(cluster.resource["status"]["conditions"])

    shared.api.merge(f"{shared.core}/secrets/{name}", {"data": {"username": base64.b64encode(b"dba").decode()}})
    eventually(is_reported, "a condition names the Secret")
    assert cluster.ask("SELECT rolpassword IS NULL FROM pg_authid WHERE rolname = 'dba'")
    shared.api.merge(f"{shared.core}/secrets/{name}", {"data": {"username": base64.b64encode(b"shop").decode()}})
    eventually(lambda: not is_reported(), "the condition is good again")
    assert _logs_in(cluster, "shop")


def _logs_in(cluster: Cluster, role: str) -> bool:
    try:
        return bool(cluster.ask("SELECT current_user", user=role) == role)
    except psycopg.OperationalError:
        return False
