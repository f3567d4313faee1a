"""A job ends the programs that outlive the one that it has started."""

from __future__ import annotations

import subprocess
import sys

import pytest

JOB = """
import os, select, subprocess
from pgherd_instance.system import process_group

reader, writer = os.pipe()
orphan = int(subprocess.check_output(["sh", "-c", "sleep 600 >/dev/null & echo $!"], pass_fds=[writer]))
os.close(writer)
process_group.kill_others()
has_ended = bool(select.select([reader], [], [], 0)[0])
print(has_ended)
if not has_ended:
    os.kill(orphan, 9)
"""


@pytest.mark.parametrize(("start", "has_ended"), [({"start_new_session": True}, True), ({"process_group": 0}, False)])
def test_only_a_job_with_its_own_session_kills_its_group(start, has_ended):
    assert subprocess.check_output([sys.executable, "-c", JOB], text=True, **start) == f"{has_ended}\n"
