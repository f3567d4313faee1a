"""A cluster as GitOps tools see it. Helm's ``--wait`` uses kstatus, as Flux does; Argo CD runs the shipped check."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from tests.support.host.tools import unavailable
from tests.support.kube.argo_cd import assess
from tests.support.kube.operation_objects import ask
from tests.support.permissions.operator_account import helm
from tests.support.platform.clusters import Cluster, manifest
from tests.support.platform.kubernetes_platform import image
from tests.support.platform.platforms import ON_KUBERNETES, Platform, eventually, platform

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-gitops")]

TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
POOLED = {"enableConnectionPooler": True, "connectionPooler": {"numberOfInstances": 2}}


@dataclass
class Release:
    """A chart with one cluster. ``verdicts`` are Argo CD's, without repetitions, during the last deployment."""

    place: Platform
    cluster: Cluster
    chart: Path
    verdicts: list[str] = field(default_factory=list)

    def deploy(self, timeout: str = "5m", **spec: Any) -> str:
        """Install or upgrade with ``--wait``. Return Helm's error; empty if it has succeeded."""
        (self.chart / "templates").mkdir(parents=True, exist_ok=True)
        (self.chart / "Chart.yaml").write_text("apiVersion: v2\nname: database\nversion: 1.0.0\n")
        (self.chart / "templates/cluster.yaml").write_text(json.dumps(manifest(self.cluster.name, **spec)))
        command = [str(helm()), "upgrade", "--install", "--wait", f"--timeout={timeout}", self.cluster.name]
        command += [str(self.chart), f"--namespace={self.place.api.namespace}", f"--kubeconfig={self.place.kubeconfig}"]
        self.verdicts.clear()
        environment = {**os.environ, "HELM_CACHE_HOME": str(self.chart.parent)}
        with subprocess.Popen(
            command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, env=environment
        ) as process:
            while True:
                try:
                    error = process.communicate(timeout=0.5)[1]
                except subprocess.TimeoutExpired:
                    self._look()
                else:
                    self._look()
                    return error if process.returncode else ""

    def _look(self) -> None:
        resource = self.place.api.find(self.cluster.path)
        if resource is not None and [verdict := assess(resource)[0]] != self.verdicts[-1:]:
            self.verdicts.append(verdict)


@pytest.fixture(scope="module")
def apart() -> Iterator[Platform]:
    """An operator that keeps the pods of a cluster on separate nodes, if there are several."""
    if helm() is None:
        unavailable("needs Helm")
    with platform({"kubernetes": {"enable_finalizers": True, "enable_pod_antiaffinity": ON_KUBERNETES}}) as made:
        made.operator.start()
        yield made


@pytest.fixture
def release(apart: Platform, tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Release]:
    cluster = Cluster(apart.api, f"acid-{request.node.name.split('_')[-1]}")
    yield Release(apart, cluster, tmp_path / "chart")
    apart.api.call("DELETE", cluster.path)
    eventually(lambda: apart.api.find(cluster.path) is None, f"{cluster.name} is deleted")


def warnings(cluster: Cluster) -> list[tuple[str, str, int]]:
    events = cluster.api.get(f"{cluster.core}/events?fieldSelector=involvedObject.name%3D{cluster.name}")["items"]
    own = (one for one in events if one["involvedObject"]["kind"] == "postgresql" and one["type"] == "Warning")
    return [(one["reason"], one["message"], one["count"]) for one in own]


def columns(cluster: Cluster) -> dict[str, Any]:
    """Return the row that ``kubectl get`` prints."""
    api = cluster.api
    table = api.pool.request("GET", api.server + cluster.path, headers={**api._authorization, "Accept": TABLE}).json()
    return dict(zip((one["name"] for one in table["columnDefinitions"]), table["rows"][0]["cells"], strict=True))


def test_helm_waits_for_the_operator_and_fails_if_the_manifest_is_invalid(apart: Platform, release: Release) -> None:
    invalid: dict[str, Any] = {"numberOfInstances": 0, "users": {"app": ["login", "nologin"]}}
    apart.operator.stop()
    try:
        assert "deadline exceeded" in release.deploy("2s", **invalid)
        assert release.verdicts == ["Progressing"]
    finally:
        apart.operator.start()
    error = release.deploy(**invalid)
    assert "Failed" in error
    assert "deadline exceeded" not in error
    assert assess(release.cluster.resource) == ("Degraded", release.cluster.condition("ConfigurationValid")["message"])


@pytest.mark.long
def test_a_release_is_deployed_when_it_is_rolled_out_and_only_failovers_warn(apart: Platform, release: Release) -> None:
    cluster = release.cluster
    assert release.deploy(**POOLED) == ""
    assert release.verdicts == ["Progressing", "Healthy"]
    assert cluster.ask("SELECT 1", database="foo") == 1
    first = cluster.primary()
    shown = columns(cluster)
    assert [shown[name] for name in ("Status", "Ready", "Ready-Members", "Primary", "Running-Version")] == [
        *("Running", "True", 2, first, "18")
    ]

    assert release.deploy(**{**POOLED, "connectionPooler": {"numberOfInstances": 2, "mode": "transaction"}}) == ""
    assert release.verdicts[-2:] == ["Progressing", "Healthy"]
    poolers = [pod for name, pod in cluster.children("pods").items() if "pooler" in name]
    serving = [pod["spec"]["containers"][0] for pod in poolers if "deletionTimestamp" not in pod["metadata"]]
    assert [{"name": "CONNECTION_POOLER_MODE", "value": "transaction"} in one["env"] for one in serving] == [True, True]

    apart.operator.stop()
    try:
        apart.api.call("DELETE", f"{cluster.core}/pods/{first}")
        second = eventually(lambda: cluster.primary() != first and cluster.primary(), "the replica takes over")
        eventually(lambda: cluster.patroni(second, "history"), "Patroni has noted the new timeline")
    finally:
        apart.operator.start()
    eventually(lambda: warnings(cluster), "the failover is reported")
    eventually(lambda: cluster.settled() and columns(cluster)["Primary"] == second, "the status has the new primary")

    apart.operator.stop()
    apart.operator.start()
    assert ask(cluster, "Switchover", "back")["phase"] == "Succeeded"
    eventually(lambda: cluster.settled() and columns(cluster)["Primary"] == first, "the first member leads again")
    eventually(lambda: len(cluster.patroni(first, "history") or ()) == 2, "Patroni has noted the switchover")
    apart.wait_idle()
    apart.operator.stop()  # writes the pending events
    apart.operator.start()
    [(reason, message, count)] = warnings(cluster)
    assert (reason, count) == ("Failover", 1)
    assert message.startswith(f"{second} took over from {first} (timeline ")


@pytest.mark.needs("nodes")
def test_helm_fails_if_a_new_image_does_not_start(release: Release) -> None:
    assert release.deploy(numberOfInstances=1) == ""
    error = release.deploy(numberOfInstances=1, dockerImage=image("pooler"))
    assert "Failed" in error
    assert "deadline exceeded" not in error
    assert release.verdicts[-2:] == ["Progressing", "Degraded"]
    assert release.cluster.summary == "UpdateFailed"
    assert release.deploy(numberOfInstances=1) == "", "the correction is not judged by the failure"
    assert release.verdicts[-1] == "Healthy"


@pytest.mark.long
def test_the_conditions_quote_a_failure_of_initdb(release: Release) -> None:
    error = release.deploy(numberOfInstances=1, patroni={"initdb": {"locale": "xx_XX.UTF-8"}})
    assert "Failed" in error
    assert release.cluster.summary == "CreateFailed"
    assert 'invalid locale name "xx_XX.UTF-8"' in assess(release.cluster.resource)[1]
