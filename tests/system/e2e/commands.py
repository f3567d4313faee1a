"""Runs ``pgherd`` against a platform."""

from __future__ import annotations

import os
import pty
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from tests.support.platform.platforms import Platform


def pgherd(place: Platform, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([*place.program, *words], capture_output=True, text=True, check=False, timeout=400)


@contextmanager
def at_its_question(place: Platform, *words: str) -> Iterator[Callable[[], str]]:
    """Run a command in a terminal until it asks. The yielded function answers yes, and returns the further output."""
    ours, theirs = pty.openpty()

    def answer() -> str:
        os.write(ours, b"y\n")
        output = b""
        with suppress(OSError):  # the command has closed the terminal
            while part := os.read(ours, 4096):
                output += part
        return " ".join(output.decode().split())

    with subprocess.Popen([*place.program, *words], stdin=theirs, stdout=theirs, stderr=theirs) as process:
        os.close(theirs)
        try:
            question = b""
            while b"y/" not in question.lower():
                question += os.read(ours, 4096)
            yield answer
        finally:
            process.kill()
            os.close(ours)


def done(place: Platform, *words: str) -> str:
    """Return the command's output. Fail if it was refused."""
    end = pgherd(place, *words)
    assert end.returncode == 0, end.stderr
    return end.stdout + end.stderr


def command(platform: Platform, *words: str) -> str:
    """Return the output of ``pgherd``. Raise AssertionError if it fails."""
    done = subprocess.run(
        [*platform.program, *words, "--yes"],
        capture_output=True,
        text=True,
        check=False,
        timeout=600,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr
