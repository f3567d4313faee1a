"""``pods/log``, ``pods/exec`` and ``pods/portforward``: what the node gives, in the framing that clients speak.

Exec is a WebSocket with the first byte of each message naming its channel: 0 stdin, 1 stdout, 2 stderr, 3 the closing
Status, 4 the terminal's size. v5 adds 255, which closes the channel that its second byte names. A
forwarded port has channel 0 for data and 1 for errors; the first message of each names the port. (SPDY is not spoken;
kubectl since 1.31 and the Python client use WebSockets, but kubectl's port-forward carries SPDY inside of one.)
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any

import msgspec
from aiohttp import WSMessage, WSMsgType, web

from localkube import errors
from localkube.api import Exec, LogOptions, Node, Object, Status
from localkube.request import Target, status_object

PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io")
STDIN, STDOUT, STDERR, ERROR, RESIZE, CLOSE = 0, 1, 2, 3, 4, 255
FORWARDED, FORWARDING_FAILED = 0, 1


def container_of(pod: Object, target: Target) -> str:
    """Raises 400 when the container is not named and not obvious, or not there."""
    spec, requested = pod["spec"], target.query.get("container", "")
    names = [c["name"] for c in (*spec.get("initContainers", ()), *spec["containers"])]
    if not requested:
        requested = (pod["metadata"].get("annotations") or {}).get("kubectl.kubernetes.io/default-container", "")
        if len(names) > 1 and not requested:
            text = f"a container name must be specified for pod {target.name}, choose one of: [{' '.join(names)}]"
            raise errors.bad_request(text)
        requested = requested or names[0]
    if requested not in names:
        raise errors.bad_request(f"container {requested} is not valid for pod {target.name}")
    return str(requested)


async def logs(request: web.Request, target: Target, node: Node, container: str) -> web.StreamResponse:
    """The first piece is awaited before anything is sent, so that a failure is still a Status."""
    for requested in ("sinceSeconds", "sinceTime", "timestamps", "limitBytes"):
        if target.query.get(requested, "false") != "false":
            raise errors.absent(f"pods/log with {requested}")
    options = LogOptions(target.flag("follow"), target.number("tailLines"), target.flag("previous"))
    pieces = node.logs(target.namespace, target.name, container, options).__aiter__()
    first = asyncio.ensure_future(anext(pieces, b""))
    await asyncio.wait({first}, timeout=1)
    response = web.StreamResponse(headers={"Content-Type": "text/plain"})
    if first.done():
        first.result()
    await response.prepare(request)
    piece = await first
    while piece:
        await response.write(piece)
        piece = await anext(pieces, b"")
    await response.write_eof()
    return response


async def execute(request: web.Request, target: Target, node: Node, container: str) -> web.StreamResponse:
    """Ends with the Status of the command on channel 3, then closes."""
    command = request.query.getall("command", [])
    if not command:
        raise errors.bad_request("you must specify at least 1 container command")
    socket = web.WebSocketResponse(protocols=PROTOCOLS, max_msg_size=0)
    if not socket.can_prepare(request):
        raise errors.bad_request(f"unable to upgrade: exec needs a WebSocket with one of {', '.join(PROTOCOLS)}")
    tty = target.flag("tty")
    process = await node.exec(target.namespace, target.name, container, command, tty=tty, stdin=target.flag("stdin"))
    ended = False
    running: asyncio.Future[Any] = asyncio.gather()
    try:
        await socket.prepare(request)
        feeding = asyncio.create_task(_feed(socket, process))
        outputs = [_pump(socket, STDOUT, process.stdout())]
        if not tty:
            outputs.append(_pump(socket, STDERR, process.stderr()))
        running = asyncio.gather(*outputs)
        waiting: set[asyncio.Future[Any]] = {running, feeding}
        await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
        if not running.done() and socket.closed:
            return socket
        await running
        status = _ended(await process.wait())
        ended = True
        await socket.send_bytes(bytes([ERROR]) + msgspec.json.encode(status))
        feeding.cancel()
        await socket.close()
    finally:
        if ended or tty:
            await process.kill()
        else:
            abandoned = asyncio.create_task(_abandon(process, running))
            _ABANDONED.add(abandoned)
            abandoned.add_done_callback(_ABANDONED.discard)
    return socket


_ABANDONED: set[asyncio.Task[None]] = set()
"""Commands whose clients are gone. Without a reference the event loop would drop these tasks."""


async def _abandon(process: Exec, outputs: asyncio.Future[Any]) -> None:
    """Let a command run on without its client, as Kubernetes does. It reads the end of its input."""
    await process.close_stdin()
    await outputs
    await process.wait()


async def forward(request: web.Request, target: Target, pod: Object) -> web.StreamResponse:
    """One port of the pod. Ends when either side does."""
    [port] = request.query.getall("ports", []) or [""]
    address = (pod.get("status") or {}).get("podIP", "")
    if not port.isdigit() or not address:
        raise errors.bad_request("name one port, of a pod that runs")
    socket = web.WebSocketResponse(protocols=PROTOCOLS[1:], max_msg_size=0)
    if not socket.can_prepare(request):
        raise errors.bad_request(f"unable to upgrade: portforward needs a WebSocket with {PROTOCOLS[1]}")
    await socket.prepare(request)
    for channel in (FORWARDED, FORWARDING_FAILED):
        await socket.send_bytes(bytes([channel]) + int(port).to_bytes(2, "little"))
    try:
        reader, writer = await asyncio.open_connection(address, int(port))
    except OSError as error:
        text = f"error forwarding port {port} to pod {target.name}: {error}"
        await socket.send_bytes(bytes([FORWARDING_FAILED]) + text.encode())
        await socket.close()
        return socket
    directions = {asyncio.create_task(_upstream(socket, writer)), asyncio.create_task(_downstream(socket, reader))}
    try:
        await asyncio.wait(directions, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for direction in directions:
            direction.cancel()
        writer.close()
    await socket.close()
    return socket


async def _upstream(socket: web.WebSocketResponse, writer: asyncio.StreamWriter) -> None:
    message: WSMessage
    async for message in socket:
        if message.type is WSMsgType.BINARY and message.data[:1] == bytes([FORWARDED]):
            writer.write(message.data[1:])
            await writer.drain()


async def _downstream(socket: web.WebSocketResponse, reader: asyncio.StreamReader) -> None:
    while data := await reader.read(65536):
        await socket.send_bytes(bytes([FORWARDED]) + data)


async def _feed(socket: web.WebSocketResponse, process: Exec) -> None:
    """Client to command; ends when the client goes."""
    message: WSMessage
    async for message in socket:
        if message.type not in (WSMsgType.BINARY, WSMsgType.TEXT) or not message.data:
            continue
        data: bytes = message.data.encode() if isinstance(message.data, str) else message.data
        channel, rest = data[0], data[1:]
        if channel == STDIN and rest:
            await process.write(rest)
        elif channel == CLOSE and rest[:1] == bytes([STDIN]):
            await process.close_stdin()
        elif channel == RESIZE:
            size = msgspec.json.decode(rest)
            await process.resize(size["Width"], size["Height"])


async def _pump(socket: web.WebSocketResponse, channel: int, pieces: AsyncIterator[bytes]) -> None:
    mark = bytes([channel])
    async for piece in pieces:
        # Without a client the output is discarded: a full pipe would stop the command.
        with contextlib.suppress(ConnectionError):
            if not socket.closed:
                await socket.send_bytes(mark + piece)


def _ended(code: int) -> Object:
    if code == 0:
        return {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success"}
    text = f"command terminated with non-zero exit code: exit status {code}"
    cause = {"causes": [{"reason": "ExitCode", "message": str(code)}]}
    return status_object(Status(500, "NonZeroExitCode", text, cause))
