"""The operator's listening sockets.

Invariant: nothing here stops or delays the operator. If the port is in use, the error is logged and the bind is
retried, so databases stay managed. In a pod, the kubelet reports the failing probe and restarts the container.

In a pod the default is ``api_port`` on all addresses. With a kubeconfig it is a free loopback port, which is logged,
because other operators may run on the machine.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import socket
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from ipaddress import ip_address
from ssl import SSLContext
from typing import NoReturn

from aiohttp.web_request import BaseRequest
from aiohttp.web_response import StreamResponse
from aiohttp.web_server import Server

from pgherd.errors import PgherdError

Handler = Callable[[BaseRequest], Awaitable[StreamResponse]]

logger = logging.getLogger(__name__)

RETRY = 10.0
"""Seconds between attempts to bind."""
GRACE = 1.0
"""Seconds to wait for open requests at shutdown."""
KEEP_ALIVE = 75.0
"""Seconds that a connection without a request is kept: longer than usual scrape intervals."""
OFF = "off"
_NO_IPV6 = (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT)


@dataclass(frozen=True)
class Binding:
    """``address`` empty: all of this machine. ``port`` 0: any that is free."""

    address: str
    port: int

    def __str__(self) -> str:
        return f"[{self.address}]:{self.port}" if ":" in self.address else f"{self.address}:{self.port}"


def parse_binding(text: str) -> Binding | None:
    """``ADDRESS:PORT``, ``[IPV6]:PORT``, ``:PORT`` for all addresses; None for ``off``. Raises PgherdError."""
    if text == OFF:
        return None
    address, colon, port = text.rpartition(":")
    if address.startswith("[") and address.endswith("]"):
        address = address[1:-1]
    elif ":" in address:
        colon = ""
    if not colon or not port.isascii() or not port.isdigit() or int(port) > 65535:
        raise PgherdError(
            f"--listen {text!r}: must be ADDRESS:PORT (an IPv6 address in brackets), :PORT for all addresses, or {OFF}"
        )
    return Binding(address, int(port))


def usual_binding(port: int, *, in_pod: bool) -> Binding:
    """Return the default listen address."""
    return Binding("", port) if in_pod else Binding("127.0.0.1", 0)


async def listen(
    binding: Binding,
    handler: Handler,
    retry: float = RETRY,
    announce: Callable[[Binding], object] = id,
    tls: SSLContext | None = None,
    what: str = "probes and metrics",
) -> NoReturn:
    """Serve until cancelled. ``announce`` is called once with what is really listened on; ``what`` is for the log."""
    server = Server(handler, access_log=None, keepalive_timeout=KEEP_ALIVE)
    listening = await asyncio.get_running_loop().create_server(
        server, sock=await _socket(binding, retry, what), ssl=tls
    )
    address, port, *_ = listening.sockets[0].getsockname()
    logger.info("%s: http%s://%s", what, "s" if tls else "", Binding(address, port))
    announce(Binding(address, port))
    try:
        await asyncio.Event().wait()
        raise AssertionError("nothing sets it")
    finally:
        listening.close()
        await server.shutdown(GRACE)


def reachable(binding: Binding, towards: str) -> str:
    """Return the URL at which other pods reach ``binding``.

    For a wildcard address, uses the interface that routes to ``towards``, without sending anything. Raises OSError if
    there is no route.
    """
    if binding.address and not ip_address(binding.address).is_unspecified:
        return f"http://{binding}"
    family, kind, _, _, place = socket.getaddrinfo(towards, binding.port, type=socket.SOCK_DGRAM)[0]
    with socket.socket(family, kind) as probe:
        probe.connect(place)
        return f"http://{Binding(probe.getsockname()[0], binding.port)}"


async def _socket(binding: Binding, retry: float, what: str) -> socket.socket:
    """Open a listening socket, retrying until it succeeds."""
    level = logging.ERROR
    while True:
        try:
            return open_socket(binding)
        except OSError as error:
            logger.log(
                level,
                "%s: cannot listen on %s: %s; the operator continues and retries every %.0f s. To fix: stop the "
                "process that uses the port (see ss -ltnp), or choose another port with logging_rest_api.api_port or "
                "--listen",
                what,
                binding,
                error.strerror or error,
                retry,
            )
            level = logging.DEBUG
        await asyncio.sleep(retry)


def open_socket(binding: Binding) -> socket.socket:
    """Listen. All addresses means those of IPv4 and IPv6 where there are both. Raises OSError."""
    if binding.address:
        addresses = socket.getaddrinfo(binding.address, binding.port, type=socket.SOCK_STREAM)
        family, _, _, _, place = addresses[0]
        return socket.create_server((str(place[0]), binding.port), family=family)
    if socket.has_dualstack_ipv6():
        try:
            return socket.create_server(("", binding.port), family=socket.AF_INET6, dualstack_ipv6=True)
        except OSError as error:
            if error.errno not in _NO_IPV6:
                raise
    return socket.create_server(("", binding.port))
