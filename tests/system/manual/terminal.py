"""A session of bash with a keyboard and a transcript."""

from __future__ import annotations

import os
import pty
import shlex
import signal
import subprocess
import termios
import time
from collections.abc import Callable, Mapping
from pathlib import Path

from tests.support.host.polling import PATIENCE, eventually

CTRL_D = "\x04"


class Terminal:
    """``folder`` is both the working directory and the home."""

    def __init__(self, folder: Path, variables: Mapping[str, str], transcript: Path) -> None:
        self.folder = folder
        self.transcript = transcript
        self._keyboard, self._stdin = pty.openpty()
        transcript.write_text("")
        self._screen = transcript.open("ab", buffering=0)
        self._bash = subprocess.Popen(
            ["bash", "-o", "pipefail"],
            cwd=folder,
            env={**variables, "HOME": str(folder)},
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=self._screen,
            stderr=self._screen,
            pass_fds=[self._stdin],
            start_new_session=True,
        )
        self._bash.stdin.write(b"trap : INT\n")

    def __call__(
        self, command: str, *, status: int = 0, typing: str = "y\n", on: Mapping[str, Callable[[], object]] = {}
    ) -> str:
        """Run a command, require this exit status, and return the output.

        ``typing`` answers its questions. ``on`` has the action to take once a text has appeared.
        """
        self._screen.write(f"\n[{time.strftime('%X')}] $ {command}\n".encode())
        start = self.transcript.stat().st_size

        def output() -> str:
            return self.transcript.read_bytes()[start:].decode(errors="replace")

        result = self.folder / ".status"
        result.write_text("")
        termios.tcflush(self._stdin, termios.TCIFLUSH)
        os.write(self._keyboard, (typing + CTRL_D).encode())
        self._bash.stdin.write(f"eval {shlex.quote(command)} <&{self._stdin}; echo $? > {result}\n".encode())
        for text, action in on.items():
            eventually(lambda text=text: text in output(), text, details=output, is_hopeless=result.read_text)
            action()
        real_status = int(eventually(result.read_text, f"{command} ends", 2 * PATIENCE, details=output))
        assert real_status == status, f"$ {command}\n{output()}"
        return output()

    def press_ctrl_c(self) -> None:
        os.killpg(self._bash.pid, signal.SIGINT)

    def add_programs(self, folder: Path) -> None:
        self(f"PATH={shlex.quote(str(folder))}:$PATH")

    def close(self) -> None:
        """End the shell and its jobs."""
        os.killpg(self._bash.pid, signal.SIGKILL)
        self._bash.communicate()
        self._screen.close()
        os.close(self._keyboard)
        os.close(self._stdin)
