"""In a switchover, the primary leaves its Service early, but keeps the lock until its server has stopped."""

from __future__ import annotations

import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import wait

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_the_label_leaves_before_the_lock(pods):
    primary, replica = two_members(pods, "handover", 18, KUBERNETES_USE_CONFIGMAPS="true")

    def label(pod):
        return pods.api.call("GET", f"pods/{pod.name}")["metadata"]["labels"].get("spilo-role")

    (blocker,) = primary.running("background writer")
    os.kill(blocker, signal.SIGSTOP)
    request = {"leader": primary.name, "candidate": replica.name}
    with ThreadPoolExecutor() as thread:
        thread.submit(primary.steer, "POST", "/switchover", request, password=primary.api_password)
        wait("the label is gone", lambda: label(primary) is None, primary)
        replica.wait_for_cycles(1)
        assert pods.api.call("GET", "configmaps/handover-leader")["metadata"]["annotations"]["leader"] == primary.name
        assert not replica.is_promoted()
        os.kill(blocker, signal.SIGCONT)
        wait(
            "the roles are swapped", lambda: (label(primary), label(replica)) == ("replica", "master"), primary, replica
        )
