"""A promoted server accepts writes even if PostgreSQL cannot summarize its WAL."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterable

import pytest

from tests.pgherd_instance.jobs.backup.archives import archiving
from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.patroni_here import wal_summaries
from tests.pgherd_instance.pods import Pods, wait
from tests.support.servers.postgresql_server import using_current

SUMMARIZER = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walsummarizer'"


class Promoted:
    """Patroni's object for a server that waits for summaries. ``positions``: how far the summarizer has read."""

    major_version = 180000

    def __init__(self, positions: Iterable[int]) -> None:
        self._rows = ([(position, None)] for position in positions)

    def query(self, _: str, *, retry: bool) -> list[tuple[int, None]]:
        assert not retry
        return next(self._rows, [])


def test_a_summarizer_that_makes_progress_is_awaited(monkeypatch: pytest.MonkeyPatch) -> None:
    restarts: list[object] = []
    monkeypatch.setattr(wal_summaries.Summaries, "finish_promotion", lambda _, server: restarts.append(server))
    monkeypatch.setattr(wal_summaries, "NORMAL", 0.1)
    monkeypatch.setattr(wal_summaries, "POLL", 0.03)
    assert not wal_summaries.Summaries().end_wait(Promoted([]))
    assert wal_summaries.Summaries().end_wait(Promoted(range(20)))
    assert not restarts
    assert wal_summaries.Summaries().end_wait(Promoted([1, 2, 3] * 1000))
    monkeypatch.setattr(wal_summaries, "LONGEST", 0.2)
    assert wal_summaries.Summaries().end_wait(Promoted(range(1000)))
    assert len(restarts) == 2


@pytest.mark.long
@pytest.mark.cluster
def test_a_promotion_does_not_wait_for_a_summarizer_that_hangs(pods: Pods) -> None:
    archive = pods.folder / "archive"
    archive.mkdir()
    pods.sandbox.own(archive)
    with using_current(17):
        first, second = two_members(pods, "summaries", 17, **archiving(archive))
    first.sql("CREATE TABLE rows AS SELECT 1 AS id")
    # This switches the WAL file. A promotion waits for summaries only if the last file is not full.
    wait("the first base backup is made", lambda: list(archive.rglob("*_sentinel.json")), first, second)
    wait("the summarizer runs", lambda: second.sql(SUMMARIZER), second)
    os.kill(int(second.sql(SUMMARIZER)), signal.SIGSTOP)
    first.sql("INSERT INTO rows VALUES (2)")
    wait("the second has the row", lambda: second.sql("SELECT count(*) FROM rows") == "2", second)
    first.end()
    wait("the second leads", second.is_primary, second)
    second.sql("INSERT INTO rows VALUES (3)")
    assert second.sql("SELECT count(*) FROM rows") == "3"
    # A base backup may have removed that WAL already, and summaries are on again.
    assert "it restarts without summaries" in second.log()
    first.start()
    wait("the first follows", first.is_streaming, first, second)

    def summarizes_again() -> bool:
        second.sql("INSERT INTO rows VALUES (4)", "SELECT pg_switch_wal()", "CHECKPOINT")
        return second.sql("SHOW summarize_wal") == "on"

    wait("the WAL that was not summarized is removed", summarizes_again, second)
    new = "SELECT count(*) FROM pg_available_wal_summaries() WHERE tli = 2"
    wait("the new timeline is summarized", lambda: second.sql("CHECKPOINT", new) != "0", second)
