"""The base of the pooler's HTTP servers."""

from __future__ import annotations

import socket
import sys
from socketserver import BaseRequestHandler, ThreadingTCPServer
from typing import Any


class Listener(ThreadingTCPServer):
    """Listens at once. ``http.server`` would first look up the host's name, which takes seconds if DNS is slow.

    An empty host means all addresses of IPv4 and IPv6. Raises OSError if the address is in use.
    """

    allow_reuse_address = True
    daemon_threads = True

    def __init__(self, address: tuple[str, int], handler: type[BaseRequestHandler]) -> None:
        if ":" in address[0] or (not address[0] and socket.has_dualstack_ipv6()):
            self.address_family = socket.AF_INET6
        super().__init__(address, handler)

    def server_bind(self) -> None:
        if self.address_family == socket.AF_INET6:
            self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        super().server_bind()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Print a traceback, unless the caller has merely stopped waiting."""
        if not isinstance(sys.exception(), ConnectionError):
            super().handle_error(request, client_address)
