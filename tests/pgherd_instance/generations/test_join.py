"""A member reads files from its leader in pieces."""

from __future__ import annotations

import os

import pytest

from pgherd_instance.generations.join import PIECE, Leader
from pgherd_instance.postgres import sessions
from tests.pgherd_instance.queries import conninfo
from tests.support.servers.postgresql_server import running_server


@pytest.mark.system
def test_a_file_of_several_pieces_arrives_whole() -> None:
    content = os.urandom(PIECE + 1)
    with running_server(18) as server, sessions.connect(conninfo(server)) as session:
        (file := server.log.with_name("links")).write_bytes(content)
        file.chmod(0o644)
        leader = Leader(session, str(file.parent), "18", 0)
        assert leader.whole(file.name) == content
        assert leader.whole("missing") == b""
