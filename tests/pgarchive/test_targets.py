"""A restore to a random point in time under load has exactly the rows that were committed before it.

A session reads the table while writes are blocked. It records the content together with a time, a position, a restore
point or its own transaction. CI tries four points, and ``pytest --exhaustive`` fifty.
"""

from __future__ import annotations

import random
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import psycopg
import pytest

from pgarchive import recovery, target_search
from pgarchive.archive import read_contents
from pgarchive.backup import backup
from pgarchive.backup.full import Options
from pgarchive.choose import Impossible, Target, all_windows
from pgarchive.contents import Contents
from pgarchive.history import TICK
from pgarchive.names import Segment
from pgarchive.restore import restore
from pgarchive.survey import survey
from pgjobs.values import parse_lsn
from tests.pgarchive.databases import Database, Source, place, restore_command, source
from tests.support.host.polling import eventually
from tests.support.suite.tiers import is_exhaustive

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("archive-targets"), pytest.mark.usefixtures("current_17")]

KINDS = ("time", "lsn", "name", "transaction")
TARGETS = 50 if is_exhaustive() else 4
BACKUPS = 3
WRITERS = 3
POLICY = backup.Policy(copy=Options(threads=2))


@dataclass(frozen=True)
class Noted:
    target: Target
    rows: tuple[int, int]
    """The number of rows and their sum."""


def rows(connection: psycopg.Connection[Any]) -> tuple[int, int]:
    return connection.execute("SELECT count(*), coalesce(sum(n), 0)::bigint FROM event").fetchone()  # type: ignore[return-value]


@contextmanager
def load(database: Database) -> Iterator[None]:
    """Sessions that write short transactions and roll some of them back."""
    ended = threading.Event()

    def write(seed: int) -> None:
        numbers = random.Random(seed)
        with database.connect() as connection:
            while not ended.is_set():
                with connection.transaction(force_rollback=numbers.random() < 0.2):
                    connection.execute(
                        "INSERT INTO event SELECT %s FROM generate_series(1, 3)", [numbers.randrange(10**6)]
                    )

    writers = [threading.Thread(target=write, args=[seed]) for seed in range(WRITERS)]
    for writer in writers:
        writer.start()
    try:
        yield
    finally:
        ended.set()
        for writer in writers:
            writer.join()


def note(connection: psycopg.Connection[Any], kind: str, number: int) -> Noted:
    with connection.transaction():
        connection.execute("LOCK TABLE event IN EXCLUSIVE MODE")
        if kind == "transaction":
            connection.execute("INSERT INTO event VALUES (%s)", [number])
        question = {
            "time": "clock_timestamp()",
            "lsn": "pg_current_wal_insert_lsn()::text",
            "name": f"pg_create_restore_point('point {number}')::text",
            "transaction": "pg_current_xact_id()::text::bigint",
        }[kind]
        (answer,) = connection.execute(f"SELECT {question}").fetchone() or (None,)
        value = {"lsn": lambda: parse_lsn(answer), "name": lambda: f"point {number}"}.get(kind, lambda: answer)()
        return Noted(Target(**{kind: value}), rows(connection))


@pytest.fixture(scope="module")
def noted() -> Iterator[tuple[Source, list[Noted]]]:
    with source(17) as original:
        database, found = original.database, list[Noted]()
        with database.running(**original.archiving, summarize_wal="on") as connection:
            connection.execute("CREATE TABLE event (n int)")
            with load(database):
                for number in range(TARGETS):
                    if number % -(-TARGETS // BACKUPS) == 0:
                        backup.back_up(original.archive, database.data, database.conninfo, POLICY)
                    time.sleep(random.uniform(0, 0.1))
                    found.append(note(connection, KINDS[number % len(KINDS)], number))
            # Recovery needs a commit after the last target.
            connection.execute("INSERT INTO event VALUES (0)")
        yield original, found


@pytest.mark.sampled
@pytest.mark.parametrize("number", range(TARGETS))
def test_a_point_in_time_under_load_is_restored_exactly(noted: tuple[Source, list[Noted]], number: int) -> None:
    original, found = noted
    expected = found[number]
    archive = original.archive
    answer = target_search.find(archive, read_contents(archive), expected.target)
    assert not isinstance(answer, Impossible), answer
    choice, target = answer
    assert target.time == expected.target.time
    with place(17) as copy:
        restore.restore(archive, choice.chain, copy.data, restore.Options(sync=False))
        recovery.write(copy.data, recovery.settings(choice, target, restore_command(original.root)))
        with copy.running() as connection:
            copy.recovered()
            assert rows(connection) == expected.rows


@pytest.fixture(scope="module")
def original() -> Iterator[Source]:
    """A running server with a backup and nothing else in its archive."""
    with source(17) as original:
        database = original.database
        with database.running(**original.archiving, max_prepared_transactions="1") as connection:
            connection.execute("CREATE TABLE event (n int, pad text)")
            backup.back_up(original.archive, database.data, database.conninfo, POLICY)
            yield original


def archived(original: Source, name: str) -> Contents:
    eventually(lambda: original.archive.wal.has(name), f"{name} is archived")
    return read_contents(original.archive)


def test_a_prepared_transaction_after_the_target_is_left_out(original: Source) -> None:
    """No transaction follows it. Without a target, the server would replay it too."""
    with original.database.connect() as connection:
        connection.execute("INSERT INTO event VALUES (1)")
        (timestamp,) = connection.execute("SELECT clock_timestamp()").fetchone() or (None,)
        connection.execute("BEGIN")
        connection.execute("DELETE FROM event")
        connection.execute("PREPARE TRANSACTION 'mistake'")
        connection.execute("COMMIT PREPARED 'mistake'")
        (name,) = connection.execute("SELECT pg_walfile_name(pg_switch_wal())").fetchone() or ("",)
    answer = target_search.find(original.archive, archived(original, name), Target(time=timestamp))
    assert not isinstance(answer, Impossible), answer
    assert answer[1].time == timestamp


def test_a_target_is_refused_while_its_wal_is_not_archived(original: Source) -> None:
    """A full segment was stored some time after it was written. Commits in between are in the next segment."""
    with original.database.connect() as connection:
        current = name = ""
        while name == current:
            connection.execute("INSERT INTO event SELECT 1, repeat('x', 1000) FROM generate_series(1, 1000)")
            (name,) = connection.execute("SELECT pg_walfile_name(pg_current_wal_insert_lsn())").fetchone() or ("",)
            current = current or name
    contents = archived(original, current)
    stored = contents.segments[Segment.parse(current)]
    answer = target_search.find(original.archive, contents, Target(time=stored))
    assert isinstance(answer, Impossible), answer
    assert name in answer.reason
    assert answer.nearest is not None
    assert not isinstance(target_search.find(original.archive, contents, answer.nearest), Impossible)


def test_wal_archived_during_the_restore_is_ignored(original: Source) -> None:
    """The server was idle at the target, so no transaction marks it. The unwanted change follows during the restore."""
    with original.database.connect() as connection:
        connection.execute("CREATE TABLE precious AS SELECT 1 AS n")
        (name,) = connection.execute("SELECT pg_walfile_name(pg_switch_wal())").fetchone() or ("",)
        contents = archived(original, name)
        end = all_windows(survey(original.archive, contents))[-1].end
        assert isinstance(target_search.find(original.archive, contents, Target(time=end + TICK)), Impossible)
        answer = target_search.find(original.archive, contents, Target(time=end))
        assert not isinstance(answer, Impossible), answer
        connection.execute("DROP TABLE precious")
        (name,) = connection.execute("SELECT pg_walfile_name(pg_switch_wal())").fetchone() or ("",)
        archived(original, name)
    choice, target = answer
    with place(17) as copy:
        restore.restore(original.archive, choice.chain, copy.data, restore.Options(sync=False))
        recovery.write(copy.data, recovery.settings(choice, target, restore_command(original.root)))
        with copy.running(max_prepared_transactions="1") as connection:
            copy.recovered()
            assert connection.execute("SELECT n FROM precious").fetchone() == (1,)
