"""An interrupted test run leaves nothing behind."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from localkube.node.processes import is_running
from tests.support.host.janitor import RUN
from tests.support.host.polling import eventually
from tests.support.platform.platforms import ON_KUBERNETES

pytestmark = pytest.mark.skipif(ON_KUBERNETES, reason="needs localkube")

A_RUN_WITH_A_POD = """
import asyncio, json
from tests.support.kube.local_machine import all_of, local_machine

async def main():
    async with local_machine() as machine:
        machine.make_pod("lasting", "trap '' INT TERM; echo started; sleep 3600")
        await machine.logged("lasting", "started")
        print(json.dumps([str(machine.settings.home), list(all_of(machine, "lasting"))]), flush=True)
        await asyncio.Event().wait()

asyncio.run(main())
"""


def test_pods_and_folders_end_with_a_run_that_is_killed():
    environment = {name: value for name, value in os.environ.items() if name not in (RUN, "PGHERD_KEEP")}
    command, root = [sys.executable, "-c", A_RUN_WITH_A_POD], Path(__file__).parents[2]
    with subprocess.Popen(command, cwd=root, env=environment, stdout=subprocess.PIPE, start_new_session=True) as run:
        home, pids = json.loads(run.stdout.readline())
        assert pids
        assert all(map(is_running, pids))
        os.killpg(run.pid, signal.SIGKILL)
    eventually(lambda: not Path(home).exists(), "the folder is removed")
    assert not any(map(is_running, pids))
