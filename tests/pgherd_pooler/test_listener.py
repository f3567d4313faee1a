"""The pooler's HTTP servers listen at the pod's address, whatever its family."""

from __future__ import annotations

import subprocess
import sys

import pytest

PROGRAM = """
import socket, socketserver, sys
from pgherd_pooler.listener import Listener
with Listener((sys.argv[1], 0), socketserver.BaseRequestHandler) as server:
    for address in sys.argv[2:]:
        socket.create_connection((address, server.server_address[1])).close()
"""
ISOLATED = ["unshare", "--map-root-user", "--net", "sh", "-ec", 'ip link set lo up; exec "$@"', "sh"]


@pytest.mark.parametrize("addresses", [("", "127.0.0.1", "::1"), ("::1", "::1")], ids=["all", "one"])
def test_ipv6_clients_connect(addresses: tuple[str, ...]) -> None:
    if subprocess.run([*ISOLATED, "grep", "-q", "lo", "/proc/net/if_inet6"], check=False).returncode:
        pytest.skip("needs a network namespace with IPv6")
    subprocess.run([*ISOLATED, sys.executable, "-c", PROGRAM, *addresses], check=True)
