"""Real clusters upgraded in place: a primary with a replica, the rollback, and a crash in each phase.

``make test`` takes one pair of versions; ``pytest --exhaustive`` all pairs, and all crashes.
"""

from __future__ import annotations

import itertools
import json
import re
import signal
from pathlib import Path

import pytest

from localkube.node.packages import MAJORS, PREVIEWS
from pgarchive.history import SwitchKind
from pgarchive.restore.restore import MARK
from pgherd_instance.config.wal_environment import BUCKETS_DIRECTORY
from pgherd_instance.generations import history
from pgherd_instance.jobs.upgrade import finish
from pgherd_instance.system import lock
from pgherd_instance.system.volume import VolumeLayout
from tests.pgherd_instance.jobs.upgrade.upgrades import (
    DEATHS,
    SOURCE,
    TARGET,
    archives,
    cluster,
    dying,
    follows,
    is_sound,
    report,
    restarted,
    serves,
    survives,
    upgrade,
    version,
)
from tests.pgherd_instance.pods import DCS, INITDB, PATIENCE, Pod, Pods, wait
from tests.pgherd_instance.small_disks import fill, small_disk
from tests.support.host.system_processes import signal_all
from tests.support.servers.postgresql_server import binaries

pytestmark = [pytest.mark.cluster, pytest.mark.usefixtures("with_sampler")]


def test_migrated_statistics_are_not_replaced_by_worse_ones() -> None:
    """The expectations follow the pg_upgrade documentation of each version."""
    assert finish.analyze_options("17") == (("--analyze-in-stages",),)
    assert finish.analyze_options("18") == (("--analyze-in-stages", "--missing-stats-only"), ("--analyze-only",))


def test_upgrade_and_rollback(pods: Pods) -> None:
    """One replica joins by links, and the other keeps the previous data. After writes, the store points to it again.

    The second upgrade finds an archive with the WAL of the first one.
    """
    scope = "up"
    first, second, third = made = cluster(pods, scope, 3, **pods.archive(scope))
    assert "expected 2 members, found 3" in upgrade(first, 2)
    first.sql("CREATE TABLE held (id int, kind regproc)")
    assert "ALTER TABLE" in upgrade(first, 3, "--check")
    assert report(pods, first)["phase"] == "failed"
    first.sql("DROP TABLE held")

    inode = file_of(second, "before").stat().st_ino
    assert upgrade(first, 3) == ""
    wait("the new version serves", lambda: serves(first, TARGET), *made)
    first.sql("UPDATE before SET word = word || '!'")
    for replica in (second, third):
        wait(f"{replica.name} follows", lambda replica=replica: follows(replica, TARGET), *made)
    wait("all is done", lambda: report(pods, first)["phase"] == "done", *made)
    assert report(pods, first)["message"] == f"PostgreSQL {TARGET} is running after the upgrade"
    assert file_of(second, "before").stat().st_ino == inode
    for pod in made:
        is_sound(pod, TARGET)
    assert [switch.kind for switch in history.read(first.data).switches] == [SwitchKind.CREATE, SwitchKind.IN_PLACE]
    assert history.read(second.data) == history.read(third.data) == history.read(first.data)
    assert first.sql("SHOW work_mem") == "5MB"
    assert first.sql("SELECT count(*) FROM pg_stats WHERE tablename = 'before'") == "2"

    kept = report(pods, third, "former-data")
    assert (kept["version"], kept["superseded"]) == (str(SOURCE), "true")
    # The last running leader left a failsafe list without the other members, so none of them could lead.
    pods.api.call(
        "PATCH", f"configmaps/{scope}-leader", {"metadata": {"annotations": {"failsafe": json.dumps({first.name: ""})}}}
    )
    annotations = {"metadata": {"annotations": {"initialize": kept["identifier"]}}}
    # The leader stops last. The position of its data must not make the previous data look like a lagging replica.
    (checkpointer,) = first.running("checkpointer")
    signal_all([checkpointer], signal.SIGSTOP)
    pods.api.call("PATCH", f"configmaps/{scope}-config", annotations)
    wait("the keeper runs on its previous data", lambda: version(third) == SOURCE, *made)
    signal_all([checkpointer], signal.SIGCONT)
    wait("the previous version serves", lambda: serves(third, SOURCE), *made)
    assert "keeping the leader key" not in first.log().rpartition("system ID mismatch")[2]
    assert "failsafe" not in pods.api.call("GET", f"configmaps/{scope}-leader")["metadata"]["annotations"]
    for replica in (first, second):
        wait(f"{replica.name} follows", lambda replica=replica: follows(replica, SOURCE), *made)
    is_sound(third, SOURCE)
    assert third.sql("SELECT count(*) FROM before WHERE word LIKE '%!'") == "0"
    newer = first.data.with_name(f"data_{report(pods, first, 'former-data')['identifier']}")
    assert (newer / "PG_VERSION").read_text().strip() == str(TARGET)

    for pod in made:
        upgrade(pod, 3, "--confirm")
    third.sql("INSERT INTO counted SELECT")
    assert upgrade(third, 3) == ""
    wait("the new version serves again", lambda: serves(third, TARGET), *made)
    third.sql("INSERT INTO counted SELECT")
    for replica in (first, second):
        wait(f"{replica.name} follows", lambda replica=replica: follows(replica, TARGET), *made)
    archives(third)


@pytest.mark.long
def test_a_backup_during_the_last_step_is_not_repeated(pods: Pods) -> None:
    """With many tables, the statistics take longer than the start of the backup."""
    variables = pods.archive("once")
    (pod,) = cluster(pods, "once", 1, **variables)
    layout, archive = VolumeLayout(pod.data), Path(variables[BUCKETS_DIRECTORY], f"spilo/once/wal/{TARGET}")

    def backups() -> list[Path]:
        return list(archive.glob("basebackups_005/*_backup_stop_sentinel.json"))

    finishing = pod.data.with_name("upgrade") / lock.FINISHING
    pod.run("mkdir", "-p", str(finishing.parent))
    pod.run("touch", str(finishing))
    with lock.locked(finishing):
        assert upgrade(pod, 1) == ""
        wait("the new version has a backup", lambda: backups() and not layout.backup_needed.exists(), pod)
        assert report(pods, pod)["phase"] != "done"
    wait("all is done", lambda: report(pods, pod)["phase"] == "done", pod)
    assert not layout.backup_needed.exists()
    assert len(backups()) == 1


@pytest.mark.long
def test_an_interrupted_restore_gives_its_space_to_an_upgrade(pods: Pods) -> None:
    pod = pods.make("space-0", SOURCE, KUBERNETES_USE_CONFIGMAPS="true")
    (pod.root / f"usr/lib/postgresql/{TARGET}").symlink_to(binaries(TARGET))
    with small_disk(pod.root / "home/postgres/pgdata", 700) as is_small:
        if not is_small:
            pytest.skip("mounting a small file system needs root")
        pod.start()
        wait("it leads", pod.is_primary, pod)
        layout, filling = VolumeLayout(pod.data), fill(pod, leaving=150 << 20)
        assert "MiB are free on the volume" in upgrade(pod, 1)

        pod.run("mkdir", str(layout.new))
        filling.rename(layout.new / MARK)
        assert upgrade(pod, 1) == ""
        wait("the new version serves", lambda: serves(pod, TARGET), pod)
        pod.end()


@pytest.mark.parametrize("name", ["late", "killed"])
def test_the_previous_data_survives_a_leader_that_notices_the_rollback_late(pods: Pods, name: str) -> None:
    """The keeper finds a primary that has the leader lock, and whose history differs from that of the previous data."""
    configuration = {"postgresql": {}, "bootstrap": {"initdb": INITDB, "dcs": {**DCS, "ttl": PATIENCE}}}
    first, second = made = cluster(pods, name, 2, SPILO_CONFIGURATION=json.dumps(configuration))
    assert upgrade(first, 2) == ""
    wait("the keeper follows", lambda: follows(second, TARGET), *made)
    wait("all is done", lambda: report(pods, first)["phase"] == "done", *made)

    identifier = report(pods, second, "former-data")["identifier"]
    patroni = first.running("pgherd_instance.patroni")
    signal_all(patroni, signal.SIGSTOP)
    pods.api.call("PATCH", f"configmaps/{name}-config", {"metadata": {"annotations": {"initialize": identifier}}})

    def since_the_swap() -> str:
        return second.log().partition("switching to the previous data")[2]

    wait("the keeper has decided", lambda: re.search("keeping the local data|Removing data", since_the_swap()), *made)
    # A leader that was stopped within its loop publishes this when it continues, after the keeper has cleared it.
    stale = {"optime": str(2**40), "failsafe": json.dumps({first.name: ""})}
    pods.api.call("PATCH", f"configmaps/{name}-leader", {"metadata": {"annotations": stale}})
    if name == "killed":
        first.end()
        first.start()
    else:
        signal_all(patroni, signal.SIGCONT)
    assert "Removing data" not in since_the_swap()
    wait("the previous version serves", lambda: serves(second, SOURCE), *made)
    is_sound(second, SOURCE)
    wait("the previous leader follows", lambda: follows(first, SOURCE), *made)
    if name == "late":
        check_a_second_rollback(pods, name, made)


def check_a_second_rollback(pods: Pods, scope: str, made: list[Pod]) -> None:
    """It sets aside the rows that the lower version accepted between the two rollbacks."""
    made[1].sql("INSERT INTO counted SELECT")
    newer = report(pods, made[0], "former-data")
    assert "superseded" not in newer
    pods.api.call(
        "PATCH", f"configmaps/{scope}-config", {"metadata": {"annotations": {"initialize": newer["identifier"]}}}
    )
    for pod in made:
        wait("it swaps", lambda pod=pod: report(pods, pod, "former-data").get("version") == str(SOURCE), *made)
        assert "superseded" not in report(pods, pod, "former-data")


@pytest.mark.long
@pytest.mark.parametrize("source", [15, 17])
def test_tablespaces_and_logical_slots(pods: Pods, source: int) -> None:
    """Obstacles are reported before anything stops, and the suggested fix works."""
    slot = {"type": "logical", "database": "postgres", "plugin": "pgoutput"}
    dcs = {**DCS, "slots": {"reader": slot}, "postgresql": {"parameters": {"wal_level": "logical"}}}
    configuration = {"postgresql": {}, "bootstrap": {"initdb": INITDB, "dcs": dcs}}
    (pod,) = cluster(pods, f"space{source}", 1, source, SPILO_CONFIGURATION=json.dumps(configuration))
    location = pod.data.with_name("space")
    pod.run("mkdir", str(location))
    pod.sql(f"CREATE TABLESPACE space LOCATION '{location}'", "CREATE PUBLICATION everything FOR ALL TABLES")
    wait("Patroni makes the slot", lambda: pod.sql("SELECT slot_name FROM pg_replication_slots"), pod)
    pod.sql("CREATE TABLE spaced TABLESPACE space AS SELECT * FROM before")
    complaint = upgrade(pod, 1)
    if source < 17:
        assert "the logical replication slot reader would be lost (it is inactive)" in complaint
        assert "remove reader from spec.patroni.slots" in complaint
        pod.configure({"slots": None})
        wait("Patroni drops the slot", lambda: not pod.sql("SELECT slot_name FROM pg_replication_slots"), pod)
    else:
        assert "the logical replication slot reader is inactive and has unconsumed changes" in complaint
        fix = complaint.partition("in database postgres: ")[2].splitlines()[0]
        pod.sql(fix)
    assert upgrade(pod, 1) == ""
    wait("the new version serves", lambda: serves(pod, TARGET), pod)
    wait("all is done", lambda: report(pods, pod)["phase"] == "done", pod)
    is_sound(pod, TARGET)
    assert pod.sql("SELECT count(*) FROM spaced JOIN before USING (id, word)") == "20000"
    assert [folder.name[:6] for folder in location.iterdir()] == [f"PG_{TARGET}_"]
    if source >= 17:
        pod.sql("INSERT INTO before VALUES (0, 'new')")
        options = "'proto_version', '1', 'publication_names', 'everything'"
        read = f"SELECT count(*) FROM pg_logical_slot_get_binary_changes('reader', NULL, NULL, {options})"
        assert pod.sql(read) != "0"


def file_of(pod: Pod, table: str) -> Path:
    return pod.data / pod.sql(f"SELECT pg_relation_filepath('{table}')")


@pytest.mark.long
@pytest.mark.parametrize("death", DEATHS)
def test_death(pods: Pods, death: str) -> None:
    (pod,) = cluster(pods, death.replace(":", "-"), 1)
    survives(pod, death)


@pytest.mark.long
def test_the_other_members_continue_without_the_upgraded_one(pods: Pods) -> None:
    """The operator ends the pause if the member stays down. Rows written since then are kept when it returns."""
    first, second = both = cluster(pods, "away", 2, **dying(pods.sandbox, "after:announce"))
    upgrade(first, 2)
    wait("it dies", lambda: first.process is not None and first.process.poll() is not None, first, lives=False)
    first.end()
    second.configure({"pause": None})
    wait("the replica leads", second.is_primary, second)
    second.sql("CREATE TABLE since AS SELECT 1 AS n")

    first.variables = {**first.variables, "PGHERD_TEST_DEATH": ""}
    first.start()
    wait("the previous primary follows", lambda: follows(first, SOURCE), *both)
    assert serves(second, SOURCE)
    assert first.sql("SELECT n FROM since") == "1"
    assert report(pods, first)["phase"] == "failed"
    is_sound(second, SOURCE)


@pytest.mark.long
def test_a_rollback_to_a_member_that_never_saw_the_new_data_is_recorded(pods: Pods) -> None:
    """The upgraded member is lost after the commit. It may have archived its switch, so the rollback needs one too."""
    first, second = cluster(pods, "lost", 2, **dying(pods.sandbox, "after:finish"))
    upgrade(first, 2)
    wait("it dies", lambda: first.process is not None and first.process.poll() is not None, first, lives=False)
    first.end()
    own = wait("the replica offers its data", lambda: report(pods, second, "former-data"), second)["identifier"]
    pods.api.call("PATCH", "configmaps/lost-config", {"metadata": {"annotations": {"initialize": own}}})
    wait("the previous version serves", lambda: serves(second, SOURCE), second)
    lost, last = (history.read(pod.data).switches[-1] for pod in (first, second))
    assert last.source is not None
    assert last.kind == SwitchKind.ROLLBACK
    assert (last.source.identifier, last.target.identifier) == (lost.target.identifier, own)
    first.start()
    wait("the lost member joins", lambda: follows(first, SOURCE), first, second)
    assert report(pods, first, "former-data") == {"version": str(TARGET), "identifier": lost.target.identifier}


@pytest.mark.long
@pytest.mark.parametrize("phase", ["pause", "stop"])
def test_death_of_the_preparation(pods: Pods, phase: str) -> None:
    """Patroni may be paused at that point. The next call resumes it and continues."""
    (pod,) = cluster(pods, f"preparation-{phase}", 1)
    previous = restarted(pod, f"after:{phase}")
    assert upgrade(pod, 1) != ""
    assert version(pod) == SOURCE
    pod.variables = previous
    assert upgrade(pod, 1) == ""
    wait("the new version serves", lambda: serves(pod, TARGET), pod)
    assert not pod.patroni("config").get("pause")


@pytest.mark.long
@pytest.mark.parametrize(("source", "target"), [*itertools.combinations(MAJORS + PREVIEWS, 2)])
def test_pair(pods: Pods, source: int, target: int) -> None:
    first, second = made = cluster(pods, f"pair{source}x{target}", 2, source, target)
    assert upgrade(first, 2, "--no-way-back", target=target) == ""
    wait("the new version serves", lambda: serves(first, target), *made)
    wait("the replica follows", lambda: follows(second, target), *made)
    wait("all is done", lambda: report(pods, first)["phase"] == "done", *made)
    is_sound(first, target)
