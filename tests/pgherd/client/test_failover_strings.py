"""The failover strings as libpq reads them, and their effect on a connection whose server falls silent."""

from __future__ import annotations

import ctypes
import fcntl
import select
import socket
import struct
import sys
import termios

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from pgherd.client.failover_strings import Server, failover_strings
from tests.support.kube.api_client import eventually
from tests.support.servers.postgresql_server import running_server

SO_ATTACH_FILTER = 26
DROP_EVERY_PACKET = struct.pack("HBBI", 0x06, 0, 0, 0)
"""The BPF program ``return 0``."""


@pytest.mark.parametrize("form", ["failover URI", "failover keywords", "failover pgx"])
@pytest.mark.parametrize("name", ["shop", "it's a \\ name", "a&b=c@d/e?f%20"])
def test_libpq_reads_names_and_hosts_as_they_were_given(form: str, name: str) -> None:
    options = conninfo_to_dict(failover_strings(["db.shop.svc", "fd00::1"], Server.WRITABLE, name, name)[form])
    assert (options["host"], options["dbname"], options["user"]) == ("db.shop.svc,fd00::1", name, name)
    assert options["target_session_attrs"] == "read-write"


def cut_off(session: psycopg.Connection[object]) -> None:
    """Discard all packets for this connection, as if the server's machine had lost power."""
    program = ctypes.create_string_buffer(DROP_EVERY_PACKET)
    with socket.fromfd(session.fileno(), socket.AF_INET, socket.SOCK_STREAM) as connection:
        connection.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(program)))


def unacknowledged(session: psycopg.Connection[object]) -> int:
    """Return the number of bytes that the server has not acknowledged."""
    return int(struct.unpack("i", fcntl.ioctl(session.fileno(), termios.TIOCOUTQ, bytes(4)))[0])


@pytest.mark.long
@pytest.mark.timeout(120)  # without the options, the kernel would wait for at least 15 minutes
@pytest.mark.skipif(sys.platform != "linux", reason="needs socket filters")
@pytest.mark.parametrize(("form", "is_acknowledged"), [("failover URI", True), ("failover keywords", False)])
def test_a_client_does_not_wait_for_a_silent_machine(form: str, is_acknowledged: bool) -> None:
    """Keepalives end the wait for an answer. ``tcp_user_timeout`` ends the retransmission of a request."""
    with running_server(18, tls=True, login="trust") as server:
        text = failover_strings([server.host], Server.WRITABLE, "postgres", "postgres")[form]
        with psycopg.connect(text, port=server.port) as session:
            if is_acknowledged:
                session.pgconn.send_query(b"SELECT pg_sleep(600)")
                eventually(lambda: not unacknowledged(session), "the server has the request")
                cut_off(session)
            else:
                cut_off(session)
                session.pgconn.send_query(b"SELECT 1")
            select.select([session], [], [])
            with pytest.raises(psycopg.OperationalError, match="timed out"):
                session.pgconn.consume_input()
            session.close()
