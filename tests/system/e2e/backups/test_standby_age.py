"""Standbys that get no WAL say so, with the real timing and the default settings."""

from __future__ import annotations

import base64
from collections.abc import Callable

import pytest

from tests.support.host.addresses import free_port
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.platforms import Platform, eventually
from tests.support.stores.object_stores import Servers
from tests.system.e2e.commands import command, done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def wait_for(cluster: Cluster, words: str, kind: str = "Replicating") -> None:
    eventually(lambda: words in cluster.condition(kind).get("message", ""), f"{kind} says: {words}")


def test_a_standby_loses_its_password_and_then_its_source(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    source = new_cluster().create(numberOfInstances=1)
    source.wait_settled(members=1)
    standby = new_cluster().create(numberOfInstances=1, standby={"standby_host": source.name})
    standby.wait_settled(members=1)
    eventually(lambda: "'mode': 'stream'" in str(standby.patroni(standby.primary())), "the pod has a verdict")
    assert standby.condition("Replicating")["status"] == "True"

    assert "Standby clusters" in command(shared, "rotate", source.name, "standby")
    wait_for(standby, "its source rejects the password")
    status = done(shared, "status", standby.name)
    assert " old, from " in status
    assert "0 B" not in status
    assert standby.summary == "Running"

    secret = f"{standby.core}/secrets/standby.{standby.name}.credentials.postgresql.acid.zalan.do"
    password = base64.b64encode(source.password("standby").encode()).decode()
    shared.api.merge(secret, {"data": {"password": password}})
    shared.api.call("DELETE", f"{standby.core}/pods/{standby.name}-0")
    wait_for(standby, "keeps up with its source")

    shared.api.call("DELETE", source.path)
    wait_for(standby, "it cannot connect to its source")
    promotion = pgherd(shared, "promote", standby.name, "--yes")
    assert promotion.returncode == 0, promotion.stderr
    assert " old, from " in promotion.stderr


def test_a_standby_that_never_reaches_its_source(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    standby = new_cluster().create(
        numberOfInstances=1, standby={"standby_host": "127.0.0.1", "standby_port": str(free_port())}
    )
    wait_for(standby, "Connection refused", "Ready")


def test_the_source_of_an_archive_is_restored_in_place(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    with Servers(shared.own_address) as servers:
        variables = servers.variables("s3", "source")
        own = [{"name": name, "value": value} for name, value in variables.items()]
        section = {"s3_wal_path": variables.pop("WALG_S3_PREFIX")}
        env = [{"name": f"STANDBY_{name}", "value": value} for name, value in variables.items()]
        standby = new_cluster().create(numberOfInstances=1, standby=section, env=env)
        wait_for(standby, "cannot restore the archive of spec.standby", "Ready")

        source = new_cluster().create(numberOfInstances=1, env=own)
        wait_for(standby, "keeps up with the archive")
        with Writer(source) as writer:
            writer.progress()
            before = source.ask("SELECT clock_timestamp()").isoformat()
            writer.progress()
        command(shared, "restore", source.name, "--at", before, "--in-place")
        wait_for(standby, "its source was restored, upgraded or replaced")
