"""Members that cannot follow the leader are reinitialized, but only if there is enough disk space."""

from __future__ import annotations

import shutil
import signal

import pytest

from tests.pgherd_instance.members import give_up_diverged, two_members, waits_for_copy, without_wal
from tests.pgherd_instance.pods import Pod, Pods, wait
from tests.pgherd_instance.small_disks import small_disk

pytestmark = pytest.mark.cluster


def timeline(pod: Pod) -> str:
    return pod.sql("SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)")


@pytest.mark.parametrize("parents", [pytest.param("different", marks=pytest.mark.long), "equal"])
def test_two_independent_promotions(pods: Pods, parents: str) -> None:
    first, second = two_members(pods, f"twice{parents}", 18, KUBERNETES_USE_CONFIGMAPS="true")
    first.sql("CREATE TABLE rows (name text)")
    wait("the table is everywhere", lambda: second.sql("SELECT count(*) FROM rows") == "0", second)

    if parents == "different":
        with without_wal(second):
            first.sql("INSERT INTO rows VALUES ('first')")
            first.end()
    else:
        first.signal(signal.SIGTERM)
        assert first.ended() == 0
    wait("the second leads", second.is_primary, second)
    second.sql("INSERT INTO rows VALUES ('second')")
    branch = timeline(second)
    second.end()

    first.start()
    wait("the first leads again", first.is_primary, first)
    assert timeline(first) == branch
    first.sql("INSERT INTO rows VALUES ('later')")
    second.start()
    wait("the second streams", second.is_streaming, first, second)
    rows = "SELECT string_agg(name, ',' ORDER BY name) FROM rows"
    assert first.sql(rows) == ("first,later" if parents == "different" else "later")
    wait("both have the same rows", lambda: second.sql(rows) == first.sql(rows), first, second)
    reason = "different parent" if parents == "different" else "the last local checkpoint is ahead"
    assert reason in second.log()
    (report,) = (second.data.parent / "diverged").glob("*.json")
    assert second.run(f"{second.root}/scripts/read_diverged.sh", report.stem, "psql", "-Atc", rows) == "second"


@pytest.mark.long
def test_a_directory_that_pg_rewind_cannot_repair(pods: Pods) -> None:
    """The required WAL is gone, as after a long outage. The data is kept until a copy of the leader fits."""
    first, second = (pods.make(f"torn-{number}", 18, KUBERNETES_USE_CONFIGMAPS="true") for number in (0, 1))
    volume = first.root / "home/postgres/pgdata"
    with small_disk(volume, 400) as small:
        first.start()
        wait("the first leads", first.is_primary, first)
        second.start()
        wait("the second streams", second.is_streaming, first, second)
        with without_wal(second):
            first.sql("CREATE TABLE lost (id int)")
            needed = first.data / "pg_wal" / first.sql("SELECT pg_walfile_name(pg_current_wal_lsn())")
            first.sql("SELECT pg_switch_wal()", "CHECKPOINT")
            first.end()
        needed.unlink()

        wait("the second leads", second.is_primary, second)
        second.sql("CREATE TABLE rows AS SELECT g, repeat('x', 500) AS t FROM generate_series(1, 200000) AS g")
        if small:
            with (volume / "filler").open("wb") as filler:
                filler.write(bytes(shutil.disk_usage(volume).free - (48 << 20)))
        first.start()
        if small:
            wait("the unread WAL may have commits", lambda: "space to keep commits" in waits_for_copy(first), first)
            (report,) = (first.data.parent / "diverged").glob("*.json")
            assert "can no longer be read" in report.read_text()
            give_up_diverged(first, report.stem)
            wait("the first waits for room", lambda: "a new copy needs" in waits_for_copy(first), first, second)
            assert (first.data / "global/pg_control").exists(), "pg_rewind failed before it changed the data"
            (volume / "filler").unlink()
        wait("the first streams", first.is_streaming, first, second)
        wait("it has the leader's rows", lambda: first.sql("SELECT count(*) FROM rows") == "200000", first)
        assert "Failed to rewind from healthy primary" in first.log()
        first.end()
