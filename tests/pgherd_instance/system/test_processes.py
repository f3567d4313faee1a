"""Processes are found whatever their names, and a job ends the programs that it has left behind."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys

import pytest

from pgherd_instance.system import processes

JOB = """
import os, select, subprocess
from pgherd_instance.system import processes

reader, writer = os.pipe()
orphan = int(subprocess.check_output(["sh", "-c", "sleep 600 >/dev/null & echo $!"], pass_fds=[writer]))
os.close(writer)
processes.kill_rest_of_group()
has_ended = bool(select.select([reader], [], [], 0)[0])
print(has_ended)
if not has_ended:
    os.kill(orphan, 9)
"""


@pytest.mark.parametrize(("start", "has_ended"), [({"start_new_session": True}, True), ({"process_group": 0}, False)])
def test_only_a_job_with_its_own_session_kills_its_group(start, has_ended):
    assert subprocess.check_output([sys.executable, "-c", JOB], text=True, **start) == f"{has_ended}\n"


def test_the_name_of_a_program_may_hold_any_bytes(tmp_path):
    program = tmp_path / os.fsdecode(b"a) Z 1 \xff")
    program.symlink_to(shutil.which("cat"))
    with subprocess.Popen(["cat"], executable=program, stdin=subprocess.PIPE) as child:
        assert child.pid in processes.children(os.getpid())
        assert processes.state(child.pid) in ("running", "sleeping", "disk-sleep")
    assert processes.state(child.pid) == processes.title(child.pid) == ""
