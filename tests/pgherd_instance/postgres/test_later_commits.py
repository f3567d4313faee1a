"""Only commits that change a user's data count, on the WAL of real servers."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from pgherd_instance.jobs.bootstrap import post_init
from pgherd_instance.postgres.finished_transactions import Finished
from pgherd_instance.postgres.later_commits import LocalWal, UnreadableWal
from pgjobs.diverged import OWN_WORK
from pgjobs.values import parse_lsn
from pgjobs.writer import Position
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, running_server

pytestmark = pytest.mark.system

FORK = "the fork"
HARMLESS = {
    "checkpoint": [FORK, "CHECKPOINT", "SELECT pg_switch_wal()"],
    "abort": [FORK, "BEGIN", "INSERT INTO items VALUES (1)", "ROLLBACK"],
    "aborted subtransaction": [FORK, "BEGIN", "SAVEPOINT a", "INSERT INTO items VALUES (1)", "ROLLBACK TO a", "COMMIT"],
    "open transaction": [FORK, "BEGIN", "INSERT INTO items VALUES (1)"],
    "analyze": ["INSERT INTO items SELECT generate_series(1, 999)", FORK, "ANALYZE"],
    "vacuum": ["INSERT INTO items SELECT generate_series(1, 9999)", "DELETE FROM items", FORK, "VACUUM FREEZE items"],
    "probes": [FORK, "SELECT txid_current()", "SELECT pg_logical_emit_message(true, 'pgherd', '')"],
    "marked": [FORK, "BEGIN", OWN_WORK, "CREATE ROLE marked", "COMMIT"],
}
COMMITTED = {
    "insert": [FORK, "INSERT INTO items VALUES (1)", "ANALYZE items"],
    "begun before the fork": ["BEGIN", "INSERT INTO items VALUES (1)", FORK, "COMMIT"],
    "begun a segment earlier": ["BEGIN", "DELETE FROM items", "SELECT pg_switch_wal()", FORK, "COMMIT"],
    "subtransaction": [FORK, "BEGIN", "SAVEPOINT a", "INSERT INTO items VALUES (1)", "RELEASE a", "COMMIT"],
    "definition": [FORK, "CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'"],
    "truncate": [FORK, "TRUNCATE items"],
    "message": [FORK, "SELECT pg_logical_emit_message(true, 'outbox', 'order 7')"],
    "prepared": ["BEGIN", "INSERT INTO items VALUES (1)", "PREPARE TRANSACTION 'a'", FORK, "COMMIT PREPARED 'a'"],
}


def conninfo(server: Server) -> str:
    return make_conninfo(host=server.host, port=server.port, user="postgres", password=SUPERUSER_PASSWORD.reveal())


@pytest.fixture(scope="module", params=[18, pytest.param(14, marks=pytest.mark.long)])
def server(request: pytest.FixtureRequest) -> Iterator[Server]:
    settings = {"max_prepared_transactions": "2", "autovacuum": "off", "wal_keep_size": "1GB", "wal_level": "replica"}
    with running_server(request.param, settings) as running:
        with psycopg.connect(conninfo(running), autocommit=True) as session:
            session.execute("CREATE TABLE items (n int)")
        yield running


def value(session: psycopg.Connection[Any], query: str) -> Any:
    return session.execute(query.encode()).fetchall()[0][0]


def wal_of(server: Server) -> LocalWal:
    with psycopg.connect(conninfo(server), autocommit=True) as session:
        session.execute("CHECKPOINT")
        data = Path(value(session, "SHOW data_directory"))
    output = subprocess.check_output([server.programs / "pg_controldata", data], text=True, env={"LC_ALL": "C"})
    control = {name: text.strip() for name, _, text in (line.partition(":") for line in output.splitlines())}
    return LocalWal(str(server.programs / "pg_waldump"), data / "pg_wal", Position(0, 1, 0), control)


def count_after_fork(server: Server, statements: list[str]) -> int:
    with psycopg.connect(conninfo(server), autocommit=True) as session:
        for statement in ("INSERT INTO items VALUES (0)", "CHECKPOINT", *statements):
            if statement == FORK:
                fork = parse_lsn(value(session, "SELECT pg_current_wal_insert_lsn()::text"))
            else:
                session.execute(statement.encode())
        return wal_of(server).commits_after(fork).count


@pytest.mark.parametrize("case", HARMLESS)
def test_work_that_no_user_misses(server: Server, case: str) -> None:
    assert count_after_fork(server, HARMLESS[case]) == 0


@pytest.mark.parametrize("case", COMMITTED)
def test_a_commit_counts(server: Server, case: str) -> None:
    assert count_after_fork(server, COMMITTED[case]) == 1


@pytest.mark.parametrize("case", ["insert", "subtransaction", "prepared"])
def test_only_a_snapshot_after_a_commit_shows_it_as_finished(server: Server, case: str) -> None:
    statements = [one for one in COMMITTED[case] if one not in (FORK, "ANALYZE items")]
    with psycopg.connect(conninfo(server), autocommit=True) as session:
        fork, snapshots = parse_lsn(wal_of(server).control["Latest checkpoint location"]), []
        for statement in statements:
            with psycopg.connect(conninfo(server), autocommit=True) as other:
                value(other, "SELECT txid_current()")  # a later transaction ends first
                snapshots.append(value(other, "SELECT txid_current_snapshot()::text"))
            session.execute(statement.encode())
        after = value(session, "SELECT txid_current_snapshot()::text")
    wal = wal_of(server)
    assert wal.commits_after(fork, Finished(after, 2**60)).has_finished
    assert not wal.commits_after(fork, Finished(snapshots[-1], 2**60)).has_finished
    assert not wal.commits_after(fork, Finished(after, fork)).has_finished, "the note is from another history"


def test_the_helpers_that_each_promotion_creates_again(server: Server) -> None:
    post_init.create_objects("humans", conninfo(server))
    fork = parse_lsn(wal_of(server).control["Latest checkpoint location"])
    assert not post_init.create_objects("humans", conninfo(server)).problems
    assert wal_of(server).commits_after(fork).count == 0


def test_nothing_follows_the_end(server: Server) -> None:
    wal = wal_of(server)
    checkpoint = parse_lsn(wal.control["Latest checkpoint location"])
    assert [wal.commits_after(checkpoint + more).count for more in (0, 8192, 2**30)] == [0, 0, 0]


def test_missing_wal_is_unknown(server: Server, tmp_path: Path) -> None:
    wal = wal_of(server)
    with pytest.raises(UnreadableWal):
        replace(wal, directory=tmp_path).commits_after(parse_lsn(wal.control["Latest checkpoint location"]) - 8)
