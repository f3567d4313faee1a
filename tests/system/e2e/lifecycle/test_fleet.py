"""A configuration change rolls out cluster by cluster, and stops at the first that stays unhealthy."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest

from pgherd.facts.records.template_check import SKIP
from pgherd.history.sentences import reasons
from pgjobs.keys import CHECK_OVERRIDE, ROLLOUT_GROUP, ROLLOUT_SLOT
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually, platform
from tests.system.e2e.commands import done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e-fleet")]

NAMES = ("acid-one", "acid-two")


@pytest.fixture(scope="module")
def place() -> Iterator[Platform]:
    with platform({"max_updating_clusters": 1}) as made:
        made.operator.start()
        yield made


def steps(place: Platform) -> list[str]:
    """Return the clusters whose pods were recreated, in order."""
    return re.findall(r"/(acid-\w+): recreate Pod", place.operator.log.read_text(errors="replace"))


def listed(place: Platform) -> str:
    command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(place.kubeconfig), "-n", place.api.namespace]
    return subprocess.run([*command, "get"], capture_output=True, text=True, check=True).stderr


def test_a_configuration_rolls_out_through_the_fleet(place: Platform) -> None:
    clusters = [Cluster(place.api, name).create(numberOfInstances=1, users={}, databases={}) for name in NAMES]
    for cluster in clusters:
        cluster.wait_settled(members=1)
        cluster.annotate(CHECK_OVERRIDE, SKIP)  # stands for a mistake that the check cannot find
    path = f"{place.api.root('acid.zalan.do/v1')}/operatorconfigurations/operator"
    image = place.api.get(path)["configuration"]["docker_image"]

    place.settings(docker_image="missing.invalid/has-it:1")
    eventually(lambda: any(cluster.condition("Degraded").get("status") == "True" for cluster in clusters), "one fails")
    [first] = [cluster for cluster in clusters if ROLLOUT_SLOT in cluster.resource["metadata"].get("annotations", {})]
    [second] = [cluster for cluster in clusters if cluster is not first]
    eventually(lambda: second.condition("Progressing").get("reason") == "OthersFirst", "the other one waits")
    before = second.uids()
    assert "1 cluster waiting: other clusters roll out the operator change first" in listed(place)
    template = json.dumps(place.api.get(f"{place.apps}/statefulsets/{second.name}")["spec"]["template"])
    assert "missing.invalid" not in template, "a pod that dies comes back as it was"

    place.operator.kill()
    place.operator.start()
    place.free_lease()
    eventually(lambda: place.leads(), "another operator leads")
    assert second.ask("SELECT 1") == 1
    place.settings(docker_image=image)
    for cluster in clusters:
        cluster.wait_settled(members=1)
    assert second.uids() == before, "the mistake never reached it"
    eventually(lambda: ROLLOUT_SLOT not in first.resource["metadata"].get("annotations", {}), "the turn has ended")

    done = len(steps(place))
    place.settings(enable_shm_volume=False)
    eventually(lambda: len(steps(place)) == done + 2, "each is recreated")
    for cluster in clusters:
        cluster.wait_settled(members=1)
    assert sorted(steps(place)[done:]) == sorted(NAMES)


@pytest.mark.parametrize("at_once", [0, 1])
def test_a_later_group_waits_for_the_canary(at_once: int) -> None:
    with platform({"max_updating_clusters": at_once}) as place:
        place.operator.start()
        names = ("acid-accounts", "acid-billing", "acid-canary")
        last, second, canary = (Cluster(place.api, name).create(numberOfInstances=1) for name in names)
        for cluster, group in ((canary, "2"), (second, "10")):
            place.api.merge(cluster.path, {"metadata": {"labels": {ROLLOUT_GROUP: group}}})
        done(place, "wait")
        path = f"{place.api.root('acid.zalan.do/v1')}/operatorconfigurations/operator"
        image, before = place.api.get(path)["configuration"]["docker_image"], [last.uids(), second.uids()]

        place.settings(docker_image="missing.invalid/has-it:1")
        eventually(lambda: canary.condition("Stalled").get("status") == "True", "the canary's check fails")
        place.operator.kill()
        place.operator.start()
        place.free_lease()
        eventually(place.leads, "another operator leads")
        ended = pgherd(place, "wait", "-o", "json")
        states = [one["state"] for one in json.loads(ended.stdout)]
        assert (ended.returncode, states) == (1, ["InProgress", "InProgress", "HeldBack"])
        assert "missing.invalid" in done(place, "get", canary.name, "-o", "wide")
        assert "acid-canary of rollout group 2 must finish" in done(place, "plan", last.name)
        assert pgherd(place, "wait", last.name, "--timeout", "0").returncode == 124
        assert [last.uids(), second.uids()] == before

        place.settings(docker_image=image, enable_shm_volume=False)
        done(place, "wait")
        assert steps(place) == list(reversed(names))
        for cluster in (last, second, canary):
            (entry,) = (one for one in cluster.history() if any(step.kind == "RecreatePod" for step in one.steps))
            assert "enable_shm_volume" in " ".join(reasons(entry)), cluster.name


def test_a_wait_ends_with_its_obstacle_and_succeeds_after_the_cure() -> None:
    with platform({"maintenance_window_operations": ["restart"]}) as place:
        place.operator.start()
        cluster = Cluster(place.api, "acid-held").create(numberOfInstances=1)
        done(place, "wait")
        assert pgherd(place, "wait", "").returncode == 1
        assert pgherd(place, "set", "-A", "-l", "", "volume.size=9Gi", "--yes").returncode == 64

        variable = "env=[{name: TOKEN, valueFrom: {secretKeyRef: {name: later, key: token}}}]"
        held = pgherd(place, "set", cluster.name, variable, "--yes", "--wait", "--timeout", "200")
        assert (held.returncode, "later" in held.stderr.splitlines()[-1]) == (1, True), held.stderr
        done(place, "set", cluster.name, "env-", "--yes", "--wait")

        later = datetime.now(UTC) + timedelta(days=3)
        changes = (f'maintenanceWindows=["{later:%a}:02:00-04:00"]', "postgresql.parameters.max_connections=150")
        held = pgherd(place, "set", cluster.name, *changes, "--yes", "--wait", "--timeout", "200")
        assert (held.returncode, "window opens" in held.stderr.splitlines()[-1]) == (1, True), held.stderr
        done(place, "now", cluster.name, "--yes", "--wait")
        assert cluster.ask("SHOW max_connections") == "150"
