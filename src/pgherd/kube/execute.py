"""Commands inside a container: the ``exec`` subresource over a WebSocket.

Each message starts with a channel number: 0 stdin, 1 stdout, 2 stderr, 3 the final Status. Only protocol v5 can close
stdin (255 followed by the channel). With v4, a command that reads until EOF would hang, so it is rejected.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from importlib import resources
from typing import Any

import aiohttp
import msgspec

from pgherd.errors import Forbidden, KubernetesError, Unreachable
from pgherd.kube import views
from pgherd.kube.client import Kube
from pgherd.kube.resources import Ref

STDIN, STDOUT, STDERR, OUTCOME = 0, 1, 2, 3
_CLOSE_STDIN = b"\xff\x00"
MISSING_RIGHT = "To fix: grant the verbs get and create on pods/exec. The connection is a WebSocket, which needs get"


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

    @property
    def parameters(self) -> list[tuple[str, str]]:
        """Query parameters."""
        parameters = [("command", part) for part in self.argv] + [("stdout", "true"), ("stderr", "true")]
        if self.stdin is not None:
            parameters.append(("stdin", "true"))
        if self.container:
            parameters.append(("container", self.container))
        return parameters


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


async def execute(kube: Kube, pod: Ref[Any], command: Command) -> Executed:
    """Run a command to completion. A non-zero exit code is returned, not raised.

    Raises :class:`~pgherd.errors.Forbidden` if a permission is missing, and :class:`~pgherd.errors.KubernetesError` if
    the command cannot be started. Raises :class:`~pgherd.errors.Unreachable` after a disconnect or timeout; the command
    may then still be running.
    """
    action = f"exec {command.argv[0]} in {pod}"
    try:
        async with asyncio.timeout(command.timeout):
            async with kube.connection.socket(f"{pod.path}/exec", command.parameters, reads=command.reads) as socket:
                await _feed(socket, command, action)
                return await collect(socket, action)
    except TimeoutError:
        raise Unreachable(f"{action}: not finished after {command.timeout:.0f} s") from None
    except Forbidden as refusal:
        raise Forbidden(f"{refusal}. {MISSING_RIGHT}", code=refusal.code, reason=refusal.reason) from None


async def _feed(socket: aiohttp.ClientWebSocketResponse, command: Command, action: str) -> None:
    if command.stdin is None:
        return
    if not command.keeps_input:
        require_end_of_input(socket, action)
    if command.stdin:
        await socket.send_bytes(bytes((STDIN,)) + command.stdin)
    if not command.keeps_input:
        await close_stdin(socket)


def require_end_of_input(socket: aiohttp.ClientWebSocketResponse, action: str) -> None:
    """Raise KubernetesError if the protocol cannot close stdin."""
    if socket.protocol != "v5.channel.k8s.io":
        raise KubernetesError(
            f"{action}: this API server cannot close the input of a command; it needs Kubernetes 1.30"
        )


async def close_stdin(socket: aiohttp.ClientWebSocketResponse) -> None:
    """Send EOF to the command."""
    await socket.send_bytes(_CLOSE_STDIN)


async def collect(socket: aiohttp.ClientWebSocketResponse, action: str) -> Executed:
    """Read a command's output and exit code."""
    output: dict[int, bytearray] = {STDOUT: bytearray(), STDERR: bytearray(), OUTCOME: bytearray()}
    async for message in socket:
        data = message.data if isinstance(message.data, bytes) else str(message.data).encode()
        if data and data[0] in output:
            output[data[0]] += data[1:]
        if data and data[0] == OUTCOME:
            break
    if not output[OUTCOME]:
        raise Unreachable(f"{action}: the connection closed before the command finished")
    return Executed(exit_code(bytes(output[OUTCOME]), action), bytes(output[STDOUT]), bytes(output[STDERR]))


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
