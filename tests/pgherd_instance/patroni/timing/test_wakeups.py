"""Restarts and switchovers need no regular cycle, and a standby is published early only if commits wait for it."""

from __future__ import annotations

import json
import os
import signal
import time

import pytest

from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import Pod, Pods, wait

pytestmark = pytest.mark.cluster

NO_CYCLES = {"ttl": 7200, "loop_wait": 3000}


def record(pods: Pods, pod: Pod) -> dict[str, object]:
    return json.loads(pods.api.call("GET", f"pods/{pod.name}")["metadata"]["annotations"]["status"])


def test_members_act_on_events(pods):
    primary, replica = two_members(pods, "events", 18, KUBERNETES_USE_CONFIGMAPS="true")

    def settle(standby):
        wait("it has published its stream", lambda: record(pods, standby).get("replication_state") == "streaming")
        wait("it is synchronous", lambda: standby.patroni().get("sync_standby"), primary, replica)

    primary.configure({"synchronous_mode": True, **NO_CYCLES})
    settle(replica)
    primary.configure({"postgresql": {"parameters": {"max_connections": 150}}})
    for pod in (replica, primary):
        wait("its restart is pending", lambda pod=pod: record(pods, pod).get("pending_restart"), pod)
        assert pod.steer("POST", "/restart", {}, password=pod.api_password) == 200
        primary.sql("SELECT txid_current()")
        settle(replica)

    request = {"leader": primary.name, "candidate": replica.name}
    assert primary.steer("POST", "/switchover", request, password=primary.api_password) == 200
    settle(primary)


def test_a_busy_checkpointer_keeps_patronis_sleep(pods):
    primary, replica = two_members(pods, "unread", 18, KUBERNETES_USE_CONFIGMAPS="true")
    (checkpointer,) = primary.running("checkpointer")
    os.kill(checkpointer, signal.SIGSTOP)
    began = time.monotonic()
    primary.configure({"synchronous_mode": True})
    wait("it is synchronous", lambda: replica.patroni().get("sync_standby"), primary, replica)
    assert time.monotonic() - began >= 2, "no commit waits until the checkpointer has read the standby's name"
    os.kill(checkpointer, signal.SIGCONT)
