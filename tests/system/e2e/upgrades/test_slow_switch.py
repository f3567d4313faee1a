"""The operator keeps working for a cluster while a step waits for its next server."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.kube.operation_objects import begin
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually
from tests.system.e2e.pooled_clients import answer

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e")]

HOLD = Path(__file__).parents[1] / "interruptions/in_pod"
"""Lets a pod wait in the phase of its journal that the file ``hold-journal`` names."""


@pytest.mark.needs("folders", "processes")
def test_the_status_moves_during_a_switch_whose_wait_ends_with_its_member(
    shared: Platform, new_cluster: Callable[[], Cluster]
) -> None:
    path = os.pathsep.join([str(HOLD), *(one for one in sys.path if one.endswith(("site-packages", "/src")))])
    cluster = new_cluster().create(
        numberOfInstances=1,
        users={"app_user": []},
        databases={"app": "app_user"},
        postgresql={"version": "17"},
        enableConnectionPooler=True,
        connectionPooler={"numberOfInstances": 1},
        env=[{"name": "PYTHONPATH", "value": path}],
    )
    cluster.wait_settled(members=1)
    eventually(lambda: answer(cluster, "-pooler"), "the pooler serves")
    (member,) = cluster.pods()
    volume, operations = shared.volume(member), f"{shared.api.root('pgherd.io/v1alpha1')}/postgresoperations"

    def logged(text: str) -> list[str]:
        lines = shared.operator.log.read_text(errors="replace").splitlines()
        return [line for line in lines if f"/{cluster.name}: " in line and text in line]

    (volume / "hold-journal").write_text("link")
    cluster.change(postgresql={"version": "18"})
    eventually((volume / "journal-held").exists, "the server has stopped")
    eventually(lambda: cluster.condition("Ready")["status"] == "False", "the status says so")
    assert "switch to the prepared data" in cluster.condition("Progressing")["message"]

    begin(cluster, "Reload", "new")
    status = eventually(lambda: shared.api.get(f"{operations}/{cluster.name}-new").get("status"), "it gets an answer")
    assert (status["phase"], status["message"]) == ("Pending", f"waits for {cluster.name}-upgrade-18-1")

    shared.api.call("DELETE", f"{cluster.core}/pods/{member}?gracePeriodSeconds=1")
    # The step was therefore still running during all of the above.
    eventually(lambda: logged("stopped waiting, because"), "the step is given up")
    assert not logged("has reached its limit")
    (volume / "hold-journal").unlink()
