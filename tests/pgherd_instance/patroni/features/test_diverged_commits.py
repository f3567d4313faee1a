"""A member and a standby cluster set diverged commits aside before a rewind, and wait for the space."""

from __future__ import annotations

import os
import signal
from typing import Any

import pytest

from tests.pgherd_instance.members import give_up_diverged, waits_for_copy
from tests.pgherd_instance.pods import Pod, Pods, wait
from tests.pgherd_instance.small_disks import fill, small_disk

pytestmark = [pytest.mark.cluster, pytest.mark.long]

ROWS = "SELECT string_agg(name, ',' ORDER BY name) FROM rows"


def reports(pod: Pod) -> list[dict[str, Any]]:
    members = pod.patroni("cluster").get("members", [])
    return next((one.get("tags", {}).get("diverged", []) for one in members if one["name"] == pod.name), [])


def rows_in(pod: Pod, name: str) -> str:
    return pod.run(f"{pod.root}/scripts/read_diverged.sh", name, "psql", "-Atc", ROWS)


def lose(primary: Pod, replica: Pod, row: str, *, witness: Pod | None = None) -> None:
    """Commit a row that only the ``witness`` receives, and fail over."""
    stream = f"FROM pg_stat_replication WHERE application_name = '{replica.name}'"
    has_all = f"SELECT flush_lsn = pg_current_wal_flush_lsn() {stream}"
    wait("the replica has all WAL", lambda: primary.sql(has_all) == "t", primary, replica)
    sender = primary.sql(f"SELECT pid {stream}")
    os.kill(int(sender), signal.SIGSTOP)
    primary.sql(f"INSERT INTO rows VALUES ('{row}')")
    if witness:
        wait("the standby has the row", lambda: witness.sql(ROWS) == row, witness)
    primary.end()
    wait("the replica leads", replica.is_primary, replica)


def test_repeated_failovers_and_a_full_volume(pods: Pods) -> None:
    first, second = (pods.make(f"aside-{number}", 18, KUBERNETES_USE_CONFIGMAPS="true") for number in (0, 1))
    with small_disk(first.root / "home/postgres/pgdata", 600) as small:
        if not small:
            pytest.skip("needs root")
        first.start()
        wait("the first leads", first.is_primary, first)
        first.sql("CREATE TABLE rows (name text)")
        standby = pods.make("far-0", 18, STANDBY_HOST=first.address, STANDBY_PORT="5432")
        for pod in (second, standby):
            pod.start()
        wait("both stream", lambda: second.is_streaming() and standby.is_streaming(), second, standby)

        lose(first, second, "one", witness=standby)
        filler = fill(first, 64 << 20)
        first.start()
        standby.configure({"standby_cluster": {"host": second.address}})
        wait("the rewind waits", lambda: "MiB of space to keep commits" in waits_for_copy(first), first)
        assert reports(first)[0]["lacks"]
        assert "running pg_rewind from dbname" not in first.log()
        filler.unlink()
        for pod in (first, standby):
            wait("it is rewound", lambda pod=pod: pod.is_streaming() and pod.sql(ROWS) == "", pod)
            (report,) = wait(
                "it reports the copy", lambda pod=pod: [one for one in reports(pod) if not one["lacks"]], pod
            )
            assert report["commits"].startswith("1 commit after")
            assert rows_in(pod, report["name"]) == "one"
        standby.end()

        def fail_again(row: str) -> None:
            request = {"leader": second.name, "candidate": first.name}
            wait(
                "it hands over",
                lambda: second.steer("POST", "switchover", request, password=second.api_password) == 200,
            )
            wait("the roles are as before", lambda: first.is_primary() and second.is_streaming(), first, second)
            lose(first, second, row)

        fail_again("two")
        first.start()
        wait("it has two copies", lambda: first.is_streaming() and len(reports(first)) == 2, first)
        assert {rows_in(first, one["name"]) for one in reports(first)} == {"one", "two"}

        fail_again("three")
        fill(first, 64 << 20)
        first.start()
        (waiting,) = wait("the rewind waits", lambda: [one for one in reports(first) if one["lacks"]], first)
        give_up_diverged(first, waiting["name"])
        wait("it goes on without a third copy", lambda: first.is_streaming() and len(reports(first)) == 2, first)
        assert not reports(second), "a switchover leaves nothing behind"
        first.end()
