"""A primary with a replica, and the processes and labels of such members."""

from __future__ import annotations

import contextlib
import json
import os
import signal
from collections.abc import Iterator
from pathlib import Path

from tests.pgherd_instance.pods import Pod, Pods, wait


def wal_receiver(pod: Pod) -> int:
    return int(wait("the WAL receiver runs", lambda: pod.running("walreceiver"), pod).pop())


@contextlib.contextmanager
def without_wal(pod: Pod) -> Iterator[None]:
    """Keep the WAL of the block from this replica. The block must end the primary."""
    receiver = wal_receiver(pod)
    os.kill(receiver, signal.SIGSTOP)
    yield
    # If it only continued, it could still read that WAL from its socket.
    os.kill(receiver, signal.SIGTERM)
    os.kill(receiver, signal.SIGCONT)


def waits_for_copy(pod: Pod) -> str:
    """Return the member's published state, which is available even while its PostgreSQL is down."""
    members = pod.patroni("cluster").get("members", [])
    tags = {member["name"]: member.get("tags", {}) for member in members}
    return str(tags.get(pod.name, {}).get("waits_for_copy"))


def give_up_diverged(pod: Pod, name: str) -> None:
    """Send the request of ``pgherd restore --confirm --diverged``."""
    request = {"kind": "delete-previous-data", "arguments": {"identifiers": [name], "diverged": True}}
    pod.run("sh", "-c", f"echo '{json.dumps(request)}' | {pod.root}/scripts/job.sh")


def two_members(pods: Pods, scope: str, major: int, **variables: str) -> tuple[Pod, Pod]:
    first, second = (pods.make(f"{scope}-{number}", major, **variables) for number in (0, 1))
    first.start()
    second.start()
    for pod in (first, second):
        wait(
            f"{pod.name} runs",
            lambda pod=pod: pod.is_primary() or pod.is_streaming(),
            first,
            second,
        )
    return (first, second) if first.is_primary() else (second, first)


def role_label(pods: Pods, pod: Pod) -> str:
    return str(pods.api.call("GET", f"pods/{pod.name}")["metadata"]["labels"].get("spilo-role"))


def patroni_process(pod: Pod) -> int:
    assert pod.process is not None
    children = Path(f"/proc/{pod.process.pid}/task/{pod.process.pid}/children").read_text().split()
    return next(pid for pid in map(int, children) if pid in pod.running("pgherd_instance.patroni"))
