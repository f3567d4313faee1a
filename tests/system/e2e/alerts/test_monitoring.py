"""A running operator exports every series that the alerts and dashboards query."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import timedelta

import pytest

from pgherd.api.conditions import ClusterStatus, ConditionType, Reason
from pgherd.certificates import make_pair, server_extensions
from tests.pgherd.server.conftest import Scrape
from tests.support.kube.operation_objects import ask
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually
from tests.system.monitoring.expressions import Required, required

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-life")]

OF_TARGETS = {"cluster", "instance", "job", "namespace", "node", "pod"}
"""Labels that Prometheus adds to all series of a pod. ``cluster`` is added if it serves several Kubernetes."""
ELSEWHERE: Mapping[str, set[str]] = {
    "ALERTS": {"alertname", "alertstate", "severity"},
    "container_cpu_usage_seconds_total": {"container"},
    "container_memory_working_set_bytes": {"container"},
    "kubelet_volume_stats_available_bytes": {"persistentvolumeclaim"},
    "kubelet_volume_stats_capacity_bytes": {"persistentvolumeclaim"},
    "pgherd_cluster_deleted_claims": set(),
    "pgherd_cluster_deleting": set(),
    "pgherd_cluster_problem_timestamp_seconds": {"condition", "status", "reason"},
    "pgherd_cluster_standby_data_age_seconds": set(),
    "pgherd_cluster_unobserved": set(),
}
"""Series from Prometheus itself, kubelets and cAdvisor, and those that a healthy primary cluster lacks."""
NOT_HERE = {
    "condition": {str(kind) for kind in ConditionType},
    "status": {str(word) for word in ClusterStatus} | {"False", "Unknown"},
    "reason": {str(reason) for reason in Reason},
    "outcome": {"failed"},
}
"""Values that no healthy cluster shows."""


@pytest.mark.long
@pytest.mark.needs("folders")
def test_every_series_of_alerts_and_dashboards_exists(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster, archive = new_cluster(), shared.home / "archive"
    archive.mkdir()
    archive.chmod(0o777)  # pods are other users
    pair = asyncio.run(make_pair(cluster.name, server_extensions([cluster.name]), timedelta(days=1)))
    files = {"tls.crt": pair.certificate, "tls.key": pair.key.reveal()}
    data = {name: base64.b64encode(text.encode()).decode() for name, text in files.items()}
    path = f"{cluster.core}/secrets"
    shared.api.call("POST", path, {"metadata": {"name": f"{cluster.name}-tls"}, "data": data})
    try:
        cluster.create(
            enableConnectionPooler=True,
            walVolume={"size": "3Gi"},
            tls={"secretName": f"{cluster.name}-tls"},
            env=[{"name": "WALG_FILE_PREFIX", "value": str(archive)}],
        )
        cluster.wait_settled(members=2)
        needed = required()
        with contextlib.suppress(AssertionError):
            eventually(lambda: not _missing(needed, _scrape(shared, cluster)), "everything is measured")
        assert _missing(needed, _scrape(shared, cluster)) == []
        # The clients' pause was measured.
        ask(cluster, "Switchover", "handover")
        eventually(lambda: _paused(_scrape(shared), cluster), "the pause is counted")
    finally:
        shared.api.call("DELETE", f"{path}/{cluster.name}-tls")


def _scrape(platform: Platform, cluster: Cluster | None = None) -> Scrape:
    """Scrape the operator, and all pods of the cluster."""
    address = re.findall(r"probes and metrics: (http://[^\s\"]+)", platform.operator.log.read_text())[-1]
    pods = cluster.children("pods").values() if cluster else ()
    addresses = [address, *(f"http://{pod['status']['podIP']}:8080" for pod in pods)]
    answers = [platform.api.pool.request("GET", f"{one}/metrics", timeout=60.0) for one in addresses]
    scrapes = [Scrape.parse(answer.data.decode()) for answer in answers]
    return replace(scrapes[0], values={series: value for one in scrapes for series, value in one.values.items()})


def _paused(scrape: Scrape, cluster: Cluster) -> float:
    labels = {"namespace": cluster.api.namespace, "postgresql": cluster.name, "cause": "operation"}
    return scrape.get("pgherd_cluster_write_pause_seconds_total", **labels) or 0.0


def _missing(needed: Required, scrape: Scrape) -> list[str]:
    """Return the series, labels and values that no target exports."""
    missing, known = [], OF_TARGETS | {"le"}
    for name, matchers in needed.series.items():
        values: dict[str, set[str]] = {}
        for label, value in (pair for (found, labels) in scrape.values if found == name for pair in labels):
            values.setdefault(label, set()).add(value)
        if name not in ELSEWHERE and not any(found == name for found, _ in scrape.values):
            missing.append(name)
            continue
        labels = values.keys() | ELSEWHERE.get(name, set())
        known |= labels
        missing += [f"{name}{{{label}}}" for label in matchers.keys() - labels - OF_TARGETS]
        for label, words in matchers.items():
            if label in values and label not in OF_TARGETS:
                missing += [f"{name}{{{label}={word}}}" for word in words - values[label] - NOT_HERE.get(label, set())]
    return missing + [f"label {label}" for label in needed.labels - known]
