"""The functions of ``lost_commit.sql`` never give a wrong answer."""

from __future__ import annotations

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import psycopg
import pytest

from tests.support.clients.example_clients import SQL
from tests.support.kube.api_client import eventually
from tests.system.lost_commit.shop import ask, connect, running_shop, running_standby

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("lost-commit")]


@pytest.fixture(
    scope="module",
)
def port() -> Iterator[int]:
    with running_shop() as server:
        yield server.port


def begin(session: psycopg.Connection[Any]) -> str:
    session.execute("BEGIN; INSERT INTO orders VALUES ('one')")
    return str(session.execute("SELECT lost_commit.token()").fetchall()[0][0])


def outcome(port: int, token: str) -> str:
    return str(ask(port, "SELECT lost_commit.outcome(%s)", token))


def changed(token: str, **fields: object) -> str:
    return json.dumps(json.loads(token) | fields)


@pytest.mark.parametrize("script", [SQL.replace(b"130000", b"990000"), SQL], ids=["names of version 12", "new names"])
@pytest.mark.parametrize(("end", "verdict"), [("COMMIT", "committed"), ("ROLLBACK", "aborted")])
def test_the_answer_follows_the_transaction_and_then_stays(port: int, script: bytes, end: str, verdict: str) -> None:
    ask(port, script.decode(), user="owner")
    with connect(port) as session:
        session.execute("SET DateStyle = 'SQL, DMY'; SET TimeZone = 5.5")
        token = begin(session)
        assert outcome(port, token) == "in progress"
        session.execute(end)
    assert outcome(port, token) == verdict
    ask(port, SQL.decode(), user="owner")
    ask(port, "SELECT lost_commit.forget()")
    assert outcome(port, token) == verdict


def test_a_transaction_without_writes_has_no_token(port: int) -> None:
    assert ask(port, "SELECT lost_commit.token()") is None


def test_an_id_from_the_future_was_aborted(port: int) -> None:
    with connect(port) as session:
        assert outcome(port, changed(begin(session), xid=10**9)) == "aborted"


def test_a_forgotten_receipt_is_unknown(port: int) -> None:
    with connect(port) as session:
        token = begin(session)
    age = "UPDATE lost_commit.receipts SET taken_at = now() - interval '3h' WHERE xid = %s RETURNING to_json(taken_at)"
    token = changed(token, taken_at=ask(port, age, json.loads(token)["xid"], user="owner"))
    assert outcome(port, token) == "committed"
    ask(port, "SELECT lost_commit.forget()")
    assert outcome(port, token) == "unknown"


def test_a_token_of_another_database_is_refused(port: int) -> None:
    with connect(port) as session, pytest.raises(psycopg.Error, match="is not from database shop"):
        outcome(port, changed(begin(session), database="other"))


def test_a_commit_counts_only_once_the_synchronous_standby_has_it() -> None:
    with running_shop() as primary, running_standby(primary) as standby, ThreadPoolExecutor() as threads:
        standby.follow(streams=False)
        ask(primary.port, "ALTER ROLE clerk SET synchronous_commit = local", user="postgres")
        ask(primary.port, "ALTER SYSTEM SET synchronous_standby_names = '*'", user="postgres")
        ask(primary.port, "SELECT pg_reload_conf()", user="postgres")
        # The checkpointer publishes the setting. It has reloaded before it completes the second request.
        eventually(lambda: ask(primary.port, "SHOW synchronous_standby_names") == "*", "the setting is loaded")
        ask(primary.port, "CHECKPOINT; CHECKPOINT", user="postgres")
        with connect(primary.port) as session:
            token = begin(session)
        assert ask(primary.port, "SELECT txid_status(%s)", json.loads(token)["xid"]) == "committed"
        with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
            outcome(standby.port, token)

        answer = threads.submit(outcome, primary.port, token)
        waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
        eventually(lambda: answer.done() or ask(primary.port, waiting, user="postgres"), "the question waits")
        assert not answer.done()
        standby.follow(streams=True)
        assert answer.result() == "committed"
