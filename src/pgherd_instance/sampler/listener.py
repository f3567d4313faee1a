"""Serves ``/metrics``."""

from __future__ import annotations

import socket
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def listen(host: str, port: int, metrics: Callable[[], bytes]) -> ThreadingHTTPServer:
    """Bind the port. An empty ``host`` means all addresses. Raises OSError if the port is in use."""
    everywhere = not host and socket.has_dualstack_ipv6()

    class Handler(BaseHTTPRequestHandler):
        timeout = 10

        def do_GET(self) -> None:
            found = self.path.partition("?")[0] == "/metrics"
            body = metrics() if found else b"unknown path; use /metrics\n"
            self.send_response(200 if found else 404)
            self.send_header("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            """Log nothing: scrapes would flood the pod's log."""

    class Server(ThreadingHTTPServer):
        address_family = socket.AF_INET6 if everywhere or ":" in host else socket.AF_INET

        def server_bind(self) -> None:
            """Skip the base class's DNS lookup of the host's name, which can take seconds."""
            if everywhere:
                self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            self.socket.bind(self.server_address)

        def handle_error(self, *_: object) -> None:
            """Ignore clients that disconnect."""

    return Server((host, port), Handler)
