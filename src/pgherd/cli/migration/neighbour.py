"""Runs a migration in another container of the same pod, whose image has ``sh`` but not pgherd.

Both containers mount one folder. The neighbour runs the script ``run`` there, which executes the lines that it reads
from a named pipe. So the password is never stored, and each side notices at once when the other one dies.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shlex
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

from pgherd.cli.migration.tunnel import Tunnel
from pgherd.errors import PgherdError

SCRIPT = """\
# Written by pgherd migrate --serve. Usage: sh run COMMAND...
[ $# -gt 0 ] || { echo "usage: sh $0 COMMAND..." >&2; exit 2; }
exec 3>"$0.statuses" 4<"$0.orders"
while IFS= read -r order <&4; do eval "$order"; done
echo "pgherd: the guard's container has stopped" >&2
exit 1
"""
_UNSET = "unset PGHOSTADDR PGSERVICE PGSSLROOTCERT PGSSLCERT PGSSLKEY PGCHANNELBINDING"


class Neighbour:
    """A container that waits for orders."""

    def __init__(self, orders: int, statuses: asyncio.StreamReader) -> None:
        self._orders, self._statuses = orders, statuses

    async def run(self, tunnel: Tunnel) -> int:
        return await self._execute('"$@"', tunnel)

    def danger(self, tunnel: Tunnel) -> str:
        return tunnel.commits.danger

    async def run_shell(self, command: str, tunnel: Tunnel) -> int:
        return await self._execute(f"sh -c {_quoted(command)}", tunnel)

    def end(self, status: int, message: str) -> None:
        with contextlib.suppress(PgherdError):
            self._send(f"printf 'pgherd: %s\\n' {_quoted(message)} >&2; exit {status}")

    async def _execute(self, command: str, tunnel: Tunnel) -> int:
        variables = " ".join(f"{name}={_quoted(value)}" for name, value in tunnel.variables.items())
        self._send(f"({_UNSET}; export {variables}; exec {command}) 3>&- 4<&-; echo $? >&3")
        if not (line := await self._statuses.readline()).strip().isdigit():
            raise PgherdError("the migration's container has stopped")
        return int(line)

    def _send(self, order: str) -> None:
        try:
            os.write(self._orders, f"{order}\n".encode())
        except OSError:
            raise PgherdError("the migration's container has stopped") from None


@contextlib.contextmanager
def offered(folder: Path) -> Iterator[None]:
    """Create the pipes, and then the script, which exists during the block. The neighbour may be any user."""
    try:
        for name in ("run.statuses", "run.orders"):
            if not (folder / name).is_fifo():
                os.mkfifo(folder / name)
                (folder / name).chmod(0o666)
        (folder / "run.new").write_text(SCRIPT)
        (folder / "run.new").chmod(0o755)
        (folder / "run.new").replace(folder / "run")
    except OSError as error:
        raise PgherdError(f"--serve {folder}: {error.strerror}. To fix: mount an emptyDir there") from None
    try:
        yield
    finally:
        (folder / "run").unlink(missing_ok=True)


@contextlib.asynccontextmanager
async def next_neighbour(folder: Path) -> AsyncIterator[Neighbour]:
    """Wait until a container runs the script. It opens the pipe for statuses first, so both are connected then."""
    with contextlib.ExitStack() as stack:
        pipe = stack.enter_context(os.fdopen(os.open(folder / "run.statuses", os.O_RDONLY | os.O_NONBLOCK), "rb", 0))
        while (orders := _open_if_read(folder / "run.orders")) is None:  # noqa: ASYNC110 - a pipe sends no event
            await asyncio.sleep(0.2)
        stack.callback(os.close, orders)
        statuses = asyncio.StreamReader()
        loop = asyncio.get_running_loop()
        transport, _ = await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(statuses), pipe)
        stack.callback(transport.close)
        yield Neighbour(orders, statuses)
        # Until the script has exited, it would be taken for the next one.
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(30):
                await statuses.read()


def _open_if_read(pipe: Path) -> int | None:
    try:
        return os.open(pipe, os.O_WRONLY | os.O_NONBLOCK)
    except OSError:
        return None


def _quoted(text: str) -> str:
    """An order is one line."""
    return shlex.quote(" ".join(text.splitlines()))
