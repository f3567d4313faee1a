"""What counts as progress of a subscriber and of a checkpoint."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import psycopg
import pytest

from pgherd_instance.config.environment import Role
from pgherd_instance.jobs.logical_upgrade import follower, publisher, schemas, subscriber
from pgherd_instance.postgres import postmaster
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system.errors import InstanceError
from tests.pgarchive.databases import source

pytestmark = [pytest.mark.system, pytest.mark.long]

MAJOR = 13
"""It retries a failing change forever."""
Pair = tuple[psycopg.Connection[Any], follower.Subscriber]


@pytest.fixture
def pair(monkeypatch: pytest.MonkeyPatch) -> Iterator[Pair]:
    """A session of the primary, and a subscriber that sleeps for each row and refuses negative times."""
    monkeypatch.setattr(follower, "STALLED_AFTER", 5.0)
    with source(MAJOR) as first, source(MAJOR) as second, first.database.running(wal_level="logical") as client:
        primary, other = first.database, second.database
        monkeypatch.setenv("PGHOST", str(primary.folder))
        monkeypatch.setenv("PGUSER", "postgres")
        other.start(port=subscriber.PORT, wal_retrieve_retry_interval="200ms")
        try:
            conninfo = f"{other.conninfo} port={subscriber.PORT}"
            client.execute("CREATE TABLE slow (id serial PRIMARY KEY, seconds float, filler text)")
            with psycopg.connect(conninfo) as server:
                server.execute("CREATE TABLE slow (id int, seconds float CHECK (seconds > 0), filler text)")
                server.execute("ALTER TABLE slow ADD CHECK (pg_sleep(abs(seconds)) IS NOT NULL)")
            subscriber.subscribe(conninfo, primary.conninfo, publisher.publish(primary.conninfo, holds=True), MAJOR)
            layout = InstanceLayout(primary.data, primary.folder, Role("postgres", ""))
            schemas.Record(layout, str(MAJOR)).take(primary.conninfo)
            yield client, follower.Subscriber(layout, primary.conninfo, other.data, lambda: None, other.stop)
        finally:
            other.stop()


def test_one_transaction_may_take_longer_than_the_limit(pair: Pair) -> None:
    client, other = pair
    rows = "INSERT INTO slow (seconds, filler) SELECT %s, repeat('x', 10000) FROM generate_series(1, 200)"
    client.execute(rows, (2 * follower.STALLED_AFTER / 200,))
    end = publisher.position(other.source).lsn
    other.catch_up(print)
    assert not publisher.pending(other.source, end)


def test_retries_of_a_failing_change_are_no_progress(pair: Pair) -> None:
    client, other = pair
    client.execute("INSERT INTO slow (seconds) VALUES (0.5), (-0.5)")
    with pytest.raises(InstanceError, match="has applied no change"):
        other.catch_up(print)


def test_the_writes_of_a_checkpoint_are_progress(pair: Pair) -> None:
    client, other = pair
    before = postmaster.checkpoint_progress(other.layout.data)
    assert postmaster.checkpoint_progress(other.layout.data) == before
    client.execute("CHECKPOINT")
    assert postmaster.checkpoint_progress(other.layout.data) not in (None, before)
