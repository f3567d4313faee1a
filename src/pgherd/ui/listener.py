"""Opens the console's socket before the web server is loaded, so that a port conflict is reported immediately."""

from __future__ import annotations

import socket

from pgherd.errors import PgherdError


def listen(address: str, port: int) -> socket.socket:
    """Start listening. Connections queue until the server runs. Raises PgherdError if the port is in use."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    try:
        return socket.create_server((address, port), family=family, dualstack_ipv6=address == "::")
    except OSError as error:
        raise PgherdError(f"{address}:{port}: {error.strerror}. To fix: use --port {port + 1}") from None
