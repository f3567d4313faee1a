"""One cluster with the whole fixture travels each way that copies its files."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import psycopg
import pytest
import yaml

from tests.support.host import polling
from tests.support.host.releases import VERSION_0_4
from tests.support.platform.clusters import Cluster, plain
from tests.support.platform.disasters import COPY_IN_FOLDER, archive_of, copy_of, power_cut, silence
from tests.support.platform.platforms import Platform, broken_invariants, eventually, platform
from tests.support.servers.preloaded_extensions import using_extended
from tests.system.e2e.commands import command, done, pgherd
from tests.system.e2e.dump_jobs import ended, log
from tests.system.inventory.fixture import Fixture
from tests.system.inventory.inventory import Inventory, Server, take
from tests.system.inventory.parts import Part, everything, select
from tests.system.inventory.servers import of_cluster, publisher, question
from tests.system.inventory.ways import copies

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("inventory-copies")]

MAJOR = 18
HIDDEN_ON_A_REPLICA = re.compile(r"^(SLOT|UNCONSUMED) |^(ROWS|NEXT VALUE) inv_unlogged\.")
"""Only a promotion shows what a replica has of these."""


@dataclass
class Scene:
    """A cluster with the fixture, and an archive that has a backup from before the fixture."""

    place: Platform
    cluster: Cluster
    fixture: Fixture
    manifest: dict[str, Any]

    @property
    def primary(self) -> Server:
        return of_cluster(self.cluster)

    def change(self) -> Inventory:
        """Make a round of changes, and return the inventory after them."""
        assert self.fixture.change(self.primary) == []
        if "subscriptions" in self.fixture:
            self.fixture.feed(self.primary)
        return take(self.primary)

    def time_before_more_changes(self) -> str:
        """Return the present time as a restore's target. The changes that follow must not be restored."""
        at = self.cluster.ask("SELECT clock_timestamp()").isoformat()
        assert self.fixture.change(self.primary) == []
        return str(at)

    def wait_for(self, condition: str, text: str) -> None:
        eventually(lambda: text in self.cluster.condition(condition).get("message", ""), f"{condition} says {text}")

    def plan(self, manifest: dict[str, Any]) -> str:
        """Return the plan for a manifest, and then apply it."""
        file = self.place.home / "manifest.yaml"
        file.write_text(yaml.safe_dump(manifest))
        planned = pgherd(self.place, "plan", "-f", str(file))
        done(self.place, "apply", "-f", str(file))
        return planned.stdout + planned.stderr

    def another(self, name: str, **spec: Any) -> dict[str, Any]:
        """Return the manifest of a second cluster with one member and the same parameters."""
        return plain(name, numberOfInstances=1, postgresql=self.manifest["spec"]["postgresql"], **spec)


@contextmanager
def scene_of(parts: Sequence[Part], release: str = "", **spec: Any) -> Iterator[Scene]:
    with (
        using_extended(MAJOR),
        platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}, release=release) as place,
        publisher(place.own_address) as feed,
    ):
        place.operator.start()
        fixture, cluster = Fixture(parts, feed), Cluster(place.api, "acid-shop")
        server = {"version": str(MAJOR), "parameters": fixture.parameters}
        manifest = plain(cluster.name, postgresql=server, patroni={"slots": fixture.declared_slots("shop")}, **spec)
        place.api.call("POST", cluster.resources, manifest)
        scene = Scene(place, cluster, fixture, manifest)
        cluster.wait_settled()
        scene.wait_for("BackedUp", "can be restored")
        fixture.install(scene.primary)
        yield scene


@pytest.fixture(scope="module")
def shared_scene() -> Iterator[Scene]:
    backup = {"recover": True, "copy": COPY_IN_FOLDER}
    with scene_of(
        everything(MAJOR),
        backup=backup,
        enableBackupProof=True,
    ) as made:
        yield made


@pytest.fixture
def scene(shared_scene: Scene) -> Iterator[Scene]:
    shared_scene.cluster.wait_settled()
    yield shared_scene
    assert not broken_invariants()


@contextmanager
def copy_named(scene: Scene, name: str) -> Iterator[Cluster]:
    """Wait for a copy, and delete it afterwards. The source must still get each row of its subscription."""
    copy = Cluster(scene.place.api, name)
    copy.wait_settled(members=1)
    yield copy
    scene.fixture.feed(scene.primary)
    copy.destroy()
    eventually(lambda: not copy.pods(), f"{name} is deleted")


def restore_in_place(scene: Scene) -> None:
    before = scene.change()
    words = ("restore", scene.cluster.name, "--in-place", "--at", scene.time_before_more_changes())
    said = question(scene.place, *words)
    command(scene.place, *words)
    scene.cluster.wait_settled()
    copies.RESTORE_IN_PLACE.judge(before, take(scene.primary), said)


def test_restore_in_place() -> None:
    """CI runs this way, on a cluster of one member."""
    with scene_of(everything(MAJOR), numberOfInstances=1) as scene:
        restore_in_place(scene)
        scene.fixture.resume(scene.primary)


@pytest.mark.long
def test_the_judge_finds_that_0_4_cannot_restore_the_records_of_an_extension() -> None:
    with scene_of(select("records"), VERSION_0_4, numberOfInstances=1) as scene:
        with pytest.raises(AssertionError, match="Restore failed"):
            restore_in_place(scene)
        logs = scene.place.home.rglob("last_upgrade.log")
        assert any(b"resource manager with ID 137 not registered" in file.read_bytes() for file in logs)


@pytest.mark.long
def test_restore_to_a_new_cluster(scene: Scene) -> None:
    before = scene.change()
    words = ("restore", scene.cluster.name, "--as", "acid-then", "--at", scene.time_before_more_changes())
    said = pgherd(scene.place, *words, "--dry-run").stderr
    command(scene.place, *words)
    with copy_named(scene, "acid-then") as copy:
        copies.CLONE.judge(before, take(of_cluster(copy)), said)


@pytest.mark.long
@pytest.mark.parametrize("is_for_application", [False, True])
def test_temporary_clone(scene: Scene, is_for_application: bool) -> None:
    before, name = scene.change(), "acid-staging" if is_for_application else "acid-look"
    words = ["clone", scene.cluster.name, "--as", name, "--at", scene.time_before_more_changes()]
    words += ["--writable"] if is_for_application else []
    said = pgherd(scene.place, *words, "--dry-run").stderr
    done(scene.place, *words)
    with copy_named(scene, name) as copy:
        (copies.APPLICATION_COPY if is_for_application else copies.CLONE).judge(before, take(of_cluster(copy)), said)


@pytest.mark.long
def test_clone_of_the_running_cluster(scene: Scene) -> None:
    before = scene.change()
    said = scene.plan(scene.another("acid-clone", clone={"cluster": scene.cluster.name}))
    with copy_named(scene, "acid-clone") as copy:
        copies.CLONE.judge(before, take(of_cluster(copy)), said)


@pytest.mark.long
def test_proof(scene: Scene) -> None:
    """A proof's server admits no client, so its report must show that it read each table."""
    before = scene.change()
    command(scene.place, "backup", scene.cluster.name)
    batch = scene.place.api.root("batch/v1")
    template = scene.place.api.get(f"{batch}/cronjobs/{scene.cluster.name}-backup-proof")["spec"]["jobTemplate"]
    scene.place.api.call("POST", f"{batch}/jobs", {"metadata": {"name": "proof"}, "spec": template["spec"]})
    assert ended(scene.cluster, f"{batch}/jobs/proof") == "Complete", log(scene.cluster, f"{batch}/jobs/proof")
    proof = json.loads(done(scene.place, "backups", scene.cluster.name, "-o", "json"))["backups"][-1]["proof"]
    sizes = [re.match(r"\d+", rows) for key, rows in before.items() if re.search("ROWS (?!inv_unlogged)", key)]
    assert not proof["problem"]
    assert proof["rows"] >= sum(int(size[0]) for size in sizes if size)
    copies.PROOF.judge(before, take(scene.primary), "")
    scene.fixture.feed(scene.primary)


def as_on_a_replica(inventory: Inventory) -> Inventory:
    return {key: value for key, value in inventory.items() if not HIDDEN_ON_A_REPLICA.search(key)}


def wait_for_replay(primary: Server, replica: Server) -> None:
    with primary.connect() as session:
        # Sequences are logged without a flush, and the replica would not get that record.
        session.execute("SELECT pg_current_xact_id(), pg_logical_emit_message(true, 'test', '')")
        (position,) = session.execute("SELECT pg_current_wal_flush_lsn()::text").fetchone() or ()

    def has_replayed() -> bool:
        with replica.connect() as session:
            return bool(session.execute("SELECT WHERE pg_last_wal_replay_lsn() >= %s::pg_lsn", [position]).rowcount)

    polling.eventually(has_replayed, "the replica has replayed all changes", ignored=(psycopg.OperationalError,))


@pytest.mark.long
def test_rebuild_and_switchover_to_that_member(scene: Scene) -> None:
    cluster = scene.cluster
    (member,) = cluster.replicas()
    said = question(scene.place, "rebuild", cluster.name, member)
    done(scene.place, "rebuild", cluster.name, member, "--yes", "--no-wait")
    scene.change()
    operations = f"{scene.place.api.root('pgherd.io/v1alpha1')}/postgresoperations"

    def phases() -> set[str]:
        return {one.get("status", {}).get("phase", "") for one in scene.place.api.get(operations)["items"]}

    eventually(lambda: phases() == {"Succeeded"}, "the member is rebuilt")
    cluster.wait_healthy()
    scene.fixture.consume(scene.primary)
    before = scene.change()
    replica = of_cluster(cluster, member=member)
    # Patroni restarts a new replica once, to give it the declared slots.
    after = polling.eventually(
        lambda: wait_for_replay(scene.primary, replica) or take(replica),
        "the member is read",
        ignored=(AssertionError, psycopg.OperationalError),
    )
    copies.REBUILD.judge(as_on_a_replica(before), as_on_a_replica(after), said)

    said = question(scene.place, "switchover", cluster.name)
    command(scene.place, "switchover", cluster.name)
    cluster.wait_healthy()
    assert cluster.primary() == member
    copies.SWITCHOVER.judge(before, take(scene.primary), said)
    scene.fixture.feed(scene.primary)


@pytest.mark.long
@pytest.mark.parametrize("store", ["archive", "copy"])
def test_recovery(scene: Scene, store: str) -> None:
    place, cluster = scene.place, scene.cluster
    scene.wait_for("BackedUp", "to less than 30 s ago")
    before, first, second = scene.change(), archive_of(place, cluster), copy_of(place, cluster)
    last = cluster.ask("SELECT pg_walfile_name(pg_switch_wal())")
    eventually(lambda: all(any(one.rglob(f"{last}.*")) for one in (first, second)), "both stores have all changes")
    with power_cut(place, cluster):
        command(place, "delete", cluster.name)
        eventually(
            lambda: not any(map(cluster.children, ("persistentvolumeclaims", "services", "secrets"))), "all gone"
        )
    if store == "copy":
        shutil.rmtree(first.parents[1])
    for directory in (first, second):
        silence(directory)

    said = scene.plan(scene.manifest)
    scene.wait_for("Recovered", f"continues the {store} {second if store == 'copy' else first}")
    cluster.wait_settled(members=2)
    after = take(scene.primary)
    scene.fixture.resume(scene.primary)
    copies.RECOVERY.judge(before, after, said)


@pytest.mark.long
def test_standby_and_its_promotion(scene: Scene) -> None:
    """The source ends as a standby, so this test is the last."""
    source, standby = scene.cluster, Cluster(scene.place.api, "acid-standby")
    said = scene.plan(scene.another(standby.name, standby={"standby_host": source.name}))
    scene.change()
    standby.wait_settled(members=1)
    before = scene.change()
    words = ("switchover", source.name, "--to-cluster", standby.name)
    said += question(scene.place, *words)
    command(scene.place, *words)
    standby.wait_settled(members=1)
    copies.STANDBY.judge(before, take(of_cluster(standby)), said)
    scene.fixture.feed(of_cluster(standby))
