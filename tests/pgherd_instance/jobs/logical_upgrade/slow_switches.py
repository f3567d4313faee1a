"""Takes a logical upgrade through its phases, one at a time."""

from __future__ import annotations

import contextlib
import json
import os
import signal
from collections.abc import Iterator

from pgherd_instance.system import processes
from tests.pgherd_instance.jobs.upgrade.upgrades import LOGICAL, TARGET, cluster, job_program, report
from tests.pgherd_instance.pods import Pod, Pods, wait


@contextlib.contextmanager
def slow_checkpoint(pod: Pod) -> Iterator[None]:
    """No checkpoint of the primary ends before the block does."""
    checkpointer = int(pod.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"))
    os.kill(checkpointer, signal.SIGSTOP)
    try:
        wait("it has stopped", lambda: processes.state(checkpointer) == "stopped", pod)
        yield
    finally:
        os.kill(checkpointer, signal.SIGCONT)


def reaches(pods: Pods, pod: Pod, phase: str) -> None:
    wait(f"the phase is {phase}", lambda: report(pods, pod).get("phase") in (phase, "failed"), pod)
    assert report(pods, pod)["phase"] == phase, report(pods, pod)["message"]


def begin(pod: Pod, option: str) -> None:
    pod.begin(f"PGVERSION={TARGET}", *job_program(pod), "1", option, "--wait")


def prepared(pods: Pods, scope: str, table: str) -> Pod:
    (pod,) = cluster(pods, scope, 1, SPILO_CONFIGURATION=json.dumps(LOGICAL))
    pod.sql("DROP TABLE scratch", table)
    begin(pod, "--logical")
    reaches(pods, pod, "ready")
    return pod
