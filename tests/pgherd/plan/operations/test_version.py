"""The server determines a cluster's version.

A higher version in the manifest makes the operator request an upgrade. A lower one has no effect, because data is never
downgraded (spec objects Q13, spec api Q36). Neither restarts a pod.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

import pgherd
from pgherd.api.conditions import ClusterStatus
from pgherd.desired.advice.advice import advice
from pgherd.desired.replicas import replica_count
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from tests.pgherd.plan.worlds import LEADER, REPLICA, effects, lines, make_cluster, plan


def of(version: str) -> dict[str, Any]:
    return {"postgresql": {"version": version}}


HELD = (
    "PostgreSQL 17 → 18 is held back: an upgrade needs the kind PostgresOperation. "
    "To fix: pgherd crd | kubectl apply --server-side -f -"
)


def test_a_lower_version_changes_nothing() -> None:
    assert lines(plan([LEADER, REPLICA], spec=of("17"), was=of("18"))) == []


def test_a_raised_version_waits_and_touches_no_pod() -> None:
    assert lines(plan([LEADER, REPLICA], spec=of("18"), was=of("17"))) == [HELD]


def test_a_raised_version_can_be_reverted() -> None:
    """Another operator told the pods 18 already; the data is still 17."""
    seventeen = [LEADER.but(version="17"), REPLICA.but(version="17")]
    assert lines(plan(seventeen, spec=of("18"), was=of("18"))) == [HELD]
    assert lines(plan(seventeen, spec=of("17"), was=of("18"))) == []
    assert advice(make_cluster(seventeen, spec=of("17"), was=of("18")).context) == ()


def test_while_no_server_answers_versions_are_not_reported() -> None:
    down = LEADER.but(state="stopped")
    assert "PostgreSQL 17" not in "".join(lines(plan([down], spec=of("18"), was=of("17"))))


@pytest.mark.parametrize("without", [[], ["StatefulSet/acid-demo"]])
def test_pods_keep_their_version_while_the_stateful_set_is_replaced(without: list[str]) -> None:
    assert make_cluster([LEADER], spec=of("17"), was=of("18"), without=without).context.pod_version == "18"
    assert make_cluster([LEADER], spec=of("18"), was=of("17"), without=without).context.pod_version == "17"


def test_without_the_variable_the_version_comes_from_the_binary_folder() -> None:
    options = {"enable_pgversion_env_var": False}
    seen = make_cluster([LEADER], spec=of("17"), was=of("18"), options=options, had=options)
    assert seen.context.pod_version == "18"
    assert lines(plan_cluster(seen)) == []


TWENTY = """
import json
from tests.support.kube.operation_objects import operation
from pgherd.api.crd import crds
from tests.pgherd.plan.worlds import LEADER, REPLICA, lines, plan

done = operation("Reload", status={"phase": "Succeeded", "completionTime": "2026-03-01T00:00:00Z"})
spec, was = ({"postgresql": {"version": version}} for version in ("20", "18"))
print(*lines(plan([LEADER, REPLICA], spec=spec, was=was, extra=[done]), "version"))
print('"18", "19", "20"]' in json.dumps(crds()))
"""


def test_the_next_major_version_is_one_line(tmp_path: Path) -> None:
    """In a copy of the package, that one line adds the version to manifests, CRDs and upgrades."""
    copy = shutil.copytree(Path(pgherd.__file__).parent, tmp_path / "pgherd", ignore=lambda *_: ["__pycache__"])
    text = (copy / "api/types.py").read_text()
    assert text.count('"19"]') == 1
    (copy / "api/types.py").write_text(text.replace('"19"]', '"19", "20"]'))
    environment = {"PYTHONPATH": f"{tmp_path}:{Path(__file__).parents[4]}"}
    done = subprocess.run([sys.executable, "-c", TWENTY], capture_output=True, text=True, env=environment)
    assert "spec.postgresql.version is 20, and 18 runs" in done.stdout, done.stderr
    assert done.stdout.splitlines()[1] == "True"


def test_a_lower_version_is_reported() -> None:
    seen = make_cluster([LEADER, REPLICA], spec=of("17"), was=of("18"))
    assert [warning.reason for warning in advice(seen.context)] == ["VersionHeld"]
    assert advice(make_cluster([LEADER], spec=of("18")).context) == ()


def test_other_changes_continue_while_an_upgrade_waits() -> None:
    spec = {**of("18"), "resources": {"requests": {"cpu": "1"}}}
    made = plan([LEADER, REPLICA], spec=spec, was=of("17"))
    assert effects(made) == ["apply StatefulSet/acid-demo"]
    (step,) = made.effects
    (container,) = step.manifest["spec"]["template"]["spec"]["containers"]  # type: ignore[attr-defined]
    assert next(one["value"] for one in container["env"] if one["name"] == "PGVERSION") == "17"


def test_a_cluster_whose_upgrade_waits_runs() -> None:
    seen = make_cluster([LEADER, REPLICA], spec=of("18"), was=of("17"))
    previous: dict[str, Any] = {"PostgresClusterStatus": "Running", "observedGeneration": 1}
    facts = StatusFacts(seen.observed, plan_cluster(seen), replica_count(seen.context), previous=previous)
    status = derive_status(facts, "2026-03-02T12:00:00Z")
    assert status["PostgresClusterStatus"] == ClusterStatus.RUNNING
    (progressing,) = [one for one in status["conditions"] if one["type"] == "Progressing"]
    assert (progressing["status"], progressing["reason"], progressing["message"]) == ("True", "Blocked", HELD)
