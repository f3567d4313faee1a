"""The interpreter that starts PostgreSQL imports nothing of Patroni: the database is down meanwhile."""

from __future__ import annotations

import multiprocessing
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from multiprocessing.connection import Connection

import psutil
import pytest

from pgherd_instance.patroni.startup_time import LAUNCH, start_postmaster
from tests.pgherd_instance.patroni_here import PostmasterProcess, pg_ctl_start
from tests.support.host.polling import eventually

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


both_launchers = pytest.mark.parametrize("launch", [pg_ctl_start, LAUNCH], ids=["Patroni's", "ours"])


@contextmanager
def launcher(launch: Callable[..., None], program: str = "/bin/sleep") -> Iterator[Connection]:
    """Yield Patroni's end of the pipe. Afterwards, close it and wait until the launcher has exited."""
    context = multiprocessing.get_context("spawn")
    near, far = context.Pipe()
    process = context.Process(target=launch, args=(far, [program, "600"], {}))
    with near:
        with far:
            process.start()
        yield near
    process.join()
    assert process.exitcode == 0


@both_launchers
def test_a_confirmed_server_outlives_its_launcher(launch: Callable[..., None]) -> None:
    with launcher(launch) as pipe:
        pipe.send(True)
        server = psutil.Process(pipe.recv())
        pipe.send(True)
    assert PostmasterProcess.alive(server)
    server.kill()


@both_launchers
def test_a_server_that_patroni_does_not_confirm_is_killed(launch: Callable[..., None]) -> None:
    with launcher(launch) as pipe:
        pipe.send(True)
        server = psutil.Process(pipe.recv())
    eventually(lambda: not PostmasterProcess.alive(server))


@both_launchers
@pytest.mark.parametrize(("program", "is_permitted"), [("/bin/sleep", False), ("/nonexistent", True)])
def test_a_refused_or_failed_start_sends_no_pid(launch: Callable[..., None], program: str, is_permitted: bool) -> None:
    with launcher(launch, program) as pipe:
        pipe.send(is_permitted)
        with pytest.raises(EOFError):
            pipe.recv()


def test_a_running_patroni_of_an_earlier_release_confirms_nothing() -> None:
    with launcher(start_postmaster) as pipe:
        server = psutil.Process(pipe.recv())
    assert PostmasterProcess.alive(server)
    server.kill()
