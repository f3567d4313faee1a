"""The judge's own instruments: what a WAL holds, who wrote at once, and which cures a text prints."""

from __future__ import annotations

import psycopg
import pytest

from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_server
from tests.system.e2e.interruptions.cures import cures
from tests.system.e2e.interruptions.survivors import newest_row
from tests.system.e2e.interruptions.writer import WRITE, Write, overlap


def connect(server: Server) -> psycopg.Connection:
    password = SUPERUSER_PASSWORD.reveal()
    return psycopg.connect(host=server.host, port=server.port, user="postgres", password=password, autocommit=True)


@pytest.mark.system
def test_the_wal_gives_the_newest_committed_row() -> None:
    with running_server(18) as server, connect(server) as session:

        def newest() -> int:
            session.execute("CHECKPOINT")
            return newest_row(file.read_bytes() for file in sorted(server.log.parent.glob("data/pg_wal/0*")))

        session.execute("CREATE TABLE judged (number bigint PRIMARY KEY)")
        assert newest() == 0
        for row in range(1, 201):
            session.execute(WRITE, (row,))
        assert newest() == 200
        with session.transaction(force_rollback=True):
            session.execute(WRITE, (201,))
            assert newest() == 200
        assert newest() == 200
        session.execute("SELECT pg_switch_wal()")
        session.execute(WRITE, (202,))
        assert newest() == 202


def history(*sessions: str) -> list[Write]:
    """Return one write per second. ``a1`` is session 1 on the member ``a``."""
    return [Write(row, one[0], int(one[1]), 7, row, row + 0.5) for row, one in enumerate(sessions)]


def test_a_switchover_and_its_way_back_are_no_overlap() -> None:
    assert overlap(history("a1", "a1", "b2", "b2", "a3", "a3")) is None


def test_a_write_within_the_session_of_another_member_is_an_overlap() -> None:
    assert [write.member for write in overlap(history("a1", "b2", "a1"))] == ["a", "b"]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("If this persists, pgherd failover acid-a --to MEMBER shows the loss", ["failover acid-a --to acid-a-2"]),
        (
            "To fix: pgherd resume acid-a. Or run pgherd restore acid-a --back.",
            ["resume acid-a", "restore acid-a --back"],
        ),
        (
            "pgherd restore acid-a --at 2027-01-03T10:49:08Z --in-place, or",
            ["restore acid-a --at 2027-01-03T10:49:08Z --in-place"],
        ),
        ("pgherd restore acid-a -n shop --kubeconfig /a/b.c --back rolls back", ["restore acid-a --back"]),
        ("Stop it; pgherd promote acid-b --force skips this check", []),
        ("pgherd logs acid-a --member 0 shows the cause", []),
    ],
)
def test_the_cures_in_a_message(text: str, expected: list[str]) -> None:
    assert [" ".join(words) for words in cures(text, {"MEMBER": "acid-a-2"})] == expected
