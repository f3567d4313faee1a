"""A migration tool that runs on this machine, and the precautions that keep it from other databases."""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import os
import re
import select
import shutil
import socket
import stat
import sys
import termios
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from importlib import resources
from pathlib import Path

from pgherd.cli.migration.commits.targets import tool_name
from pgherd.cli.migration.retries import Aftermath
from pgherd.cli.migration.tunnel import WITHHELD, Tunnel
from pgherd.errors import PgherdError

STOPS_WITHIN = 5.0
NOWHERE = "postgresql://127.0.0.1:1/not-in-a-rehearsal"
_URL = re.compile(r"\bpostgres(ql)?(\+\w+)?://", re.IGNORECASE)
_HOST = re.compile(r"(^|\s)(--host\b|(host|hostaddr|service)=[\w./])|\bpsql\b.* -h")
_OURS = re.compile(r"\$\{?(PGHOST|DATABASE_URL|FLYWAY_URL)\b")
_WITHOUT_ISOLATION = (
    "allow user namespaces; on Ubuntu and GitHub's runners: "
    "sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0. "
    "Or make sure that the tool's own configuration names no database, and pass --allow-network"
)


def require_no_address(argv: Sequence[str]) -> None:
    """Raise PgherdError if the command names a server. The message omits it, because it may have a password."""
    line = " ".join(argv)
    if (_URL.search(line) or _HOST.search(line)) and not _OURS.search(line):
        fix = """remove the URL or host, or pass pgherd's, as in sh -c 'tool --url "$DATABASE_URL"'"""
        raise PgherdError(f"the command names a database server, so it would bypass pgherd. To fix: {fix}")


def urls_in(environment: Mapping[str, str]) -> list[str]:
    """Return the variables with a database's URL, apart from those that pgherd sets."""
    ours = ("DATABASE_URL", "FLYWAY_URL")
    return sorted(name for name, value in environment.items() if _URL.search(value) and name not in ours)


@dataclass(frozen=True)
class Program:
    """A command. ``is_rehearsed`` sends its output to standard error, and replaces the URLs in its environment.

    If it ``is_isolated``, it has a network of its own with only the tunnel.
    """

    argv: Sequence[str] = field(repr=False)
    is_rehearsed: bool = False
    is_isolated: bool = False

    async def check(self) -> None:
        """Raise PgherdError if it cannot be run as requested."""
        require_no_address(self.argv)
        if not shutil.which(self.argv[0]):
            raise PgherdError(f"{Path(self.argv[0]).name}: no such program. To fix: check the command after --")
        if self.is_isolated:
            process, listener = await self._start_isolated((), os.environ, 0)
            listener.close()
            await process.wait()

    async def run(self, tunnel: Tunnel) -> int:
        environment = {name: value for name, value in os.environ.items() if name not in WITHHELD}
        if self.is_rehearsed:
            environment |= dict.fromkeys(urls_in(environment), NOWHERE)
        environment |= tunnel.variables
        if self.is_isolated:
            process, listener = await self._start_isolated(self.argv, environment, tunnel.port)
            await tunnel.accept_on(listener)
        else:
            process = await self._start(self.argv, environment)
        try:
            status = await process.wait()
        except asyncio.CancelledError:
            await _stop(process)
            raise
        return status if status >= 0 else 128 - status

    def danger(self, tunnel: Tunnel) -> str:
        return tunnel.danger(self.argv)

    def aftermath(self, tunnel: Tunnel) -> Aftermath:
        return tunnel.aftermath(self.argv)

    def identity(self) -> dict[str, str]:
        return {"tool": tool_name(self.argv)}

    def has_input(self) -> bool:
        """True if standard input may have data. A terminal has none, nor has the closed pipe that CI systems pass."""
        try:
            if stat.S_ISCHR(os.fstat(0).st_mode):
                return False
            would_wait = not select.select([0], [], [], 0)[0]
            return would_wait or any(fcntl.ioctl(0, termios.FIONREAD, bytes(4)))
        except OSError:
            return False

    async def run_shell(self, command: str, tunnel: Tunnel) -> int:
        return await Program(["sh", "-c", command]).run(tunnel)

    async def _start(
        self, argv: Sequence[str], environment: Mapping[str, str], *kept: int
    ) -> asyncio.subprocess.Process:
        stdout = 2 if self.is_rehearsed else None
        try:
            return await asyncio.create_subprocess_exec(*argv, env=environment, stdout=stdout, pass_fds=kept)
        except OSError as error:
            raise PgherdError(f"{argv[0]}: {error.strerror}") from None

    async def _start_isolated(
        self, argv: Sequence[str], environment: Mapping[str, str], port: int
    ) -> tuple[asyncio.subprocess.Process, socket.socket]:
        ours, theirs = socket.socketpair()
        with ours:
            with theirs:
                wrapper = [*_isolating_program(), str(theirs.fileno()), str(port)]
                process = await self._start([*wrapper, *argv], environment, theirs.fileno())
            reason, descriptors, _, _ = await asyncio.to_thread(socket.recv_fds, ours, 1000, 1)
        if not descriptors:
            await process.wait()
            problem = f"this machine cannot keep the command from other servers ({reason.decode()})"
            raise PgherdError(f"{problem}. To fix: {_WITHOUT_ISOLATION}")
        return process, socket.socket(fileno=descriptors[0])


def _isolating_program() -> list[str]:
    """Return the start of its command line. The krew plugin is no Python, and can only run its own modules."""
    if getattr(sys, "frozen", False):
        return [sys.executable, "-m", f"{__package__}.isolated_command"]
    return [sys.executable, "-I", "-c", resources.files(__package__).joinpath("isolated_command.py").read_text()]


async def _stop(process: asyncio.subprocess.Process) -> None:
    with contextlib.suppress(ProcessLookupError):
        process.terminate()
        try:
            async with asyncio.timeout(STOPS_WITHIN):
                await process.wait()
        except TimeoutError:
            process.kill()
            await process.wait()
