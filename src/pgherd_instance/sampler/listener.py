"""Serves ``/metrics``."""

from __future__ import annotations

import itertools
import logging
import socket
import time
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

logger = logging.getLogger(__name__)

LONGEST_PAUSE = 30


def serve(host: str, port: str, metrics: Callable[[], bytes]) -> None:
    """Serve forever, as soon as the port is free. Returns only if ``port`` is no port number."""
    for attempt in itertools.count(1):
        try:
            server = listen(host, int(port), metrics)
        except (ValueError, OverflowError):
            logger.warning("serving no metrics: PGHERD_METRICS_PORT=%s is no port. Set a number up to 65535", port)
            return
        except OSError as error:
            if attempt == 1:
                logger.warning("serving no metrics at port %s: %s. Set PGHERD_METRICS_PORT to another", port, error)
            time.sleep(min(attempt, LONGEST_PAUSE))
        else:
            if attempt > 1:
                logger.info("port %s is free now; serving metrics", port)
            server.serve_forever(poll_interval=3600)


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
