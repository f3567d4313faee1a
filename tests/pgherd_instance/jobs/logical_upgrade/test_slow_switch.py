"""The other version keeps replicating until clients pause, however long the steps before that take."""

from __future__ import annotations

import pytest

from pgherd_instance.jobs.logical_upgrade import handover
from tests.pgherd_instance.jobs.logical_upgrade.slow_switches import begin, prepared, reaches, slow_checkpoint
from tests.pgherd_instance.jobs.upgrade.upgrades import SOURCE, TARGET, report, serves, upgrade
from tests.pgherd_instance.pods import Pod, Pods, wait

pytestmark = pytest.mark.cluster

SLOW_TO_APPLY = """
CREATE TABLE written (
  id serial PRIMARY KEY, seconds float DEFAULT 0, filler text,
  CHECK (current_setting('port') = '5432' OR pg_sleep(seconds) IS NOT NULL))
"""


def switch(pods: Pods, pod: Pod, major: int) -> None:
    pod.run("touch", str(pod.data.with_name("upgrade") / "held"))
    reaches(pods, pod, "done")
    wait("the other version serves", lambda: serves(pod, major), pod)


def replicates_a_row(pod: Pod) -> None:
    position = pod.sql("INSERT INTO written DEFAULT VALUES", "SELECT pg_current_wal_flush_lsn()")
    confirmed = f"SELECT bool_and(confirmed_flush_lsn >= '{position}') FROM pg_replication_slots"
    wait("the other version has the row", lambda: pod.sql(confirmed) == "t", pod)


def test_an_upgrade_and_its_rollback_replicate_until_clients_pause(pods: Pods) -> None:
    pod = prepared(pods, "steady", SLOW_TO_APPLY)
    for major, rows in ((TARGET, "2"), (SOURCE, "4")):
        with slow_checkpoint(pod):
            if major == TARGET:
                upgrade(pod, 1, "--go")
            else:
                begin(pod, "--back")
            reaches(pods, pod, "run")
            replicates_a_row(pod)
        reaches(pods, pod, "stop")
        replicates_a_row(pod)
        switch(pods, pod, major)
        assert pod.sql("SELECT count(*) FROM written") == rows


@pytest.mark.long
def test_a_backlog_that_is_too_large_for_the_pause_is_applied_before_it(pods: Pods) -> None:
    pod, rows = prepared(pods, "backlog", SLOW_TO_APPLY), 400
    with slow_checkpoint(pod):
        upgrade(pod, 1, "--go")
        reaches(pods, pod, "run")
        first = report(pods, pod)["at"]
        # With small rows, the sender's keepalive would wait behind all of them in the socket.
        row = f"{1.2 * handover.TIMEOUT / rows}, repeat('x', 100000)"
        pod.sql(f"INSERT INTO written (seconds, filler) SELECT {row} FROM generate_series(1, {rows})")
    later = wait("it reports again", lambda: (now := report(pods, pod))["at"] != first and now, pod)
    reaches(pods, pod, "stop")
    switch(pods, pod, TARGET)
    assert pod.sql("SELECT count(*) FROM written") == str(rows)
    assert later["phase"] == "run"
