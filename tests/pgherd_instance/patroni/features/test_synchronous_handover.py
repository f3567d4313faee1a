"""The synchronous standby has a successor before it stops, or before the operator deletes its data."""

from __future__ import annotations

import os
import signal

import pytest

from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import wait

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_the_role_moves_first(pods):
    primary, first = two_members(pods, "aside", 18, KUBERNETES_USE_CONFIGMAPS="true")
    primary.configure({"synchronous_mode": True})

    def standby():
        found = pods.api.call("GET", "configmaps?labelSelector=cluster-name%3Daside")["items"]
        states = (one["metadata"].get("annotations", {}) for one in found if one["metadata"]["name"] == "aside-sync")
        return next(states, {}).get("sync_standby")

    def step_aside(pod):
        return pod.steer("POST", "/step_aside", {}, password=pod.api_password)

    def add_replica(number):
        pod = pods.make(f"aside-{number}", 18, KUBERNETES_USE_CONFIGMAPS="true")
        pod.start()
        wait("it streams", pod.is_streaming, pod)
        pod.wait_for_cycles(1)
        return pod

    wait("the replica is synchronous", lambda: standby() == first.name, primary, first)
    second = add_replica(2)
    first.signal(signal.SIGTERM)
    wait("its server stops", lambda: not first.running("walreceiver"), first, lives=False)
    assert standby() == second.name

    third = add_replica(3)
    assert step_aside(second) == 200
    assert standby() == third.name
    assert step_aside(primary) == 503

    for pid in primary.processes():
        os.kill(pid, signal.SIGKILL)
    assert step_aside(third) == 503, "its data is needed now"
