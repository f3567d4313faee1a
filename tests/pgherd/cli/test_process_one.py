"""The operator as PID 1 of a container, which receives only the signals that it handles."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.kube.api_client import eventually

CONTAINER = ["unshare", "--pid", "--fork", "--kill-child", *(() if os.getuid() == 0 else ("--user", "--map-root-user"))]
STUCK = """
import pathlib, time
pathlib.Path(__file__).with_name("reached").touch()
time.sleep(600)
"""
"""Replaces the first imported library, so that the signal always arrives during startup."""


def test_a_stop_signal_during_startup_is_handled(tmp_path: Path) -> None:
    if subprocess.run([*CONTAINER, "true"], capture_output=True, check=False).returncode:
        pytest.skip("no process namespaces here. To fix: be root, or allow user namespaces")
    (tmp_path / "typer.py").write_text(STUCK)
    environment = {**os.environ, "PYTHONPATH": str(tmp_path)}
    command = [*CONTAINER, sys.executable, "-m", "pgherd.cli", "run"]
    with subprocess.Popen(command, env=environment, start_new_session=True) as container:
        try:
            eventually((tmp_path / "reached").exists, "the operator starts")
            children = Path(f"/proc/{container.pid}/task/{container.pid}/children").read_text().split()
            os.kill(int(children[0]), signal.SIGTERM)
            assert container.wait(60) == 128 + signal.SIGTERM
        finally:
            container.kill()
