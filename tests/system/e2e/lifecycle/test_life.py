"""A cluster's lifecycle: creation, use, scaling, changes and deletion."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from pgherd.history.sentences import deviations
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.platforms import Platform, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-life")]


def test_life(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(preparedDatabases={"bar": {"defaultUsers": True}})
    cluster.wait_settled(members=2)

    # The requested objects exist.
    assert cluster.ask("SELECT rolsuper AND rolcreatedb FROM pg_roles WHERE rolname = 'zalando'") is True
    owner = "SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = 'foo'"
    assert cluster.ask(owner) == "zalando"
    assert cluster.ask("SELECT current_user", database="foo", user="foo_user") == "foo_user"
    assert cluster.ask("SELECT pg_encoding_to_char(encoding) FROM pg_database WHERE datname = 'foo'") == "UTF8"
    with cluster.connect(database="bar", user="bar_owner_user") as owner:
        owner.execute("CREATE TABLE made_here AS SELECT 7 AS number")
    assert cluster.ask("SELECT number FROM made_here", database="bar", user="bar_reader_user") == 7
    replica = cluster.replicas()[0]
    assert cluster.ask("SELECT pg_is_in_recovery()", cluster.pods()[replica]["status"]["podIP"]) is True

    with Writer(cluster) as writer:
        writer.progress()
        _scale(cluster)
        writer.progress()
        assert writer.lost() == set()

    _delete(shared, cluster)


def _scale(cluster: Cluster) -> None:
    """Scale 2 → 3 → 1 → 2. The remaining member has all rows, regardless of which one led before."""
    cluster.change(numberOfInstances=3)
    cluster.wait_settled(members=3)
    assert f"{cluster.name}-repl" in cluster.children("poddisruptionbudgets", "policy/v1")
    cluster.change(numberOfInstances=1)
    cluster.wait_settled(members=1)
    assert list(cluster.pods()) == [f"{cluster.name}-0"]
    assert f"{cluster.name}-repl" not in cluster.children("poddisruptionbudgets", "policy/v1")
    cluster.change(numberOfInstances=2)
    cluster.wait_settled(members=2)


def _delete(shared: Platform, cluster: Cluster) -> None:
    shared.api.call("DELETE", cluster.path)
    eventually(lambda: shared.api.find(cluster.path) is None, "the resource is gone")
    for plural, group in (
        ("pods", "v1"),
        ("services", "v1"),
        ("secrets", "v1"),
        ("persistentvolumeclaims", "v1"),
        ("endpoints", "v1"),
        ("configmaps", "v1"),
        ("statefulsets", "apps/v1"),
        ("poddisruptionbudgets", "policy/v1"),
    ):
        eventually(lambda plural=plural, group=group: not cluster.children(plural, group), f"no {plural} are left")


def test_changes_restart_postgresql_or_recreate_pods(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    """A parameter restarts PostgreSQL in place; a new template recreates pods, replicas first, without losing a row.

    The operator's workers are idle when a change is done, and not before (spec lifecycle part 10, point 1).
    """
    cluster = new_cluster().create(patroni={"synchronous_mode": True})
    shared.wait_idle()
    assert cluster.settled()
    before = {name: pod["metadata"]["uid"] for name, pod in cluster.pods().items()}

    unusable = {"timezone": "Europe/Berlni", "shared_preload_libraries": "no_such_library", "max_wal_size": "20MB"}
    cluster.change(postgresql={"parameters": {"max_connections": "141", "work_mem": "7MB", **unusable}})
    shared.wait_idle()
    assert {cluster.ask("SHOW max_connections", pod["status"]["podIP"]) for pod in cluster.pods().values()} == {"141"}
    assert cluster.ask("SHOW work_mem") == "7MB"
    assert cluster.settled()
    assert {name: pod["metadata"]["uid"] for name, pod in cluster.pods().items()} == before
    # No server would start with these. They change nothing, and the status names them.
    assert cluster.ask("SHOW max_wal_size") == "1GB"
    assert all(
        f"spec.postgresql.parameters.{name}" in str(cluster.condition("ConfigurationValid")) for name in unusable
    )

    with Writer(cluster) as writer:
        writer.progress()
        cluster.change(resources={"requests": {"cpu": "21m"}})
        shared.wait_idle()
        assert not {pod["metadata"]["uid"] for pod in cluster.pods().values()} & set(before.values())
        assert len(cluster.pods()) == 2
        assert cluster.settled()
        writer.progress()
        assert writer.lost() == set()
    eventually(lambda: cluster.history()[-1].ended, "the history tells of the end")
    last = cluster.history()[-1]
    assert [str(change) for cause in last.causes for change in cause.changes] == [
        'spec.resources: + {"requests": {"cpu": "21m"}}'
    ]
    assert deviations(last) == ((), ()), "the client impact matches the forecast"
    assert last.paused, "the write pause was measured"


@pytest.mark.long
def test_edited_or_deleted_children_are_restored(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(numberOfInstances=1)
    cluster.wait_settled(members=1)
    password = cluster.password("zalando")
    service = f"{shared.core}/services/{cluster.name}-repl"

    shared.api.merge(service, {"spec": {"selector": {"spilo-role": "nobody"}}})
    eventually(lambda: shared.api.get(service)["spec"]["selector"]["spilo-role"] == "replica", "the selector is back")
    shared.api.call("DELETE", service)
    eventually(lambda: shared.api.find(service), "the service is back")

    secret = f"{shared.core}/secrets/zalando.{cluster.name}.credentials.postgresql.acid.zalan.do"
    shared.api.call("DELETE", secret)
    eventually(lambda: shared.api.find(secret), "the Secret is back")
    cluster.wait_settled()
    assert cluster.password("zalando") != password
    eventually(lambda: _logs_in(cluster, "zalando"), "the new password is the role's")


def _logs_in(cluster: Cluster, role: str) -> bool:
    import psycopg

    try:
        return bool(cluster.ask("SELECT current_user", user=role) == role)
    except psycopg.OperationalError:
        return False
