"""Allocates ports and loopback addresses that no other test gets, even in another worker or another run.

A reservation is an abstract Unix socket, which the kernel releases when its process ends.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import random
import socket
import threading
from collections.abc import Iterator, Sequence
from ipaddress import IPv4Network
from typing import TypeVar

T = TypeVar("T")

PORT_BLOCKS = [range(first, first + 50) for first in range(11_000, 30_000, 50)]
"""Below the ports that the kernel assigns. A connection could take one of those before the server has bound it."""
NETWORKS = [f"127.{second}.{third}.0/20" for second in range(192, 255) for third in range(0, 256, 16)]
"""Above the ranges of `make up`. Each has addresses for some hundred clusters."""


def free_port(host: str = "127.0.0.1") -> int:
    """Return a port that no earlier call returned, and that no program uses at this address."""
    with _LOCK:
        return next(port for port in _PORTS if _can_bind(host, port))


def free_address() -> str:
    """Return a loopback address that no earlier call returned."""
    with _LOCK:
        return next(_ADDRESSES)


@functools.cache
def own_address() -> str:
    """Return the one loopback address of this process."""
    return free_address()


def reserved_network() -> contextlib.AbstractContextManager[str]:
    """Reserve a range of loopback addresses for the duration of a block."""
    return _reserved(NETWORKS)


def free_network() -> str:
    """Reserve a range of loopback addresses until this process ends."""
    return _UNTIL_EXIT.enter_context(reserved_network())


@contextlib.contextmanager
def _reserved(candidates: Sequence[T]) -> Iterator[T]:
    # The order is random because the servers of an ended run may still be stopping.
    with socket.socket(socket.AF_UNIX) as reservation:
        for candidate in random.SystemRandom().sample(candidates, len(candidates)):
            try:
                reservation.bind(f"\0pgherd-tests {candidate}")
            except OSError:
                continue
            yield candidate
            return
    raise RuntimeError(f"other test runs have reserved everything from {candidates[0]} to {candidates[-1]}")


def _can_bind(host: str, port: int) -> bool:
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as probe:
        try:
            probe.bind((host, port))
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
            return False
    return True


def _ports() -> Iterator[int]:
    while True:
        yield from _UNTIL_EXIT.enter_context(_reserved(PORT_BLOCKS))


def _addresses() -> Iterator[str]:
    while True:
        yield from map(str, IPv4Network(free_network()).hosts())


_UNTIL_EXIT = contextlib.ExitStack()
_LOCK = threading.Lock()
_PORTS = _ports()
_ADDRESSES = _addresses()
