"""The reported pause includes each attempt, also one whose worker has died."""

from __future__ import annotations

import pickle
import re
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.pgherd_instance.jobs.transfer.servers import Move, new_shop, traces
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.long

OUTAGE = 3.0
"""Seconds for which no worker runs. An undisturbed pause is much shorter."""
DIES_IN_THE_SWITCH = """
import os, pickle, sys
from pgherd_instance.jobs.transfer.follow.follower import Follower
from pgherd_instance.jobs.transfer.switch import handover
transfer = pickle.load(sys.stdin.buffer)
followers = [Follower(transfer, link, lambda _: None) for link in transfer.links()]
handover.forward(transfer, followers, lambda _: sys.argv[1] == "after" or os._exit(0))
"""


def pause_in(message: str) -> tuple[float, int]:
    """Return the seconds and the attempts."""
    found = re.search(r"paused for at most ([\d.]+) s at the servers(?:, in (\d+) attempts)?", message)
    assert found, message
    return float(found[1]), int(found[2] or 1)


@pytest.mark.parametrize(("relative_to_decision", "attempts"), [("before", 2), ("after", 1)])
def test_the_pause_includes_the_time_without_a_worker(
    service: Server, local: Server, directory: Path, relative_to_decision: str, attempts: int
) -> None:
    shop = new_shop(service)
    move = Move.of(local, service, directory, shop, way_back=True)
    move.reach("ready")
    began = time.monotonic()
    command = [sys.executable, "-c", DIES_IN_THE_SWITCH, relative_to_decision]
    subprocess.run(command, input=pickle.dumps(move.transfer(stage="switch")), check=True)
    time.sleep(OUTAGE)

    seconds, counted = pause_in(move.reach("switched"))
    assert OUTAGE < seconds < time.monotonic() - began + 0.1
    assert counted == attempts
    assert pause_in(move.reach("switched")) == (seconds, counted), "a later worker reports the same"

    began = time.monotonic()
    seconds, counted = pause_in(move.reach("done", stage="back"))
    assert seconds < time.monotonic() - began + 0.1, "the return has its own pause"
    assert counted == 1
    assert traces(service, shop) == []
