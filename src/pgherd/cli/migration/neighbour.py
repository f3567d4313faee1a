"""Runs a migration in another container of the same pod, whose image has ``sh`` but not pgherd.

Both containers mount one folder. The neighbour runs the script ``run`` there, which executes the lines that it reads
from a named pipe. So the password is never stored, and each side notices at once when the other one dies.

Scripts take turns. A turn is one byte in a pipe, so only one of them can read it, and each turn has its own pipes.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shlex
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path

from pgarchive.system.durability import write_whole
from pgherd.cli.migration.commits.targets import tool_name
from pgherd.cli.migration.retries import Aftermath
from pgherd.cli.migration.tunnel import WITHHELD, Tunnel
from pgherd.errors import PgherdError

SCRIPT = """\
# Written by pgherd migrate --serve. Usage: sh run COMMAND...
[ $# -gt 0 ] || { echo "usage: sh $0 COMMAND..." >&2; exit 2; }
# Process 1 ignores signals without a trap, and a trap runs only while the command is in the background.
pgherd_child=
trap '[ -z "$pgherd_child" ] || { kill "$pgherd_child"; wait "$pgherd_child"; }; exit 143' TERM INT
# Writing to a guard that has stopped must not end the script before its message.
trap : PIPE
report_status() { pgherd_child=$!; wait $!; echo $? 2>/dev/null >&3; pgherd_child=; }
if read -r order <"$0.turns"; then
    exec 3>"$0.statuses" 4<"$0.orders" 5<&0
    if [ -p /dev/stdin ] || [ -f /dev/stdin ] || [ -S /dev/stdin ]; then echo input; else echo; fi >&3
    (set -f; line=$*; [ ${#line} -gt 4000 ] || printf '%s ' $line; echo) >&3
    while IFS= read -r order <&4; do eval "$order"; done
fi
echo "pgherd: the guard's container has stopped" >&2
exit 1
"""
_UNSET = f"unset {' '.join(WITHHELD)}"


class Neighbour:
    """A container that waits for orders."""

    def __init__(self, orders: int, statuses: asyncio.StreamReader, argv: Sequence[str], *, has_input: bool) -> None:
        self._orders = orders
        self._statuses = statuses
        self._has_input = has_input
        self._argv = argv

    async def run(self, tunnel: Tunnel) -> int:
        return await self._execute('"$@"', tunnel)

    def danger(self, tunnel: Tunnel) -> str:
        return tunnel.danger(self._argv)

    def aftermath(self, tunnel: Tunnel) -> Aftermath:
        return tunnel.aftermath(self._argv)

    def identity(self) -> dict[str, str]:
        return {"tool": tool_name(self._argv)}

    def has_input(self) -> bool:
        return self._has_input

    async def run_shell(self, command: str, tunnel: Tunnel) -> int:
        return await self._execute(f"sh -c {_quoted(command)}", tunnel)

    def end(self, status: int, message: str) -> None:
        self._send(f"printf 'pgherd: %s\\n' {_quoted(message)} >&2; exit {status}")

    async def _execute(self, command: str, tunnel: Tunnel) -> int:
        variables = " ".join(f"{name}={_quoted(value)}" for name, value in tunnel.variables.items())
        self._send(f"({_UNSET}; export {variables}; exec {command}) <&5 3>&- 4<&- 5<&- & report_status")
        if not (line := await self._statuses.readline()).strip().isdigit():
            raise PgherdError("the migration's container has stopped")
        return int(line)

    def _send(self, order: str) -> None:
        os.write(self._orders, f"{order}\n".encode())


class Neighbours:
    """The containers that wait for their turn."""

    def __init__(self, folder: Path, turns: int) -> None:
        self._folder = folder
        self._turns = turns

    @contextlib.asynccontextmanager
    async def next(self) -> AsyncIterator[Neighbour]:
        """Offer one turn with new pipes, and wait until a script has opened them."""
        with contextlib.ExitStack() as stack:
            with _folder_errors(self._folder):
                orders = _open_new_pipe(self._folder / "run.orders", os.O_RDWR)
                stack.callback(os.close, orders)
                pipe = os.fdopen(_open_new_pipe(self._folder / "run.statuses", os.O_RDONLY), "rb", 0)
                stack.enter_context(pipe)
            statuses = asyncio.StreamReader()
            loop = asyncio.get_running_loop()
            transport, _ = await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(statuses), pipe)
            stack.callback(transport.close)
            os.write(self._turns, b"\n")
            has_input = await statuses.readline() == b"input\n"
            argv = (await statuses.readline()).decode(errors="replace").split()
            yield Neighbour(orders, statuses, argv, has_input=has_input)
            # If the guard has failed, the command may still run. It gets time to exit before the next turn.
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(30):
                    await statuses.read()


@contextlib.contextmanager
def offered(folder: Path) -> Iterator[Neighbours]:
    """Create the pipe for turns, and then the script, which exists during the block."""
    with contextlib.ExitStack() as stack:
        with _folder_errors(folder):
            # A script may already wait at the pipe of a guard that was killed.
            if not (folder / "run.turns").is_fifo():
                _create_pipe(folder / "run.turns")
            turns = os.open(folder / "run.turns", os.O_RDWR)
            stack.callback(os.close, turns)
            write_whole(folder / "run", SCRIPT, 0o755)
        stack.callback((folder / "run").unlink, missing_ok=True)
        yield Neighbours(folder, turns)


@contextlib.contextmanager
def _folder_errors(folder: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise PgherdError(f"--serve {folder}: {error.strerror}. To fix: mount an emptyDir there") from None


def _create_pipe(path: Path) -> None:
    """Create a named pipe that the neighbour can open as any user."""
    path.unlink(missing_ok=True)
    os.mkfifo(path)
    path.chmod(0o666)


def _open_new_pipe(path: Path, mode: int) -> int:
    _create_pipe(path)
    return os.open(path, mode | os.O_NONBLOCK)


def _quoted(text: str) -> str:
    """Quote the text for the shell, on one line."""
    return shlex.quote(" ".join(text.splitlines()))
