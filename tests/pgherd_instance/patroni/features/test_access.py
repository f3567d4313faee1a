"""Only a connection from 127.0.0.1 or ::1 to the same needs no password. A service mesh makes all the others."""

from __future__ import annotations

import socket

import pytest

from pgherd.server.zalando_api.configuration import is_from_here as operator_trusts
from pgherd_instance.patroni.features.access import is_from_here as patroni_trusts


@pytest.mark.parametrize(
    ("source", "destination", "is_trusted"),
    [
        ("127.0.0.1", "127.0.0.1", True),
        ("127.0.0.6", "127.0.0.1", False),
        ("127.0.0.1", "127.0.0.7", False),
        ("127.0.0.7", "127.0.0.7", False),
    ],
)
def test_both_ends_decide(source: str, destination: str, is_trusted: bool) -> None:
    with (
        socket.create_server((destination, 0)) as listener,
        socket.create_connection(listener.getsockname(), source_address=(source, 0)),
        listener.accept()[0] as accepted,
    ):
        ends = accepted.getpeername()[0], accepted.getsockname()[0]
    assert patroni_trusts(*ends) is operator_trusts(*ends) is is_trusted


@pytest.mark.parametrize(
    ("address", "is_trusted"),
    [("::1", True), ("::ffff:127.0.0.1", True), ("::ffff:127.0.0.6", False), ("fd00::7", False), ("", False)],
)
def test_a_socket_for_both_families(address: str, is_trusted: bool) -> None:
    assert patroni_trusts(address, address) is operator_trusts(address, address) is is_trusted
