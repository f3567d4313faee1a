"""In-place restores: with a replica, undone again, and with a crash in each phase."""

from __future__ import annotations

import signal
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path

import pytest

from pgarchive import proof
from pgarchive.archive import backups, open_archive, read_contents
from pgarchive.choose import Target, all_windows, choose
from pgarchive.history import Switch, SwitchKind
from tests.pgherd_instance.jobs.restore.restores import MAJOR, archived, damage, name_data, restore_to, rows, spoiled
from tests.pgherd_instance.jobs.upgrade.upgrades import archives, dying, job_program, report, restarted
from tests.pgherd_instance.pods import Pods, wait

pytestmark = [pytest.mark.cluster, pytest.mark.usefixtures("with_sampler")]

RETURNS = {"after:link", "before:linked"}
"""The phases that roll back, because the new data is not complete yet."""
DEATHS = [
    f"{when}:{phase}" for phase in ("link", "linked", "exchange", "announce", "finish") for when in ("before", "after")
]


def rollbacks(place: Mapping[str, str]) -> list[Switch]:
    return [one for one in read_contents(open_archive(place)).history.switches if one.kind is SwitchKind.ROLLBACK]


def test_restore_and_rollback(pods: Pods) -> None:
    """The replica copies the restored data, a rollback returns the previous data, and all times stay restorable."""
    both, place = archived(pods, "past", 2)
    first, second = both
    moment = spoiled(first)
    before = report(pods, first)
    assert before == {}
    restore_to(first, moment, 2)
    wait("the past serves", lambda: first.is_primary() and rows(first) == "20000", first, second)
    assert first.sql("SELECT to_regclass('later') IS NULL") == "t"
    wait("all is done", lambda: report(pods, first)["phase"] == "done", first, second)
    wait("the replica follows", lambda: second.is_streaming() and rows(second) == "20000", first, second)
    assert "keeping the data" in second.log()
    assert not second.data.with_name("data_fallback").exists(), "the old data goes once the copy is complete"
    first.sql("INSERT INTO kept VALUES (0)")

    wait("a new backup", lambda: len(all_windows(read_contents(open_archive(place)))) == 2, first)
    kept = report(pods, first, "former-data")
    assert kept["version"] == str(MAJOR)
    archive, served = open_archive(place), []
    checker = pods.make("past-proof-0", MAJOR, **place, SCOPE="past")
    for expected in ("0", "20001"):  # back and forth again: no data is discarded
        served.append((datetime.now(UTC), first.sql("SELECT system_identifier FROM pg_control_system()")))
        archives(first)
        identifier = report(pods, first, "former-data")["identifier"]
        body = {"metadata": {"annotations": {"initialize": identifier}}}
        pods.api.call("PATCH", "configmaps/past-config", body)
        wait(f"the other data serve: {expected}", lambda x=expected: first.is_primary() and rows(first) == x, *both)
        wait("the replica follows", lambda x=expected: second.is_streaming() and rows(second) == x, *both)
        archives(first)
        checker.run(checker.sandbox.python, "-m", "pgherd_instance", "prove-backup")
        proved = {str(one.system_identifier) for one in backups(archive) if proof.read(archive, one.name)}
        assert identifier in proved, "a proof takes a backup of the data that serves"
    wait("both rollbacks are recorded", lambda: len(rollbacks(place)) == 2, first)
    for time, identifier in served:
        choice = choose(read_contents(open_archive(place)), Target(time=time))
        assert str(choice.chain[-1].system_identifier) == identifier, "the data of that time is restored"

    left = first.data.with_name("data_new")
    first.run("cp", "-r", str(first.data / "global"), str(left))
    first.end()
    first.start()
    wait("it runs again", lambda: first.is_primary() or first.is_streaming(), *both)
    assert not left.exists(), "what a preparation leaves that died takes no room"


def test_restore_while_no_server_starts(pods: Pods) -> None:
    """Neither member starts. The restored data serves. Both keep their data and return to it once it is repaired."""
    both, place = archived(pods, "broken", 2)
    first, second = both
    moment = spoiled(first)
    previous = first.sql("SELECT system_identifier FROM pg_control_system()")
    first.configure({"synchronous_mode": True})
    wait("a replica is synchronous", lambda: synchronous(pods, "broken") == second.name, *both)
    for pod in both:
        pod.end()
        damage(pod.data)
    # The member with the last rows need not be one of them.
    gone = {"metadata": {"annotations": {"leader": "broken-8", "sync_standby": "broken-9"}}}
    pods.api.call("PATCH", "configmaps/broken-sync", gone)
    for pod in both:
        pod.start()
    for pod in both:
        wait(f"{pod.name} does not start", lambda pod=pod: pod.patroni().get("state") == "start failed", pod)

    for pod in both:
        restore_to(pod, moment, 2, "--no-server", "--check")
    ends = [report(pods, pod)["result"]["wal"] for pod in both]
    assert ends[0] >= ends[1] > f"{1:08X}{0:016X}"
    restore_to(first, moment, 2, "--no-server")
    assert report(pods, first)["phase"] == "ready", report(pods, first)
    prepared = report(pods, first, "former-data")["identifier"]
    assert prepared != previous
    name_data(pods, "broken", prepared)
    wait("the past serves", lambda: first.is_primary() and rows(first) == "20000", *both)
    assert first.sql("SELECT to_regclass('later') IS NULL") == "t"
    wait("the replica follows", lambda: second.is_streaming() and rows(second) == "20000", *both)
    wait("a new backup", lambda: len(all_windows(read_contents(open_archive(place)))) == 2, first)

    spare = second.data.with_name(f"data_spare_{previous}")
    assert report(pods, second, "former-data") == {"version": str(MAJOR), "identifier": previous, "spare": "true"}
    repair(first.data.with_name(f"data_{previous}"))
    name_data(pods, "broken", previous)
    wait("the previous data serve", lambda: first.is_primary() and rows(first) == "0", *both)
    wait("the replica follows", lambda: second.is_streaming() and rows(second) == "0", *both)
    assert (spare / "global/pg_control").exists()
    for pod in both:
        pod.run(f"PGVERSION={MAJOR}", *job_program(pod), "2", "--confirm")
        assert report(pods, pod, "former-data") == {}
    assert not spare.exists()


@pytest.mark.long
@pytest.mark.parametrize("death", ["before:exchange", "after:exchange", "before:done", "after:done"])
def test_death_without_a_server(pods: Pods, death: str) -> None:
    """The pod dies while it swaps in the restored data. Its next start finishes, and keeps the previous data."""
    scope = f"dead-{death.replace(':', '-')}"
    (pod,), _ = archived(pods, scope, 1)
    moment = spoiled(pod)
    previous = pod.sql("SELECT system_identifier FROM pg_control_system()")
    pod.end()
    damage(pod.data)
    variables = pod.variables
    pod.variables = {**variables, **dying(pod.sandbox, death)}
    pod.start()
    wait("it does not start", lambda: pod.patroni().get("state") == "start failed", pod)
    restore_to(pod, moment, 1, "--no-server")
    restore_to(pod, moment, 1, "--no-server")  # as the operator asks again
    name_data(pods, scope, report(pods, pod, "former-data")["identifier"])
    wait("it dies", lambda: pod.process is not None and pod.process.poll() is not None, pod, lives=False)
    pod.end()
    pod.variables = variables
    pod.start()
    wait("the past serves", lambda: pod.is_primary() and rows(pod) == "20000", pod)
    assert report(pods, pod, "former-data")["identifier"] == previous


def synchronous(pods: Pods, scope: str) -> str:
    """Return the synchronous replica according to the DCS."""
    annotations = pods.api.call("GET", f"configmaps/{scope}-sync")["metadata"].get("annotations") or {}
    return str(annotations.get("sync_standby"))


def repair(data: Path) -> None:
    (data / "postgresql.auto.conf").write_text("")


@pytest.mark.long
@pytest.mark.parametrize("death", DEATHS)
def test_death(pods: Pods, death: str) -> None:
    """The pod dies at the start of a phase and restarts. Either the old or the new data serves, complete."""
    (pod,), _ = archived(pods, f"past-{death.replace(':', '-')}", 1)
    moment = spoiled(pod)
    previous = restarted(pod, death)
    restore_to(pod, moment)
    wait("it dies", lambda: pod.process is not None and pod.process.poll() is not None, pod, lives=False)
    pod.end()
    pod.variables = previous
    pod.start()
    wait("it serves", pod.is_primary, pod)
    assert rows(pod) == ("0" if death in RETURNS else "20000")
    pod.signal(signal.SIGTERM)
