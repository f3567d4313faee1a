"""``/scripts/job.sh`` in a real pod: submitting is idempotent, and the last report outlives the pod."""

from __future__ import annotations

import json
import os
import signal
from pathlib import Path
from typing import Any

import pytest

from tests.pgherd_instance.pods import Pod, Pods, wait
from tests.support.servers.postgresql_server import binaries
from tests.support.suite.tiers import long_cases

pytestmark = pytest.mark.cluster

REPORT = "pgherd.io/upgrade"


def submit(pod: Pod, **request: Any) -> dict[str, Any]:
    script = 'printf "%s\\n" "$1" | "$0" || true'
    return dict(json.loads(pod.run("sh", "-c", script, f"{pod.root}/scripts/job.sh", json.dumps(request))))


def report(pods: Pods, pod: Pod) -> dict[str, Any]:
    annotations = pods.api.call("GET", f"pods/{pod.name}")["metadata"].get("annotations", {})
    return dict(json.loads(annotations.get(REPORT, "{}")))


def await_preparation(pods: Pods, pod: Pod) -> None:
    wait("it is ready", lambda: report(pods, pod)["phase"] in ("ready", "failed"), pod)
    assert report(pods, pod)["phase"] == "ready", report(pods, pod)["message"]


def replace_pod(pods: Pods, pod: Pod) -> None:
    """Start again with only the volume."""
    pod.signal(signal.SIGTERM)
    pod.ended()
    (pod.root / "run/postgres.yml").unlink()
    pods.api.call("PATCH", f"pods/{pod.name}", {"metadata": {"annotations": {REPORT: None}}})
    assert report(pods, pod) == {}
    pod.start()


def suspend_server(data):
    """Suspend the server of this directory, and return its PID; None if there is none."""
    try:
        pid = abs(int((data / "postmaster.pid").read_text().split()[0]))  # a server for a single user negates it
        os.kill(pid, signal.SIGSTOP)
    except (OSError, IndexError):
        return None
    return pid


def test_a_job_runs_once_and_its_report_outlives_the_pod(pods: Pods) -> None:
    pod = pods.make("once-0", 18, KUBERNETES_USE_CONFIGMAPS="true")
    pod.start()
    wait("it has the leader lock", pod.is_primary, pod)
    assert submit(pod, kind="brew") == {"error": "the image does not know the request brew", "is_unknown": True}
    assert "one line of JSON" in submit(pod, kind=7)["error"]
    assert submit(pod, kind="upgrade", goal="cancel") == {"result": False}
    transfer = {"id": "abc", "url": "postgresql://app:secret@[source"}
    assert "secret" not in submit(pod, kind="transfer", id="t", goal="prepare", arguments=transfer)["error"]

    request = {"kind": "restore", "id": "a/1", "goal": "pause", "arguments": {"time": "2026-01-01T00:00:00Z"}}
    assert submit(pod, **request) == {"result": True}
    wait("it is refused", lambda: report(pods, pod)["phase"] == "failed", pod)
    refused = report(pods, pod)
    assert (refused["id"], refused["message"]) == ("a/1", "this cluster has no archive")
    replace_pod(pods, pod)
    wait("it is published again", lambda: report(pods, pod) == refused, pod)
    assert submit(pod, **request) == {"result": False}
    for job in ("a", "a/2"):
        assert submit(pod, **{**request, "id": job}) == {"result": True}
        wait("it is refused", lambda: report(pods, pod)["phase"] == "failed", pod)


@pytest.mark.long
def test_a_job_waits_for_its_goal_and_starts_again_in_a_new_pod(pods: Pods) -> None:
    pod = pods.make("goals-0", 17, KUBERNETES_USE_CONFIGMAPS="true")
    (pod.root / "usr/lib/postgresql/18").symlink_to(binaries(18))
    pod.start()
    wait("it has the leader lock", pod.is_primary, pod)
    job = {"kind": "upgrade", "id": "a/1"}
    prepare = {**job, "goal": "prepare", "arguments": {"version": "18", "members": 1}}
    assert submit(pod, **prepare) == {"result": True}
    assert submit(pod, **prepare) == {"result": False}
    await_preparation(pods, pod)
    first = report(pods, pod)["at"]
    wait("its heart beats", lambda: report(pods, pod)["at"] > first, pod)
    assert submit(pod, kind="upgrade", id="a/2", goal="switch") == {"result": False}

    for pid in pod.running("pgherd_instance job"):
        os.kill(pid, signal.SIGKILL)
    wait("a goal starts nothing", lambda: submit(pod, **job, goal="pause") == {"result": False}, pod)
    assert report(pods, pod)["message"] == "the preparation was interrupted"
    replace_pod(pods, pod)
    wait("it is published again", lambda: report(pods, pod).get("phase") == "check", pod)
    wait("it leads again", pod.is_primary, pod)
    assert submit(pod, **prepare) == {"result": True}
    await_preparation(pods, pod)
    assert submit(pod, **job, goal="pause") == {"result": True}
    wait("it waits for the poolers", lambda: report(pods, pod)["phase"] == "stop", pod)
    assert submit(pod, **job, goal="switch") == {"result": True}
    wait("all is done", lambda: report(pods, pod)["phase"] == "done", pod)
    assert pod.sql("SHOW server_version_num").startswith("18")
    assert submit(pod, **prepare) == {"result": False}


@pytest.mark.parametrize("program", ["bin/initdb", *long_cases("bin/pg_upgrade")])
def test_a_cancellation_ends_the_server_that_a_program_has_started(pods, program):
    """It would otherwise write to the new data during its deletion."""
    pod = pods.make("cancel-0", 17, KUBERNETES_USE_CONFIGMAPS="true")
    (pod.root / "usr/lib/postgresql/18").symlink_to(binaries(18))
    pod.start()
    wait("it has the leader lock", pod.is_primary, pod)
    new = pod.data.with_name("data_new")

    def cancel_a_preparation(name):
        """Return the PID of the suspended server; None if a busy machine has let it end unseen."""
        job, pid = {"kind": "upgrade", "id": name}, None
        assert submit(pod, **job, goal="prepare", arguments={"version": "18", "members": 1}) == {"result": True}
        # The server of pg_upgrade runs too briefly for the pauses of `wait`.
        while pid is None and report(pods, pod)["phase"] == "check":
            pid = suspend_server(new) if pod.running(program) else None
        assert submit(pod, **job, goal="cancel") == {"result": True}
        wait("it has failed", lambda: report(pods, pod)["phase"] == "failed", pod)
        assert report(pods, pod)["message"] == "the operation was cancelled"
        return pid

    pid = next(filter(None, (cancel_a_preparation(f"a/{number}") for number in range(5))), None)
    assert pid, f"the server of {program} was never seen"
    assert not Path(f"/proc/{pid}/cwd").exists()
    assert not new.exists()


@pytest.mark.long
def test_a_job_names_new_data_that_it_cannot_delete(pods, tmp_path):
    pod = pods.make("stays-0", 17, KUBERNETES_USE_CONFIGMAPS="true")
    (pod.root / "usr/lib/postgresql/18").symlink_to(binaries(18))
    pod.start()
    wait("it has the leader lock", pod.is_primary, pod)
    new = pod.data.with_name("data_new")
    new.symlink_to(tmp_path / "elsewhere")
    assert submit(pod, kind="upgrade", id="a/1", goal="prepare", arguments={"version": "18", "members": 1})["result"]
    wait("it has failed", lambda: report(pods, pod)["phase"] == "failed", pod)
    assert "data_new was not deleted, and still takes space" in report(pods, pod)["message"]
