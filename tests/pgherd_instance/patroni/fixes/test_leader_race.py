"""The loser of a race for the leader lock never overwrites the winner, whoever asks it about the cluster meanwhile."""

from __future__ import annotations

import json
import os
import subprocess
import sys

import pytest

from tests.pgherd_instance.api_server import ApiServer

# Patroni's watches never end, so the members run in a process of their own.
RACE = """
import itertools, json, sys, time
from concurrent.futures import ThreadPoolExecutor
from patroni.dcs import get_dcs
from pgherd_instance.patroni.fixes import leader_race

context, mode = sys.argv[1:]
if mode == "patched":
    leader_race.install()

def race(use_endpoints, was_released):
    scope = f"{mode}-{use_endpoints}-{was_released}".lower()
    kubernetes = {"context": context, "labels": {}, "use_endpoints": use_endpoints, "pod_ip": "127.0.0.9"}
    common = {"scope": scope, "ttl": 600, "loop_wait": 1, "retry_timeout": 120, "kubernetes": kubernetes}
    winner, loser = (get_dcs({**common, "name": name}) for name in ("winner", "loser"))

    def await_leader(member, name):
        while ((leader := member.get_cluster().leader) and leader.name) != name:
            time.sleep(0.02)

    def wins():
        winner.get_cluster()
        return winner.attempt_to_acquire_leader()

    with ThreadPoolExecutor(1) as other_thread:
        if was_released:
            assert other_thread.submit(wins).result() and winner.delete_leader(None)
        await_leader(loser, "" if was_released else None)
        assert other_thread.submit(wins).result()
        other_thread.submit(await_leader, loser, "winner").result()  # what GET /cluster does
    return loser.attempt_to_acquire_leader()

print(json.dumps([race(*case) for case in itertools.product((False, True), repeat=2)]))
"""


@pytest.mark.parametrize(("mode", "overwrites"), [("patched", False), ("original", True)])
def test_the_loser_leaves_the_lock_alone(api: ApiServer, mode: str, *, overwrites: bool) -> None:
    """The patch can go once the original no longer overwrites it."""
    environment = {**os.environ, "KUBECONFIG": str(api.kubeconfig)}
    command = [sys.executable, "-c", RACE, api.context, mode]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout) == [overwrites] * 4
