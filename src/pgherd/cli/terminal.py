"""Attaches this terminal to a command in a container.

Channels of the exec WebSocket: 0 input, 1 output, 2 errors, 3 the outcome, 4 the terminal's size.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import sys
import termios
import tty
from collections.abc import Iterator, Sequence
from typing import Any

from pgherd.errors import Unreachable
from pgherd.kube.execute import OUTCOME, STDERR, STDIN, STDOUT, exit_code
from pgherd.kube.light_client import LightClient
from pgherd.kube.resources import Ref
from pgherd.kube.websocket import WebSocket

RESIZE = 4
BLOCK = 65536


async def attach(kube: LightClient, pod: Ref[Any], container: str, argv: Sequence[str]) -> int:
    """Run the command and return its exit code. Raises Unreachable if the connection breaks first."""
    action = f"exec {argv[0]} in {pod}"
    parameters = [("command", word) for word in argv]
    parameters += [(name, "true") for name in ("stdin", "stdout", "tty")] + [("container", container)]
    async with kube.connection.socket(f"{pod.path}/exec", parameters) as socket:
        with _raw_terminal():
            outcome = await _converse(socket)
    if not outcome:
        raise Unreachable(f"{action}: the connection ended before the command did")
    return exit_code(outcome, action)


async def _converse(socket: WebSocket) -> bytes:
    loop = asyncio.get_running_loop()
    typed: asyncio.Queue[bytes] = asyncio.Queue()
    resized = asyncio.Event()
    resized.set()
    loop.add_reader(sys.stdin.fileno(), lambda: typed.put_nowait(os.read(sys.stdin.fileno(), BLOCK)))
    loop.add_signal_handler(signal.SIGWINCH, resized.set)
    sending = [asyncio.create_task(_type(socket, typed)), asyncio.create_task(_tell_size(socket, resized))]
    outcome = b""
    try:
        async for message in socket:
            data = message.data if isinstance(message.data, bytes) else str(message.data).encode()
            if data[:1] and data[0] in (STDOUT, STDERR):
                _print(data[1:])
            elif data[:1] and data[0] == OUTCOME:
                outcome += data[1:]
                break
    finally:
        loop.remove_reader(sys.stdin.fileno())
        loop.remove_signal_handler(signal.SIGWINCH)
        for task in sending:
            task.cancel()
        await asyncio.gather(*sending, return_exceptions=True)
    return outcome


async def _type(socket: WebSocket, typed: asyncio.Queue[bytes]) -> None:
    while data := await typed.get():
        await socket.send_bytes(bytes((STDIN,)) + data)


async def _tell_size(socket: WebSocket, resized: asyncio.Event) -> None:
    while True:
        await resized.wait()
        resized.clear()
        size = os.get_terminal_size(sys.stdin.fileno())
        text = json.dumps({"Width": size.columns, "Height": size.lines})
        await socket.send_bytes(bytes((RESIZE,)) + text.encode())


def _print(data: bytes) -> None:
    """Write all data, retrying after partial writes."""
    remaining = memoryview(data)
    while remaining:
        try:
            remaining = remaining[os.write(sys.stdout.fileno(), remaining) :]
        except BlockingIOError:
            continue


@contextlib.contextmanager
def _raw_terminal() -> Iterator[None]:
    """Pass every key, including Ctrl-C, to the command. Always restores the terminal afterwards."""
    descriptor = sys.stdin.fileno()
    previous = termios.tcgetattr(descriptor)
    try:
        # The default, TCSAFLUSH, would discard typed-ahead input.
        tty.setraw(descriptor, termios.TCSADRAIN)
        yield
    finally:
        termios.tcsetattr(descriptor, termios.TCSADRAIN, previous)
