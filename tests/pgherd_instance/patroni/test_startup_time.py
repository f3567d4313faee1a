"""The interpreter that starts PostgreSQL imports nothing of Patroni: the database is down meanwhile."""

from __future__ import annotations

import subprocess
import sys

HELPER = """
import pickle, runpy, sys

runpy.run_module("pgherd_instance.patroni.__main__", run_name="__mp_main__")
pickle.loads({function!r})
assert "patroni" not in sys.modules, sorted(sys.modules)
"""
PATRONI = """
import pickle, sys

from pgherd_instance.patroni import startup_time

startup_time.install()

from patroni.postgresql import postmaster

sys.stdout.buffer.write(pickle.dumps(postmaster.pg_ctl_start))
"""


def test_the_interpreter_that_starts_postgresql_does_not_import_patroni() -> None:
    """Like multiprocessing, Patroni sends the function by name, and the new process runs the main module again."""
    function = subprocess.run([sys.executable, "-c", PATRONI], capture_output=True, check=True).stdout
    helper = subprocess.run([sys.executable, "-c", HELPER.format(function=function)], capture_output=True, text=True)
    assert helper.returncode == 0, helper.stderr
