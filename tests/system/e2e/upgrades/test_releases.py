"""Jobs between this checkout and the earlier versions, each of which runs its own code as operator or in the pods."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from pgherd.cli.local.home import IMAGE
from tests.pgherd_instance.jobs.transfer.servers import PASSWORD, Shop, managed, new_shop
from tests.support.host.releases import RELEASES, VERSION_0_2, VERSION_0_3, VERSION_0_4
from tests.support.kube.operation_objects import ask, begin, ended
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.localkube_platform import LocalkubePlatform, platform
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import Server
from tests.system.random_user.versions import CHECKOUT, install, release, run_operator

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("faults")]

SECOND = RELEASES[1]
"""The last release without the job protocol."""
LOGICAL_SLOTS = "SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'"
SERVER = {"version": "17", "parameters": {"wal_level": "logical"}}


@pytest.fixture
def machine() -> Iterator[LocalkubePlatform]:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as made:
        yield made


def mixed(machine: LocalkubePlatform, *, operator: str, pods: str, **spec: Any) -> tuple[Cluster, Path]:
    """Return a running cluster, and the operator's source. An empty commit means this checkout."""
    sources = {"": CHECKOUT} | {one: release(machine.home / "release", one) for one in {operator, pods} - {""}}
    install(machine, sources[pods], operator=False)
    run_operator(machine, sources[operator])
    cluster = Cluster(machine.api, "acid-mixed").create(**spec)
    cluster.wait_settled(members=spec.get("numberOfInstances", 2))
    assert bool(list(machine.home.glob("pods/*/postgres/scripts/job.sh"))) is (pods not in RELEASES[:2])
    return cluster, sources[operator]


def succeeds(status: Any) -> str:
    assert status["phase"] == "Succeeded", status
    return str(status["message"])


def major(cluster: Cluster) -> int:
    return int(cluster.ask("SELECT current_setting('server_version_num')::int / 10000"))


def phase(cluster: Cluster, pod: str) -> str:
    annotations = cluster.pods()[pod]["metadata"].get("annotations", {})
    return str(json.loads(annotations.get("pgherd.io/upgrade", "{}")).get("phase"))


def begin_logical_upgrade(machine: LocalkubePlatform, cluster: Cluster) -> None:
    """Create the operation before the operator can create one that upgrades in place."""
    machine.operator.stop()
    cluster.change(postgresql={"version": "18"})
    begin(cluster, "Upgrade", "up", to="18", strategy="logical")
    machine.operator.start()


def test_an_update_changes_no_setting_until_the_manifest_asks(machine: LocalkubePlatform) -> None:
    def state() -> tuple[Any, ...]:
        stored = machine.api.get(f"{machine.core}/configmaps/{cluster.name}-config")["metadata"]["annotations"]
        return (
            cluster.uids(),
            cluster.ask("SELECT pg_postmaster_start_time()"),
            cluster.ask("SELECT json_object_agg(name, setting) FROM pg_settings"),
            json.loads(stored["config"]),
        )

    def change(**spec: Any) -> None:
        cluster.change(**spec)
        cluster.wait_settled(members=2)

    cluster, _ = mixed(machine, operator="601dad17", pods="601dad17")
    before = state()
    run_operator(machine, CHECKOUT)
    change(users={"proves_a_pass": []})
    assert state() == before

    change(postgresql={"tuning": "auto"})
    tuned = {one["name"]: one["value"] for one in cluster.resource["status"]["tuning"]}
    assert tuned["wal_compression"] == "lz4"
    eventually(lambda: {name: cluster.ask(f"SHOW {name}") for name in tuned} == tuned, "the server has the values")
    change(postgresql={"tuning": None})
    eventually(lambda: state() == before, "all settings are back, without a restart")


MIXES = [*(("", commit) for commit in RELEASES), (SECOND, "")]
mixes = pytest.mark.parametrize(("operator", "pods"), MIXES, ids=[f"{a or 'new'}-with-{b or 'new'}" for a, b in MIXES])


@mixes
def test_a_restore_an_upgrade_in_place_and_their_rollbacks(
    machine: LocalkubePlatform, operator: str, pods: str
) -> None:
    cluster, _ = mixed(machine, operator=operator, pods=pods, postgresql=SERVER)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "there is a backup")
    with cluster.connect() as session:
        session.execute("CREATE TABLE kept AS SELECT generate_series(1, 100) AS id")
    target = cluster.ask("SELECT clock_timestamp()") + timedelta(seconds=1)
    eventually(lambda: cluster.ask("SELECT clock_timestamp()") > target + timedelta(seconds=1), "it is later")
    with cluster.connect() as session:
        session.execute("DELETE FROM kept WHERE id > 1")
        session.execute("SELECT pg_switch_wal()")
    archived = "SELECT last_archived_time FROM pg_stat_archiver"
    eventually(lambda: cluster.ask(archived) > target + timedelta(seconds=1), "the WAL is archived")
    succeeds(ask(cluster, "Restore", "restore", at=target.isoformat()))
    assert cluster.ask("SELECT count(*) FROM kept") == 100
    succeeds(ask(cluster, "Revert", "undo-restore"))
    assert cluster.ask("SELECT count(*) FROM kept") == 1
    succeeds(ask(cluster, "Confirm", "confirm"))

    succeeds(ask(cluster, "Upgrade", "check", to="18", check="true"))
    cluster.change(postgresql={"version": "18"})
    eventually(lambda: "last-major-upgrade-success" in cluster.resource["metadata"].get("annotations", {}), "upgraded")
    assert (major(cluster), cluster.ask("SELECT count(*) FROM kept")) == (18, 1)
    succeeds(ask(cluster, "Revert", "undo-upgrade"))
    assert (major(cluster), cluster.ask("SELECT count(*) FROM kept")) == (17, 1)


@mixes
def test_a_logical_upgrade_and_its_rollback(machine: LocalkubePlatform, operator: str, pods: str) -> None:
    members = 2 if pods in ("", VERSION_0_3, VERSION_0_4) else 1
    cluster, _ = mixed(machine, operator=operator, pods=pods, postgresql=SERVER, numberOfInstances=members)
    with Writer(cluster) as writer:
        writer.progress()
        begin_logical_upgrade(machine, cluster)
        succeeds(ended(cluster, "up"))
        writer.progress()
        assert major(cluster) == 18
        succeeds(ask(cluster, "Revert", "back"))
        writer.progress()
        assert (major(cluster), writer.lost()) == (17, set())


def refuses_the_image(status: Any) -> None:
    assert status["phase"] == "Failed", status
    assert "To fix: update the database image" in status["message"]


@pytest.mark.parametrize("pods", RELEASES[: RELEASES.index(VERSION_0_3)])
def test_a_logical_upgrade_of_replicas_waits_for_the_new_image(machine: LocalkubePlatform, pods: str) -> None:
    """Before 0.3.0, a replica can be promoted before its copy has the last rows."""
    cluster, _ = mixed(machine, operator="", pods=pods, postgresql=SERVER)
    refuses_the_image(ask(cluster, "Upgrade", "check", to="18", strategy="logical", check="true"))

    uids = set(cluster.uids().values())
    install(machine, CHECKOUT)
    cluster.change(dockerImage=f"{IMAGE}:new")
    eventually(lambda: not uids & set(cluster.uids().values()), "the pods are replaced")
    cluster.wait_settled(members=2)
    with Writer(cluster) as writer:
        writer.progress()
        begin_logical_upgrade(machine, cluster)
        succeeds(ended(cluster, "up"))
        writer.progress()
        assert (major(cluster), writer.lost()) == (18, set())


@pytest.mark.parametrize(("operator", "pods"), [(SECOND, SECOND), (VERSION_0_2, VERSION_0_2), (SECOND, "")])
def test_a_logical_upgrade_that_the_earlier_operator_began(
    machine: LocalkubePlatform, operator: str, pods: str
) -> None:
    cluster, _ = mixed(machine, operator=operator, pods=pods, postgresql=SERVER)
    (replica,) = cluster.replicas()
    with Writer(cluster) as writer:
        writer.progress()
        begin_logical_upgrade(machine, cluster)
        eventually(lambda: phase(cluster, replica) in ("check", "ready"), "the replica copies")
        run_operator(machine, CHECKOUT)
        (refuses_the_image if pods else succeeds)(ended(cluster, "up"))
        writer.progress()
        assert (major(cluster), writer.lost()) == (17 if pods else 18, set())
    if pods:
        eventually(lambda: not cluster.ask(LOGICAL_SLOTS), "the primary has deleted its preparation")
        eventually(lambda: len(list(machine.volume(replica).glob("pgroot/*/PG_VERSION"))) == 1, "the copy is deleted")


def test_the_commits_that_a_released_upgrade_lost_are_reported_and_kept(machine: LocalkubePlatform) -> None:
    """Checks the sign and the rollback that ``CHANGELOG.md`` describes."""

    def identifier() -> str:
        stored = machine.api.get(f"{machine.core}/configmaps/{cluster.name}-config")
        return str(stored["metadata"]["annotations"].get("initialize", ""))

    cluster, _ = mixed(machine, operator=VERSION_0_2, pods=VERSION_0_2, postgresql=SERVER)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "there is a backup")
    primary, old = cluster.primary(), identifier()
    with Writer(cluster) as writer, machine.staying_dead(primary):
        writer.progress()
        begin_logical_upgrade(machine, cluster)
        eventually(lambda: identifier() not in ("", old), "the primary has switched")
        machine.kill_pod(primary)
        before_the_pause = set(writer.acknowledged)
        writer.progress()
        lost = writer.lost()
    assert lost, "the release is expected to lose rows"

    run_operator(machine, CHECKOUT)
    status = ended(cluster, "up")
    assert (status["phase"], f"{primary} lost the lead" in status["message"]) == ("Failed", True), status
    assert "last-major-upgrade-success" not in cluster.resource["metadata"].get("annotations", {})

    succeeds(ask(cluster, "Revert", "back"))
    writer.acknowledged = before_the_pause
    assert (major(cluster), writer.lost()) == (17, set())


@pytest.mark.parametrize("replaced_after", ["check", "done"])
def test_an_upgrade_whose_earlier_pod_is_replaced_meanwhile(machine: LocalkubePlatform, replaced_after: str) -> None:
    cluster, _ = mixed(machine, operator=SECOND, pods=SECOND, postgresql=SERVER, numberOfInstances=1)
    ((pod, uid),) = cluster.uids().items()
    with cluster.connect() as session:
        session.execute("CREATE TABLE kept AS SELECT 1 AS id")
    cluster.change(postgresql={"version": "18"})
    eventually(lambda: phase(cluster, pod) == "check", "the pod has begun")
    machine.operator.kill()
    if replaced_after == "check":
        machine.kill_pod(pod)
    else:
        eventually(lambda: phase(cluster, pod) == "done", "the pod has finished")
    install(machine, CHECKOUT, operator=False)
    machine.api.call("DELETE", f"{cluster.core}/pods/{pod}")
    eventually(lambda: cluster.uids().get(pod, uid) != uid, "the pod is replaced")
    run_operator(machine, CHECKOUT)
    succeeds(ended(cluster, "upgrade-18-1"))
    assert (major(cluster), cluster.ask("SELECT id FROM kept")) == (18, 1)


@pytest.mark.parametrize(("operator", "pods"), [("", SECOND), (SECOND, "")], ids=["released-pods", "new-pods"])
def test_an_import(machine: LocalkubePlatform, operator: str, pods: str) -> None:
    """The earlier operator and command line begin it. The command line then has the operator's version."""
    spec = {"numberOfInstances": 1, "users": {"app": []}, "databases": {}}
    name, login = "app.acid-mixed.credentials.postgresql.acid.zalan.do", {"username": "app", "password": PASSWORD}
    machine.api.call("POST", f"{machine.core}/secrets", {"metadata": {"name": name}, "stringData": login})
    cluster, source = mixed(machine, operator=SECOND, pods=pods, **spec)

    def pgherd(*words: str, status: int = 0) -> str:
        place = ["--kubeconfig", str(machine.kubeconfig), "-n", machine.api.namespace]
        argv = [sys.executable, "-m", "pgherd.cli", *place, "import", cluster.name, *words, "--yes"]
        variables = {**os.environ, "PYTHONPATH": str(source), "PGPASSWORD": PASSWORD}
        done = subprocess.run(argv, env=variables, capture_output=True, text=True, check=False, timeout=600)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    with managed(18) as service:
        here = Server(18, cluster.service_address(), 5432, Path())
        with Shop(new_shop(service), service, here) as client:
            assert "ready to switch" in pgherd("--from", f"postgresql://master@{service.host}:{service.port}")
            if not operator:
                run_operator(machine, source := CHECKOUT)
                crd = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/postgresqls.acid.zalan.do"
                eventually(lambda: "excludeTables" in str(machine.api.get(crd)), "the operator has updated the CRD")
                assert "cannot exclude tables" in pgherd("--exclude-table", "public.audit", status=1)
                assert "ready to switch" in pgherd("--no-exclude-table", "public.audit")
            assert "takes the writes" in pgherd("--switch")
            client.progress()
            pgherd("--confirm")
        client.assert_complete(here)
