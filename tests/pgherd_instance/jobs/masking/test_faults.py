"""A refresh that fails frees the source, leaves the receiver empty, and tells no value of a row."""

from __future__ import annotations

import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from msgspec.structs import replace

from pgherd_instance.jobs.masking import receiver
from pgherd_instance.system.errors import InstanceError
from tests.support.host.polling import eventually
from tests.support.safety import planted
from tests.support.servers.masking_pair import PASSWORD

pytestmark = pytest.mark.system

SECRET = planted.value()
RULES = {"public.users": {"mail": "email"}}
ENDLESS = {"public.users": {"mail": {"sql": "pg_sleep(600)::text"}}}
READER = "SELECT pid FROM pg_stat_activity WHERE application_name = 'pgherd masking'"
FILLER = "SELECT pid FROM pg_stat_activity WHERE application_name = 'pgherd refresh'"


@pytest.fixture
def shop(pair):
    """After each test, the receiver is empty and unmarked, and no log or file of it has the planted value."""
    pair.source.ask(f"CREATE TABLE users (id int PRIMARY KEY, mail text); INSERT INTO users VALUES (1, '{SECRET}')")
    yield pair
    eventually(lambda: not pair.source.ask(READER, "postgres"), "the snapshot is free")
    assert pair.target.ask("SELECT tablename FROM pg_tables WHERE schemaname = 'public'") == []
    assert pair.target.ask("SELECT description FROM pg_shdescription WHERE description ~ 'pgherd'") == []
    pair.target.ask("CHECKPOINT", "postgres")
    assert planted.in_files([pair.target.data, pair.target.running.log, pair.source.running.log], [SECRET]) == []


def failure(pair, copy, say=lambda _: None, **changed):
    with pytest.raises(InstanceError) as raised:
        receiver.fill(copy, replace(pair.receiver, **changed), say)
    message = str(raised.value)
    assert SECRET not in message
    assert PASSWORD not in message
    return message


def failure_beside(pair, copy, fault):
    """Inject the fault while the source reads rows."""
    with ThreadPoolExecutor() as threads:
        message = threads.submit(failure, pair, copy)
        try:
            eventually(lambda: pair.source.ask(f"{READER} AND wait_event = 'PgSleep'", "postgres"), "rows are read")
            fault()
            return message.result(timeout=120)
        finally:
            copy.stop.request("the test has ended")


def test_a_column_that_changes_after_the_check_is_named(shop):
    for change, name in (("ADD phone text", "phone"), ("RENAME mail TO address", "address")):
        copy = shop.begin(RULES)
        shop.source.ask(f"ALTER TABLE users {change}")
        assert f"no rule: public.users.{name}" in failure(shop, copy)
        shop.source.ask("ALTER TABLE users DROP IF EXISTS phone")


@pytest.mark.parametrize(
    "change",
    [
        "ALTER TABLE users ADD CONSTRAINT is_ours CHECK (mail !~ 'invalid')",
        "CREATE DOMAIN d AS text CONSTRAINT is_ours CHECK (VALUE !~ 'invalid'); ALTER TABLE users ALTER mail TYPE d",
        "INSERT INTO users VALUES (2, 'b'); CREATE UNIQUE INDEX is_ours ON users (length(mail))",
    ],
)
def test_a_violated_constraint_is_named(shop, change):
    shop.source.ask(change)
    assert "masked rows violate the constraint is_ours. To fix: " in failure(shop, shop.begin(RULES))


def test_an_error_that_quotes_a_row_is_reported_by_its_code(shop):
    message = failure(shop, shop.begin({"public.users": {"mail": {"sql": "mail::int"}}}))
    assert message == "the source failed to read public.users, with SQLSTATE 22P02. To fix: check its sql rules"


def test_an_expression_cannot_write(shop):
    shop.source.ask("CREATE SEQUENCE counter")
    assert "SQLSTATE" in failure(shop, shop.begin({"public.users": {"mail": {"sql": "nextval('counter')"}}}))
    assert shop.source.ask("SELECT is_called FROM counter") == [(False,)]


@pytest.mark.parametrize("statement", ["ALTER TABLE users ADD more int", "CREATE INDEX CONCURRENTLY ON users (mail)"])
def test_the_copy_gives_way_to_a_client(shop, statement):
    assert "the copy gave way" in failure_beside(shop, shop.begin(ENDLESS), lambda: shop.source.ask(statement))


def test_reads_and_writes_do_not_end_the_copy_and_a_cancellation_does(shop):
    copy = shop.begin(ENDLESS)

    def work_and_cancel():
        with shop.source.connect() as holder, holder.transaction():
            holder.execute("UPDATE users SET id = id")
            waiter = threading.Thread(target=shop.source.ask, args=["UPDATE users SET id = id"])
            waiter.start()
            time.sleep(2)  # longer than a client may wait for the copy
        waiter.join()
        copy.stop.request("cancelled")

    assert failure_beside(shop, copy, work_and_cancel) == "cancelled"


@pytest.mark.parametrize(
    ("sessions", "text"), [("pgherd masking", "SQLSTATE"), ("pgherd guard%", "connection to the source was lost")]
)
def test_the_source_ends_a_session(shop, sessions, text):
    ending = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE '{sessions}'"
    assert text in failure_beside(shop, shop.begin(ENDLESS), lambda: shop.source.ask(ending, "postgres"))


def test_the_receiver_ends_the_session(shop):
    def end(subject):
        if subject.startswith("the rows"):
            shop.target.ask(f"SELECT pg_terminate_backend(pid, 60000) FROM ({FILLER}) s", "postgres")

    assert "the receiver failed at the rows of public.users" in failure(shop, shop.begin(RULES), end)


def test_a_receiver_that_hangs_loses_the_snapshot(shop):
    suspended = []

    def hang(subject):
        if subject.startswith("the rows"):
            suspended.extend(pid for (pid,) in shop.target.ask(FILLER, "postgres"))
            os.kill(*suspended, signal.SIGSTOP)

    try:
        assert "made no progress" in failure(shop, shop.begin(RULES, stalled_after=4), hang)
        eventually(lambda: not shop.source.ask(READER, "postgres"), "the snapshot is free")
    finally:
        for pid in suspended:
            os.kill(pid, signal.SIGCONT)


def test_the_snapshot_is_free_before_the_receiver_builds_indexes(shop):
    copy = shop.begin(RULES)

    def look(subject):
        if subject.startswith("CONSTRAINT"):
            eventually(lambda: not shop.source.ask(READER, "postgres"), "the snapshot is free")
            copy.stop.request("seen")

    assert failure(shop, copy, look) == "seen"


def test_nothing_is_sent_without_the_right_certificate(shop):
    def stop_at_once(_):
        copy.stop.request("logged in")

    own = (shop.target.data / "server.crt").read_text()
    for changed, text in (
        ({"authorities": own, "name": "self-signed"}, "logged in"),
        ({"authorities": own, "name": "another"}, "does not match host name"),
        ({"port": shop.source.running.port}, "does not support SSL"),
        ({"password": "wrong"}, "password authentication failed"),
    ):
        copy = shop.begin(RULES)
        assert text in failure(shop, copy, stop_at_once, **changed)
