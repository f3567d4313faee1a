"""Pods of Jobs beside an injected sidecar."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.desired.backup_proof import desired_proof_job
from pgherd.desired.logical_backup import desired_backup_job
from pgherd.forecast.effects import take_effect
from pgherd.forecast.world import World
from pgherd.plan.children.finished_jobs import plan_finished_jobs
from pgherd.plan.planner import plan_cluster
from tests.pgherd.plan.worlds import LEADER, make_cluster

JOBS = {"enableLogicalBackup": True, "enableBackupProof": True}
RUNS: dict[str, Any] = {"running": {}}
DONE, FAILED = ({"terminated": {"exitCode": code}} for code in (0, 1))


@pytest.mark.parametrize("job", [desired_backup_job, desired_proof_job])
@pytest.mark.parametrize(
    ("own", "sidecar", "phases"),
    [(DONE, RUNS, ["Succeeded"]), (FAILED, RUNS, ["Failed"]), (RUNS, RUNS, []), (RUNS, FAILED, []), (DONE, DONE, [])],
)
def test_a_pod_ends_with_its_own_result(job: Any, own: Any, sidecar: Any, phases: list[str]) -> None:
    template = job(make_cluster([LEADER], spec=JOBS).context)["spec"]["jobTemplate"]["spec"]["template"]
    states = {"proxy": sidecar, template["spec"]["containers"][0]["name"]: own}
    status = {"phase": "Running", "containerStatuses": [{"name": name, "state": one} for name, one in states.items()]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {**template["metadata"], "name": "job"}, "status": status}
    cluster = make_cluster([LEADER], spec=JOBS, extra=[pod])
    steps = list(plan_finished_jobs(cluster))
    assert list(plan_cluster(cluster).effects) == steps
    assert [step.patch["status"]["phase"] for step in steps] == phases
    world = World(cluster.observed, cluster.postgresql, cluster.config, cluster.now)
    for step in steps:
        take_effect(world, step)
    assert not list(plan_finished_jobs(world.cluster))
