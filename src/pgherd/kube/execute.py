"""Commands inside a container: the ``exec`` subresource over a WebSocket.

Each message starts with a channel number: 0 stdin, 1 stdout, 2 stderr, 3 the final Status. Only protocol v5 can close
stdin (255 followed by the channel). With v4, a command that reads until EOF would hang, so it is rejected.

Invariant: while stdin is open, the connection lasts until all output has arrived (:class:`Receipt`). A
command that needs EOF and prints much must therefore be :func:`attended`.
"""

from __future__ import annotations

import asyncio
import json
import secrets
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from importlib import resources
from typing import Any

import msgspec

from pgherd.errors import Forbidden, KubernetesError, Unreachable
from pgherd.kube import views
from pgherd.kube.light_client import LightClient
from pgherd.kube.resources import Ref
from pgherd.kube.websocket import WebSocket

STDIN, STDOUT, STDERR, OUTCOME = 0, 1, 2, 3
_CLOSE_STDIN = b"\xff\x00"
CHUNK = 1 << 18
"""Bytes of input in one message. API servers limit the size of a message."""
MISSING_RIGHT = "To fix: grant the verbs get and create on pods/exec. The connection is a WebSocket, which needs get"

NO_PROGRAM = 127
"""Exit status of the shell, which then prints no mark, if the container lacks the program."""

# grep also discards the input that the command has left unread.
_SCRIPT = (
    'command -v "$1" >/dev/null || exit {missing}; (exec "$@"){redirection}; status=$?; '
    'printf %s {mark}; printf %s {mark} >&2; LC_ALL=C grep -qF {mark} 2>/dev/null; exit "$status"'
)


@dataclass(frozen=True)
class Command:
    """A command to run. An empty ``container`` selects the pod's default. ``stdin`` is sent in full, then closed.

    ``reads`` marks a command that changes nothing, so that read-only users may run it. ``keeps_input`` leaves stdin
    open, so that the command can detect a disconnect (:func:`attended`).
    """

    argv: Sequence[str]
    container: str = ""
    stdin: bytes | None = field(default=None, repr=False)
    timeout: float = 60.0
    reads: bool = False
    keeps_input: bool = False


@dataclass(frozen=True)
class Executed:
    """Exit code and output of a command."""

    exit_code: int
    stdout: bytes = field(repr=False)
    stderr: bytes = field(repr=False)


def attended(command: Command, cleanup: Sequence[str] = ()) -> Command:
    """Wrap a command so that it is killed if this process exits, times out or disconnects.

    Kubernetes would leave it running. After the kill, ``cleanup`` runs in the container. The wrapper needs Python,
    which every image with Patroni has.
    """
    stdin = command.stdin or b""
    program = resources.files("pgherd.kube").joinpath("attended_command.py").read_text()
    argv = ["python3", "-c", program, str(len(stdin)), json.dumps([*cleanup]), *command.argv]
    return replace(command, argv=argv, stdin=stdin + b"\n", keeps_input=True)


async def execute(kube: LightClient, pod: Ref[Any], command: Command) -> Executed:
    """Run a command to completion. A non-zero exit code is returned, not raised.

    Raises :class:`~pgherd.errors.Forbidden` if a permission is missing, and :class:`~pgherd.errors.KubernetesError` if
    the command cannot be started. Raises :class:`~pgherd.errors.Unreachable` after a disconnect or timeout; the command
    may then still be running.
    """
    try:
        async with asyncio.timeout(command.timeout), started(kube, pod, command) as process:
            if command.stdin is not None and not command.keeps_input:
                process.require_end_of_input()
            # A command stops reading its input while its output is not read.
            feeding = asyncio.create_task(_feed(process, command))
            try:
                return await process.collect()
            finally:
                feeding.cancel()
    except TimeoutError:
        raise Unreachable(f"exec {command.argv[0]} in {pod}: not finished after {command.timeout:.0f} s") from None


async def _feed(process: Process, command: Command) -> None:
    if command.stdin is None:
        return
    with suppress(ConnectionError):  # the reader reports it
        await process.write(command.stdin)
        if not command.keeps_input:
            await process.close_stdin()


@asynccontextmanager
async def started(kube: LightClient, pod: Ref[Any], command: Command) -> AsyncIterator[Process]:
    """Start a command. The caller writes its input, and limits the time. Raises Forbidden with the missing right."""
    receipt = Receipt(STDOUT, STDERR)
    parameters = [("command", part) for part in receipt.wrap(command.argv, has_input=command.stdin is not None)]
    parameters += [(channel, "true") for channel in ("stdin", "stdout", "stderr")]
    if command.container:
        parameters.append(("container", command.container))
    connection = kube.connection.socket(f"{pod.path}/exec", parameters, reads=command.reads)
    async with AsyncExitStack() as stack:
        try:
            socket = await stack.enter_async_context(connection)
        except Forbidden as refusal:
            raise Forbidden(f"{refusal}. {MISSING_RIGHT}", code=refusal.code, reason=refusal.reason) from None
        yield Process(socket, receipt, f"exec {command.argv[0]} in {pod}")


class Process:
    """A running command. ``exit_code`` is None until :meth:`read` has reached the end."""

    def __init__(self, socket: WebSocket, receipt: Receipt, action: str) -> None:
        self._socket, self._receipt, self._action = socket, receipt, action
        self._is_input_open = True
        self._writing = asyncio.Lock()
        self.exit_code: int | None = None

    async def write(self, content: bytes) -> None:
        """Write to stdin, with backpressure. Concurrent writes do not mix. Raises ConnectionError."""
        async with self._writing:
            for start in range(0, len(content), CHUNK):
                self._require_input()
                await self._socket.send_bytes(bytes((STDIN,)) + content[start : start + CHUNK])

    def require_end_of_input(self) -> None:
        """Raise KubernetesError if the protocol cannot close stdin."""
        if self._socket.protocol != "v5.channel.k8s.io":
            problem = "this API server cannot close the input of a command; it needs Kubernetes 1.30"
            raise KubernetesError(f"{self._action}: {problem}")

    async def close_stdin(self) -> None:
        """Send EOF to the command. Raises ConnectionError."""
        await self._send_last(_CLOSE_STDIN)

    async def read(self) -> tuple[bytes, bytes]:
        """Return the next bytes of stdout and stderr, which may both be empty.

        Raises Unreachable if the connection closes first, and KubernetesError if the command could not be started.
        """
        message = await anext(self._socket, None)
        if message is None:
            raise Unreachable(f"{self._action}: the connection closed before the command finished")
        if not isinstance(message.data, bytes) or len(message.data) <= 1:
            return b"", b""
        channel, content = message.data[0], message.data[1:]
        if channel == OUTCOME:
            self._end(content)
            return b"", b""
        content = self._receipt.unmarked(channel, content)
        if self._receipt.is_due:
            with suppress(ConnectionError):  # the end of the input releases the command too
                await self._send_last(bytes((STDIN,)) + self._receipt.confirmation)
        return (content, b"") if channel == STDOUT else (b"", content)

    async def collect(self) -> Executed:
        """Read the remaining output and the exit code."""
        stdout, stderr = bytearray(), bytearray()
        while self.exit_code is None:
            output, errors = await self.read()
            stdout += output
            stderr += errors
        return Executed(self.exit_code, bytes(stdout), bytes(stderr))

    def _end(self, outcome: bytes) -> None:
        self.exit_code = exit_code(outcome, self._action)
        if self.exit_code == NO_PROGRAM and not self._receipt.is_due:
            raise KubernetesError(f"{self._action}: the container has no such program")

    async def _send_last(self, message: bytes) -> None:
        self._require_input()
        self._is_input_open = False
        await self._socket.send_bytes(message)

    def _require_input(self) -> None:
        if not self._is_input_open:
            raise BrokenPipeError(f"{self._action}: the command no longer reads its input")


def exit_code(outcome: bytes, action: str) -> int:
    """The exit code in the final Status; raises KubernetesError when the command could not be run."""
    try:
        status = views.status.decode(outcome)
    except msgspec.MsgspecError:
        raise KubernetesError(f"{action}: {outcome[:200].decode('utf-8', 'replace')}") from None
    if status.status == "Success":
        return 0
    causes = (status.details.causes if status.details else None) or []
    for cause in causes:
        if cause.reason == "ExitCode" and cause.message.isdigit():
            return int(cause.message)
    raise KubernetesError(f"{action}: {status.message or status.reason}", code=status.code, reason=status.reason)


class Receipt:
    """Keeps the connection of one command open until the caller has received all output of the given channels.

    Kubernetes closes its socket when the command exits, even if megabytes are still queued for a slow reader. The
    reader's next ping resets the connection, and they are lost (Kubernetes issues 60140 and 124571). So a shell runs
    the command, appends a random mark to both outputs, and exits only when the caller sends the mark back or
    disconnects. The shell comes from the caller, so this works with every image.
    """

    def __init__(self, *channels: int) -> None:
        self.mark = f"end-{secrets.token_hex(16)}".encode()
        self._withheld = dict.fromkeys(channels, b"")

    def wrap(self, argv: Sequence[str], *, has_input: bool) -> list[str]:
        """Return the command that runs ``argv`` and then waits for :attr:`confirmation` on its stdin."""
        redirection = "" if has_input else " </dev/null"
        script = _SCRIPT.format(missing=NO_PROGRAM, redirection=redirection, mark=self.mark.decode())
        return ["sh", "-c", script, "sh", *argv]

    @property
    def confirmation(self) -> bytes:
        return self.mark + b"\n"

    @property
    def is_due(self) -> bool:
        """True if the mark has arrived on all channels."""
        return not self._withheld

    def unmarked(self, channel: int, piece: bytes) -> bytes:
        """Return the command's own output. Bytes that may begin the mark are returned with the next piece."""
        if channel not in self._withheld:
            return piece
        before, found, after = (self._withheld.pop(channel) + piece).partition(self.mark)
        if found:
            return before + after
        size = max(size for size in range(len(self.mark)) if before.endswith(self.mark[:size]))
        self._withheld[channel] = self.mark[:size]
        return before[: len(before) - size]
