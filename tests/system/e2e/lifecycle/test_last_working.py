"""After a change with which a member cannot start, the service returns by itself. A corrected manifest always helps."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from pgherd.api.operation import GROUP, KIND, VERSION
from pgherd.facts.records.last_working import record_name
from pgherd.facts.records.template_check import SKIP
from pgjobs.keys import CHECK_OVERRIDE
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.localkube_platform import IMAGE
from tests.support.platform.platforms import Platform, eventually, platform

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,  # tests/pgherd/plan/members/test_last_working.py has the rules
    pytest.mark.needs("folders"),
    pytest.mark.xdist_group("e2e-last-working"),
]

ALONE = {"numberOfInstances": 1, "users": {}, "databases": {}}
RETURNED = "so the members get their last working configuration"
FAILS = {"name": "helper", "image": IMAGE, "command": ["sh", "-c", "exit 3"]}
HANGS = {**FAILS, "command": ["sh", "-c", "trap exit TERM; sleep 3600 & wait"]}
MISTAKES = {
    "image": ({"dockerImage": "absent.invalid/postgres:1"}, "container postgres: image"),
    "parameter": ({"postgresql": {"parameters": {"hba_file": "/absent"}}}, "spec.postgresql.parameters.hba_file"),
    "sidecar": ({"sidecars": [FAILS]}, "container helper added"),
    "init container": ({"initContainers": [FAILS]}, "container helper added"),
    "pending": ({"initContainers": [HANGS]}, "after 45s: its pod is pending"),
    "data directory": ({"volume": {"subPath": "other"}}, "volumeMounts"),
}


@pytest.fixture(scope="module")
def place() -> Iterator[Platform]:
    with platform({"timeouts": {"pod_label_wait_timeout": "45s"}}) as made:
        made.operator.start()
        yield made


@pytest.fixture(scope="module")
def alone(place: Platform) -> Cluster:
    cluster = Cluster(place.api, "acid-alone").create(**ALONE)
    cluster.annotate(CHECK_OVERRIDE, SKIP)  # stands for mistakes that the check cannot find
    cluster.wait_settled(members=1)
    return cluster


def undone(change: dict[str, Any]) -> dict[str, Any]:
    """Return the merge patch that removes a change."""
    return {key: dict.fromkeys(value) if key in ("postgresql", "volume") else None for key, value in change.items()}


def wait_returned(cluster: Cluster) -> str:
    """Wait until only the failed change is left to report, and return that report."""

    def report() -> str:
        message = cluster.condition("Progressing").get("message", "")
        containers = [one["name"] for pod in cluster.pods().values() for one in pod["spec"]["containers"]]
        is_up = set(containers) == {"postgres"} and cluster.condition("Degraded")["status"] == "False"
        return message if RETURNED in message and is_up and cluster.ask("SELECT 1") else ""

    return eventually(report, "the last working configuration is back")


@pytest.mark.parametrize("mistake", MISTAKES)
def test_the_only_member_returns(alone: Cluster, mistake: str) -> None:
    change, part = MISTAKES[mistake]
    with Writer(alone) as writer:
        writer.progress()
        alone.change(**change)
        assert part in wait_returned(alone)
        writer.progress()
        assert alone.condition("Stalled")["status"] == "True"
        started = alone.ask("SELECT pg_postmaster_start_time()")
        alone.change(**undone(change))
        alone.wait_settled(members=1)
        eventually(lambda: record_name(alone.name) not in alone.children("secrets"), "the record is deleted")
        assert (alone.ask("SELECT pg_postmaster_start_time()"), writer.lost()) == (started, set())


def test_a_sidecar_that_fails_later_is_reported_until_it_is_removed(alone: Cluster) -> None:
    trigger = "$PGHERD_POD_ROOT/home/postgres/pgdata/pgroot/fail"
    script = f"trap exit TERM; until [ -e {trigger} ]; do sleep 0.2; done; exit 3"
    alone.change(sidecars=[{**FAILS, "command": ["sh", "-c", script]}])
    alone.wait_settled(members=1)
    eventually(lambda: record_name(alone.name) not in alone.children("secrets"), "the change counts as working")

    with alone.connect() as session:
        session.execute("COPY (SELECT WHERE false) TO PROGRAM 'touch ../fail'")
    eventually(lambda: "container helper" in alone.condition("Ready")["message"], "the sidecar is named")
    eventually(lambda: alone.condition("Ready")["reason"] == "NoAddress", "the cluster is not ready")
    eventually(lambda: "container helper" in alone.condition("Degraded")["message"], "the cluster is degraded")

    alone.change(sidecars=None)
    alone.wait_settled(members=1)
    assert alone.ask("SELECT 1") == 1


def test_an_operation_does_not_hold_back_the_repair_that_it_waits_for(place: Platform, alone: Cluster) -> None:
    with alone.connect() as session:
        session.execute("COPY (SELECT WHERE false) TO PROGRAM 'mkdir own'")
    alone.change(postgresql={"parameters": {"log_directory": "own/log"}})
    alone.wait_settled(members=1)
    with alone.connect() as session:
        session.execute("COPY (SELECT WHERE false) TO PROGRAM 'mv own gone'")
    operations = f"{place.api.root(f'{GROUP}/{VERSION}')}/postgresoperations"
    restart = {"metadata": {"name": "restart"}, "spec": {"cluster": alone.name, "action": "Restart"}}
    place.api.call("POST", operations, {"apiVersion": f"{GROUP}/{VERSION}", "kind": KIND, **restart})
    eventually(lambda: "could not open log file" in alone.condition("Degraded")["message"], "the member is down")
    assert place.api.get(f"{operations}/restart")["status"]["phase"] == "Running"
    alone.change(postgresql={"parameters": None})
    alone.wait_settled(members=1)
    assert place.api.get(f"{operations}/restart")["status"]["phase"] == "Succeeded"


def test_the_record_outlives_the_operator_and_the_statefulset(place: Platform, alone: Cluster) -> None:
    alone.change(dockerImage="absent.invalid/postgres:2", volume={"size": "2Gi"})
    eventually(lambda: "absent.invalid" in alone.condition("Degraded")["message"], "the member is down")
    place.operator.kill()
    place.operator.start()
    place.free_lease()
    wait_returned(alone)
    uids = alone.uids()
    alone.change(postgresql={"parameters": {"work_mem": "7MB"}})
    eventually(lambda: alone.ask("SHOW work_mem") == "7MB", "the rest of the manifest applies")
    assert alone.uids() == uids
    alone.change(dockerImage=f"{IMAGE}-2")
    alone.wait_settled(members=1)
    assert [pod["spec"]["containers"][0]["image"] for pod in alone.pods().values()] == [f"{IMAGE}-2"]


def test_a_replica_returns_while_the_primary_keeps_running(alone: Cluster) -> None:
    alone.change(numberOfInstances=2)
    alone.wait_settled(members=2)
    with Writer(alone) as writer:
        writer.progress()
        alone.change(sidecars=[FAILS])
        assert f"{alone.name}-1 did not start with it" in wait_returned(alone)
        writer.progress()
        assert (writer.errors, writer.lost()) == ([], set())
    alone.change(sidecars=None, numberOfInstances=1)
    alone.wait_settled(members=1)
