"""Runs ``pgherd`` against a platform."""

from __future__ import annotations

import subprocess
import sys

from tests.support.platform.platforms import Platform


def pgherd(place: Platform, *words: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "pgherd.cli", "--kubeconfig", str(place.kubeconfig), "-n", place.api.namespace]
    return subprocess.run([*command, *words], capture_output=True, text=True, check=False, timeout=400)


def done(place: Platform, *words: str) -> str:
    """Return the command's output. Fail if it was refused."""
    end = pgherd(place, *words)
    assert end.returncode == 0, end.stderr
    return end.stdout + end.stderr


def command(platform: Platform, *words: str) -> str:
    """Return the output of ``pgherd``. Raise AssertionError if it fails."""
    place = ["--kubeconfig", str(platform.kubeconfig), "-n", platform.api.namespace]
    done = subprocess.run(
        [sys.executable, "-m", "pgherd.cli", *place, *words, "--yes"],
        capture_output=True,
        text=True,
        check=False,
        timeout=600,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr
