"""The supervisor's children share its libraries, and otherwise behave like separate programs."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

PARENT = """
import logging, os, sys, time
from pgherd_instance.system import children
logging.basicConfig(level=logging.INFO)
children.load_shared()
secret, shared = os.memfd_create("secret", 0), os.memfd_create("shared")
child = children.start(["program", sys.argv[1]], lambda: None, {"SHARED": str(shared)}, shared)
try:
    while child.poll() is None:
        time.sleep(0.01)
finally:
    print(child.returncode)
"""
PROGRAM = """
import atexit, contextlib, json, logging, os, re, sys, threading
import psycopg, yaml

files = []
for name in os.listdir("/proc/self/fd"):
    with contextlib.suppress(OSError):
        files += re.findall(r"memfd:(\\w+)", os.readlink(f"/proc/self/fd/{name}"))
facts = {
    "command": open("/proc/self/cmdline").read().rstrip("\\0").split("\\0")[1:],
    "files": files,
    "inherited": [os.environ["SHARED"].isdecimal(), bool(logging.root.handlers), "pgherd_instance" in sys.modules],
    "private": int(re.search(r"Private_Dirty: +(\\d+)", open("/proc/self/smaps_rollup").read())[1]) / 1024,
}
atexit.register(lambda: print(json.dumps(facts)))
threading.Thread(target=lambda: (threading.main_thread().join(), facts.update(thread="ended"))).start()
exec(sys.argv[1])
"""


@pytest.mark.parametrize(("end", "status"), [("pass", 0), ("sys.exit(75)", 75), ("open('/')", 1)])
def test_a_child_is_a_program_of_its_own(tmp_path: Path, end: str, status: int) -> None:
    (tmp_path / "program.py").write_text(PROGRAM)
    variables = {**os.environ, "PYTHONPATH": os.pathsep.join([str(tmp_path), *sys.path])}
    done = subprocess.run(
        [sys.executable, "-c", PARENT, end], env=variables, capture_output=True, text=True, check=True
    )
    reported, exited = done.stdout.splitlines()
    facts = json.loads(reported)
    assert int(exited) == status, "only the parent continues after the call"
    assert ("IsADirectoryError" in done.stderr) == (status == 1)
    assert facts.pop("private") < 10, "a new interpreter with these imports takes 17 MiB"
    command = ["-m", "program", end]
    assert facts == {"command": command, "files": ["shared"], "inherited": [True, False, False], "thread": "ended"}
