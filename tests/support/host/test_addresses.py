"""No two tests get the same port or address."""

from __future__ import annotations

import contextlib
import socket
import subprocess
import sys
from pathlib import Path

from tests.support.host.addresses import PORT_BLOCKS, free_port

ALLOCATE = """
import sys
from tests.support.host.addresses import free_address, free_network, free_port
print(*(free_port() for _ in range(1000)), *(free_address() for _ in range(5000)), end=" ")
print(*(free_network() for _ in range(50)), flush=True)
sys.stdin.read()
"""


def test_concurrent_processes_get_different_ports_addresses_and_networks():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "cwd": Path(__file__).parents[3]}
    with contextlib.ExitStack() as stack:
        processes = [stack.enter_context(subprocess.Popen([sys.executable, "-c", ALLOCATE], **pipes)) for _ in range(3)]
        allocated = [word for process in processes for word in process.stdout.readline().split()]
    assert len(set(allocated)) == 3 * 6050


def test_a_port_of_another_program_is_left_out():
    last_ports = {block[-1] for block in PORT_BLOCKS}
    taken = next(port for port in iter(free_port, None) if port not in last_ports) + 1
    with socket.create_server(("127.0.0.1", taken)):
        assert free_port() != taken
