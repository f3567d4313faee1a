"""Runs a platform with a release of pgherd or with this checkout."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

from tests.support.host.releases import RELEASES, unpack
from tests.support.platform.localkube_platform import LocalkubePlatform, write_images
from tests.support.platform.platforms import eventually

FIRST, PREVIOUS = RELEASES[0], RELEASES[-1]
ROOT = Path(__file__).parents[3]
CHECKOUT = ROOT / "src"


def release(directory: Path, commit: str) -> Path:
    """Unpack the source of a release from Git, and return its directory."""
    source = unpack(commit, directory)
    _adapt_localkube(source, is_first=commit == FIRST)
    return source


def _adapt_localkube(source: Path, *, is_first: bool) -> None:
    """Change two things in the release's stand-in for Kubernetes. Its operator and pods stay as they are."""
    given = f"{'around' if is_first else 'context'}.sandbox.pythonpath"
    pause, connect = (
        "        self.transport.pause_reading()\n",
        "        loop = asyncio.get_running_loop()\n        for ",
    )
    changes = (
        # Pods would import this checkout, which is installed in the environment.
        ("inside.py", f"if {given}:", "if True:"),
        ("inside.py", f"= {given}", f"= {given} or {str(source)!r}"),
        # Before Python 3.11.4, a Service would drop the first bytes of a client.
        *([("proxy.py", pause, ""), ("proxy.py", connect, pause + connect)] if is_first else []),
    )
    for name, old, new in changes:
        file = source / "localkube/node" / name
        text = file.read_text()
        assert text.count(old) == 1, (name, old)
        file.write_text(text.replace(old, new))


def install(machine: LocalkubePlatform, source: Path, *, operator: bool = True) -> None:
    """Restart the operator from ``source``, or only stop it. Pods that start later use ``source`` too."""
    path = {"PYTHONPATH": str(source)}
    question = "import json, pgherd.cli.local.home as home; print(json.dumps(home.IMAGES))"
    images = subprocess.check_output([sys.executable, "-c", question], env={**os.environ, **path})
    machine.operator.stop()
    machine.kill_control_plane()
    write_images(machine.home, json.loads(images), company=machine.company)
    machine.localkube.environment = {**machine.localkube.environment, **path}
    machine.start_control_plane()
    eventually(machine.answers, "the API server answers")
    if operator:
        run_operator(machine, source)


def run_operator(machine: LocalkubePlatform, source: Path) -> None:
    """Restart only the operator from ``source``."""
    machine.operator.stop()
    machine.operator.environment = {**machine.operator.environment, "PYTHONPATH": str(source)}
    machine.operator.start()
