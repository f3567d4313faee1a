"""The new version replicates from the running one, and takes over with every row."""

from __future__ import annotations

import json
import os
import secrets
import shutil
import signal
import subprocess
import threading
import time
from pathlib import Path
from typing import Self

import psycopg
import pytest

from localkube.node import limited_volumes
from pgherd_instance.config.environment import Role
from pgherd_instance.generations import standby_copy
from pgherd_instance.jobs.logical_upgrade import preparation
from pgherd_instance.postgres import postmaster
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import processes
from pgherd_instance.system.lock import COPY
from pgherd_instance.system.volume import VolumeLayout
from tests.pgherd_instance.jobs.upgrade.upgrades import (
    DEATHS,
    LOGICAL,
    SOURCE,
    TARGET,
    archives,
    cluster,
    dying,
    follows,
    is_sound,
    job_program,
    report,
    serves,
    survives,
    upgrade,
)
from tests.pgherd_instance.pods import DCS, INITDB, PATIENCE, Pod, Pods, wait
from tests.pgherd_instance.small_disks import fill
from tests.support.servers.postgresql_server import binaries

pytestmark = [pytest.mark.cluster, pytest.mark.usefixtures("with_sampler")]

STARTED = "SELECT pg_postmaster_start_time()"
AFTER_THE_UPGRADE = (
    "CREATE SEQUENCE later",
    "ALTER SEQUENCE counter RENAME TO renamed",
    "SELECT nextval('renamed')",
    "REFRESH MATERIALIZED VIEW total",
)


class Writer:
    """A client that commits one row at a time and records the acknowledged ones."""

    def __init__(self, pod: Pod) -> None:
        self._conninfo = f"host={pod.address} user=postgres dbname=postgres connect_timeout=2"
        self._password = pod.variables["PGPASSWORD_SUPERUSER"]
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self.committed: list[int] = []

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._stopped.is_set():
            try:
                with psycopg.connect(self._conninfo, password=self._password, autocommit=True) as server:
                    while not self._stopped.wait(0.005):
                        row = server.execute("INSERT INTO written DEFAULT VALUES RETURNING id").fetchone()
                        assert row is not None
                        self.committed.append(int(row[0]))
            except psycopg.Error:
                time.sleep(0.05)


def is_ready(pods: Pods, pod: Pod, operation: str = "follow") -> bool:
    """True if the preparation is ready. Raises AssertionError with the reason if it has failed."""
    state = report(pods, pod)
    if state.get("id") != operation:
        return False
    assert state["phase"] != "failed", state["message"]
    return bool(state["phase"] == "ready")


def disconnect_subscriptions(pod: Pod) -> None:
    """End their connections, as a restart of the primary does."""
    slots = "pg_replication_slots WHERE slot_type = 'logical'"
    wait("all are connected", lambda: pod.sql(f"SELECT bool_and(active) FROM {slots}") == "t", pod)
    pod.sql(f"SELECT pg_terminate_backend(active_pid, {PATIENCE * 1000}) FROM {slots}")


def interrupt_the_previous_version(pod: Pod) -> None:
    """Disable its subscriptions and end the program that runs it. A restart of the primary can do both."""
    logged = len(pod.log())
    disconnect_subscriptions(pod)
    wait("PostgreSQL gives up", lambda: "has been disabled because of an error" in pod.log()[logged:], pod)
    for follower in pod.running("follow-upgrade"):
        os.kill(follower, signal.SIGKILL)
    (directory,) = VolumeLayout(pod.data).all_previous()
    postmaster.stop(directory, gently=True)


def rows_of(pod: Pod) -> set[int]:
    return {int(number) for number in pod.sql("SELECT id FROM written").split()}


def follow_and_take_over(pods: Pods, made: list[Pod]) -> None:
    prepare_both(pods, made)
    made[0].sql("COMMENT ON ROLE admin IS 'changed after the copy'", "REFRESH MATERIALIZED VIEW total")
    disconnect_subscriptions(made[0])
    take_over(pods, made)


def prepare_both(pods: Pods, made: list[Pod]) -> None:
    """Prepare the new version on both members. The first is the leader."""
    first, second = made
    number = secrets.token_hex(4)
    for pod, option in ((first, "--logical"), (second, "--copy")):
        variables = (f"PGVERSION={TARGET}", f"PGHERD_OPERATION={number}")
        pod.begin(*variables, *job_program(pod), "2", option, "--wait")
        wait(f"{pod.name} has it", lambda pod=pod: is_ready(pods, pod, number), *made)


def take_over(pods: Pods, made: list[Pod]) -> None:
    first = made[0]
    assert upgrade(first, 2, "--go") == ""
    # The operator creates this file once the poolers have paused. Without it, the server stops only after a timeout.
    wait("it waits for the poolers", lambda: report(pods, first)["phase"] not in ("check", "ready", "run"), *made)
    first.run("touch", str(first.data.with_name("upgrade") / "held"))


def test_data_stays_while_the_dcs_has_no_identifier(tmp_path: Path) -> None:
    """An incomplete copy has no identifier either, and must not replace the data."""
    layout = InstanceLayout(tmp_path / "data", tmp_path, Role("postgres", ""))
    for folder in (layout.data, layout.standby, layout.directory):
        folder.mkdir()
    (layout.directory / COPY).write_text(layout.standby.name)
    assert standby_copy.find(layout, "", "7") is None
    assert layout.standby.exists()


def lose_the_primary_at_the_switch(pods: Pods, scope: str) -> tuple[list[Pod], set[int]]:
    """Kill it right after it has committed the switch, so that its lock expires. Return the committed rows too."""
    death = dying(pods.sandbox, "after:finish")
    first, second = made = cluster(pods, scope, 2, SPILO_CONFIGURATION=json.dumps(LOGICAL), **death)
    first.sql("DROP TABLE scratch", "CREATE TABLE written (id serial PRIMARY KEY)")
    prepare_both(pods, made)
    with Writer(first) as writer:
        wait("rows are written", lambda: writer.committed, first)
        take_over(pods, made)
        first.ended()
        first.end()
    committed = set(writer.committed)
    wait("the replica has decided", lambda: second.is_primary() or "waiting for its leader" in second.log(), second)
    assert not second.is_promoted(), f"{len(committed - rows_of(second))} committed rows are lost"
    return made, committed


@pytest.mark.parametrize("copy", ["sound", pytest.param("damaged", marks=pytest.mark.long)])
def test_a_replica_does_not_lead_without_the_last_rows(pods: Pods, copy: str) -> None:
    made, committed = lose_the_primary_at_the_switch(pods, f"late-{copy}")
    first, second = made
    if copy == "damaged":
        shutil.rmtree(VolumeLayout(second.data).standby / "pg_wal")
    first.start()
    wait("the new version serves", lambda: serves(first, TARGET), *made)
    wait("the replica follows", lambda: follows(second, TARGET), *made)
    assert ("switching to the local copy" in second.log()) is (copy == "sound")
    assert rows_of(second) >= committed
    assert not VolumeLayout(second.data).standby.exists()


@pytest.mark.long
def test_a_replica_rolls_back_with_every_row_if_the_primary_stays_lost(pods: Pods) -> None:
    (_, second), committed = lose_the_primary_at_the_switch(pods, "lost")
    own = wait("the replica offers its data", lambda: report(pods, second, "former-data"), second)["identifier"]
    pods.api.call("PATCH", "configmaps/lost-config", {"metadata": {"annotations": {"initialize": own}}})
    wait("the previous version serves", lambda: serves(second, SOURCE), second)
    assert rows_of(second) >= committed
    second.sql("INSERT INTO written DEFAULT VALUES")
    assert not VolumeLayout(second.data).standby.exists()


@pytest.mark.parametrize("again", [False, pytest.param(True, marks=pytest.mark.long)], ids=["once", "twice"])
def test_a_new_version_follows_and_takes_over(pods: Pods, again: bool) -> None:
    scope = "beside-twice" if again else "beside"
    made = cluster(pods, scope, 2, **pods.archive(scope), SPILO_CONFIGURATION=json.dumps(LOGICAL))
    first, second = made
    first.sql(
        "CREATE TABLE written (id serial PRIMARY KEY)",
        "CREATE TABLE bare AS SELECT 1 AS one",
        "CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM written",
        "CREATE SEQUENCE counter START 7",
        "CREATE DATABASE other",
    )
    complaint = upgrade(first, 2, "--logical")
    assert 'ALTER TABLE "public"."bare" REPLICA IDENTITY FULL' in complaint
    assert "the unlogged table public.scratch of database postgres would be empty" in complaint
    first.sql("ALTER TABLE bare REPLICA IDENTITY FULL", "DROP TABLE scratch")
    with Writer(first) as writer:
        wait("rows are written", lambda: writer.committed, first)
        follow_and_take_over(pods, made)
        wait("the new version serves", lambda: serves(first, TARGET), *made)
        previous = len(writer.committed)
        wait("writes go on", lambda: len(writer.committed) > previous, first)
    rows = rows_of(first)
    assert rows >= set(writer.committed)
    assert first.sql("SELECT nextval('counter'), count > 0 FROM total") == "7|t"
    assert "changed after the copy" in first.sql("SELECT shobj_description('admin'::regrole, 'pg_authid')")
    is_sound(first, TARGET)
    assert first.sql("SELECT count(*) FROM pg_stats WHERE tablename = 'written'") == "1"
    wait("the replica follows", lambda: follows(second, TARGET), *made)
    assert "switching to the local copy" in second.log()
    wait("all is done", lambda: report(pods, first)["phase"] == "done", *made)

    wait("the previous version follows", lambda: report(pods, first, "former-data").get("state") == "follows", *made)
    assert report(pods, first, "former-data")["superseded"] == "true"
    first.sql(*AFTER_THE_UPGRADE)
    with Writer(first) as writer:
        wait("rows are written", lambda: writer.committed, first)
        interrupt_the_previous_version(first)
        assert upgrade(first, 2, "--back") == ""
        wait("the previous version serves", lambda: serves(first, SOURCE), *made)
        previous = len(writer.committed)
        wait("writes go on", lambda: len(writer.committed) > previous, first)
    assert rows | set(writer.committed) <= rows_of(first)
    assert first.sql(f"SELECT nextval('counter'), count >= {len(rows)} FROM total") == "9|t"
    is_sound(first, SOURCE)
    wait("the replica follows", lambda: follows(second, SOURCE), *made)
    wait("nothing of it is left", lambda: first.sql("SELECT count(*) FROM pg_publication") == "0", first)
    (kept,) = VolumeLayout(first.data).all_previous()
    assert (kept / "PG_VERSION").read_text().strip() == str(TARGET)
    for pod in made:
        upgrade(pod, 2, "--confirm")
    assert not kept.exists()
    if again:
        upgrade_again(pods, made)
    else:
        archives(first)


def upgrade_again(pods: Pods, made: list[Pod]) -> None:
    first, second = made
    follow_and_take_over(pods, made)
    wait("the new version serves again", lambda: serves(first, TARGET), *made)
    first.sql("INSERT INTO written DEFAULT VALUES")
    wait("the replica follows", lambda: follows(second, TARGET), *made)
    archives(first)
    check_a_change_that_cannot_be_applied(pods, first)


def check_a_change_that_cannot_be_applied(pods: Pods, pod: Pod) -> None:
    """It ends the replication to the previous version, and a rollback that waits for it fails at once."""
    slots = "SELECT bool_and(active) FROM pg_replication_slots WHERE slot_type = 'logical'"
    wait("the previous version follows", lambda: pod.sql(slots) == "t", pod)
    (follower,) = pod.running("follow-upgrade")
    # Stopped workers stay connected and lag little, as those do that retry a change.
    workers = pod.running("worker for subscription")
    assert workers
    for process in (follower, *workers):
        os.kill(process, signal.SIGSTOP)
    # No event trigger fires, and this rollback may undo any change of the schema. So only the failing row stops it.
    pod.sql("SET event_triggers = off", "ALTER TABLE written ADD more int DEFAULT 1")
    pod.sql("INSERT INTO written DEFAULT VALUES")
    back = pod.begin(f"PGVERSION={TARGET}", *job_program(pod), "2", "--back")
    wait("the rollback waits", lambda: "applying the last changes" in report(pods, pod)["message"], pod)
    # The rollback does not report its checks. If none falls into this time, the test passes without meeting the case.
    time.sleep(4 * preparation.PAUSE)
    for worker in workers:
        os.kill(worker, signal.SIGCONT)
    wait("PostgreSQL gives up", lambda: pod.sql(slots) == "f", pod)
    os.kill(follower, signal.SIGCONT)
    assert back.wait(PATIENCE) == 1
    assert "has just ended" in report(pods, pod)["message"]
    wait("it says why", lambda: "cannot be applied" in report(pods, pod, "former-data")["state"], pod)
    assert serves(pod, TARGET)


@pytest.mark.parametrize("when", ["before", pytest.param("during", marks=pytest.mark.long)])
def test_a_rollback_loses_no_row_after_the_publication_was_dropped(pods: Pods, when: str) -> None:
    """Another member drops it while it leads. PostgreSQL 18 then skips all changes, and the slots still advance."""
    (pod,) = cluster(pods, f"dropped-{when}", 1, SPILO_CONFIGURATION=json.dumps(LOGICAL))
    pod.sql("DROP TABLE scratch")
    assert upgrade(pod, 1, "--logical") == ""
    wait("the previous version follows", lambda: report(pods, pod, "former-data").get("state") == "follows", pod)
    wait("all is done", lambda: report(pods, pod)["phase"] == "done", pod)
    (follower,) = pod.running("follow-upgrade")
    os.kill(follower, signal.SIGSTOP)
    started = pod.sql(STARTED)
    skip_a_row = ("DROP PUBLICATION pgherd_upgrade", "INSERT INTO before VALUES (0, 'skipped')")
    if when == "before":
        pod.sql(*skip_a_row)
        upgrade(pod, 1, "--back")
    else:
        back = pod.begin(*job_program(pod), "1", "--back", "--wait")
        wait("it waits for the poolers", lambda: report(pods, pod)["phase"] == "stop", pod)
        pod.sql(*skip_a_row)
        pod.run("touch", str(pod.data.with_name("upgrade") / "held"))
        back.wait(PATIENCE)
    os.kill(follower, signal.SIGKILL)
    wait("a version serves", lambda: report(pods, pod)["phase"] in ("done", "failed") and pod.is_primary(), pod)
    assert pod.sql("SELECT count(*) FROM before WHERE id = 0") == "1"
    assert "publication was dropped" in report(pods, pod)["message"]
    was_stopped = pod.sql(STARTED) != started
    assert was_stopped == (when == "during")
    wait("it says why", lambda: "publication was dropped" in report(pods, pod, "former-data")["state"], pod)


@pytest.mark.long
def test_a_name_with_a_hyphen(pods: Pods) -> None:
    (pod,) = cluster(pods, "hyphen", 1, SPILO_CONFIGURATION=json.dumps(LOGICAL))
    pod.sql("DROP TABLE scratch", 'CREATE DATABASE "my-shop"', r"\c my-shop", "CREATE TABLE kept (n int PRIMARY KEY)")
    assert upgrade(pod, 1, "--logical") == ""
    wait("the previous version follows", lambda: report(pods, pod, "former-data").get("state") == "follows", pod)
    wait("all is done", lambda: report(pods, pod)["phase"] == "done", pod)
    pod.sql(r"\c my-shop", "INSERT INTO kept VALUES (7)")
    assert upgrade(pod, 1, "--back") == ""
    wait("the previous version serves", lambda: serves(pod, SOURCE), pod)
    assert pod.sql(r"\c my-shop", "TABLE kept") == "7"


def test_a_preparation_that_dies_leaves_nothing(pods: Pods) -> None:
    """DDL is rejected during the preparation. Afterwards it works again, and no slot retains WAL."""
    (pod,) = cluster(pods, "dies", 1, SPILO_CONFIGURATION=json.dumps(LOGICAL))
    pod.sql("DROP TABLE scratch")
    conninfo = f"host={pod.address} user=postgres dbname=postgres"
    with psycopg.connect(conninfo, password=pod.variables["PGPASSWORD_SUPERUSER"]) as session:
        # A slot begins when the transactions that are open have ended.
        session.execute("INSERT INTO before VALUES (0, 'open')")
        preparation = pod.begin(f"PGVERSION={TARGET}", *job_program(pod), "1", "--logical")
        triggers = "SELECT count(*) FROM pg_event_trigger"
        wait("it waits", lambda: preparation.poll() is not None or pod.sql(triggers) == "2", pod)
        assert preparation.poll() is None, report(pods, pod)
        with pytest.raises(subprocess.CalledProcessError) as refusal:
            pod.sql("CREATE TABLE more (id int)")
        assert "DDL is not allowed while PostgreSQL is being upgraded: public.more" in refusal.value.stderr
        with pytest.raises(subprocess.CalledProcessError) as refusal:
            pod.sql("SET session_replication_role = replica; ALTER TABLE counted ENABLE ROW LEVEL SECURITY")
        assert "DDL is not allowed while PostgreSQL is being upgraded: public.counted" in refusal.value.stderr
        pod.sql("CREATE TEMP TABLE mine AS SELECT 1; DROP TABLE mine")
        for pid in processes.children(preparation.pid):
            os.kill(pid, signal.SIGKILL)
        preparation.kill()
        preparation.wait()
    for catalogue in ("pg_replication_slots", "pg_publication", "pg_event_trigger"):
        count = f"SELECT count(*) FROM {catalogue}"
        wait(f"{catalogue} is empty", lambda count=count: pod.sql(count) == "0", pod)
    pod.sql("CREATE TABLE more (id int)")
    wait("the copy of the data is gone", lambda: not list(pod.data.parent.glob("data_new*")), pod)


@pytest.mark.long
@pytest.mark.parametrize(
    ("made", "complaint"),
    [
        ("CREATE DATABASE later", "database later was created during the upgrade"),
        (
            "ALTER EVENT TRIGGER pgherd_upgrade DISABLE; ALTER TABLE before ENABLE ROW LEVEL SECURITY",
            "database postgres: table public.before was changed",
        ),
        ("SELECT lo_from_bytea(0, 'content')", "large objects were created in database postgres"),
        (
            "BEGIN; INSERT INTO before VALUES (0, 'promised'); PREPARE TRANSACTION 'one'",
            "transaction one is prepared, and only the previous version can commit it",
        ),
    ],
)
def test_changes_that_are_not_replicated_are_not_lost(pods: Pods, made: str, complaint: str) -> None:
    parameters = {"wal_level": "logical", "max_prepared_transactions": 1}
    dcs = {**DCS, "postgresql": {"parameters": parameters}}
    configuration = {"postgresql": {}, "bootstrap": {"initdb": INITDB, "dcs": dcs}}
    (pod,) = cluster(pods, f"more{len(made)}", 1, SPILO_CONFIGURATION=json.dumps(configuration))
    pod.sql("DROP TABLE scratch")
    variables = (f"PGVERSION={TARGET}", "PGHERD_OPERATION=follow")
    pod.begin(*variables, *job_program(pod), "1", "--logical", "--wait")
    wait("it follows", lambda: is_ready(pods, pod), pod)
    pod.sql(made)
    upgrade(pod, 1, "--go")
    wait("it is given up", lambda: report(pods, pod)["phase"] == "failed", pod)
    assert complaint in report(pods, pod)["message"]
    wait("the previous version serves", lambda: serves(pod, SOURCE), pod)
    wait("its slots are gone", lambda: pod.sql("SELECT count(*) FROM pg_replication_slots") == "0", pod)


@pytest.mark.long
def test_the_upgrade_is_abandoned_when_the_volume_fills(pods: Pods) -> None:
    """The upgrade waits for its maintenance window, and its copy takes half of the volume."""
    if os.geteuid():
        pytest.skip("a volume of its own size has to be mounted: run as root")
    pod = pods.make("gives-0", SOURCE, SPILO_CONFIGURATION=json.dumps(LOGICAL))
    (pod.root / f"usr/lib/postgresql/{TARGET}").symlink_to(binaries(TARGET))
    volume = pod.root / "home/postgres/pgdata"
    limited_volumes.provide(volume, 2000 << 20)
    try:
        pod.start()
        wait("it leads", pod.is_primary, pod)
        variables = (f"PGVERSION={TARGET}", "PGHERD_OPERATION=follow")
        pod.begin(*variables, *job_program(pod), "1", "--logical", "--wait")
        wait("it follows", lambda: is_ready(pods, pod), pod)
        fill(pod, 150 << 20)
        wait("it is given up", lambda: report(pods, pod)["phase"] == "failed", pod)
        assert report(pods, pod)["message"] == "the volume is almost full"
        assert not list(pod.data.parent.glob("data_new*"))
        pod.sql("CREATE TABLE written ()")
    finally:
        pod.end()
        limited_volumes.remove(volume)


@pytest.mark.long
@pytest.mark.parametrize("death", DEATHS)
def test_death(pods: Pods, death: str) -> None:
    name = f"logical-{death.replace(':', '-')}"
    (pod,) = cluster(pods, name, 1, SPILO_CONFIGURATION=json.dumps(LOGICAL))
    pod.sql("DROP TABLE scratch")
    survives(pod, death, "--logical")


@pytest.mark.long
@pytest.mark.parametrize(("source", "target"), [(12, 13), (12, 18), (13, 18)])
def test_the_oldest_versions_are_upgraded_and_take_back_the_newer_rows(pods: Pods, source: int, target: int) -> None:
    (pod,) = cluster(pods, f"old{source}x{target}", 1, source, target, SPILO_CONFIGURATION=json.dumps(LOGICAL))
    pod.sql("DROP TABLE scratch")
    assert upgrade(pod, 1, "--logical", target=target) == ""
    wait("the previous version follows", lambda: report(pods, pod, "former-data").get("state") == "follows", pod)
    wait("all is done", lambda: report(pods, pod)["phase"] == "done", pod)
    is_sound(pod, target)
    pod.sql("INSERT INTO counted SELECT")
    assert upgrade(pod, 1, "--back", target=target) == ""
    wait("the previous version serves", lambda: serves(pod, source), pod)
    assert pod.sql("SELECT count(*) FROM counted") == "1"
    is_sound(pod, source)
