"""One unchanged manifest brings a lost cluster back, and promotions replay the archive's tail."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgarchive import tails
from pgarchive.archive import open_archive
from pgarchive.ownership import heartbeat, record
from pgarchive.store import open_store
from pgarchive.store.directory import DirectoryStore
from tests.pgarchive.pasts import break_link
from tests.support.host.system_processes import signal_all
from tests.support.platform.clusters import SYNCHRONOUS, Cluster, Writer, example
from tests.support.platform.disasters import (
    archive_of,
    delete_volumes,
    excuse_lost_volumes,
    power_cut,
    promote_without_archive,
    silence,
)
from tests.support.platform.platforms import Platform, eventually, platform
from tests.support.stores.object_stores import Servers
from tests.system.e2e.commands import command, done

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("folders", "processes")]

OPTIONS = {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}
SPEC = {"numberOfInstances": 1, "backup": {"recover": True}, "spiloFSGroup": 103}
MEMBERS = example("production")["numberOfInstances"]
PRODUCTION = {**SPEC, "numberOfInstances": MEMBERS}
"""Each cure of ``docs/disaster.md`` is applied to this cluster."""


@pytest.fixture
def place() -> Iterator[Platform]:
    with platform(OPTIONS) as made:
        made.operator.start()
        yield made


def wait_for(cluster: Cluster, condition: str, text: str) -> None:
    eventually(lambda: text in cluster.condition(condition).get("message", ""), f"{condition} says {text!r}")


def write_into_tail(place: Platform, cluster: Cluster) -> set[int]:
    """Return rows that the archive has only in a tail."""
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
    store = DirectoryStore(archive_of(place, cluster) / cluster.ask("SHOW server_version_num")[:2])
    with Writer(cluster) as writer:
        writer.progress()
        written, at = set(writer.acknowledged), cluster.ask("SELECT clock_timestamp()")
        eventually(lambda: any(piece.covers > at for piece in tails.listed(store)), "a tail has these rows")
    return written


def rows(cluster: Cluster) -> set[int]:
    return set(cluster.ask("SELECT array_agg(number) FROM written"))


def lose(place: Platform, cluster: Cluster) -> Path:
    """Kill and delete the cluster, and return its archive."""
    archive = archive_of(place, cluster)
    with power_cut(place, cluster):
        done(place, "delete", cluster.name, "--yes")
        eventually(
            lambda: not any(map(cluster.children, ("persistentvolumeclaims", "services", "secrets"))), "all is gone"
        )
    return archive


def start_empty_beside(place: Platform, cluster: Cluster, other: Path, members: int = 1) -> None:
    """Start a cluster that has not replaced the earlier archive, as those of 0.4.0 did unasked."""
    hidden = other.parent.rename(place.home / "hidden")
    cluster.create(numberOfInstances=members).wait_settled(members=members)
    hidden.rename(other.parent)
    command(place, "restart" if members == 1 else "switchover", cluster.name)
    wait_for(cluster, "ConfigurationValid", f"has the archive {other.parent.name}")


def test_the_same_manifest_survives_an_upgrade_and_two_disasters(place):
    spec = {**SPEC, "postgresql": {"version": "17"}}
    cluster = Cluster(place.api, "acid-lost").create(**spec)
    cluster.wait_settled(members=1)
    assert not cluster.condition("Recovered")
    written = write_into_tail(place, cluster)
    command(place, "upgrade", cluster.name, "--to", "18")
    cluster.wait_settled(members=1)
    command(place, "backup", cluster.name)
    written |= write_into_tail(place, cluster)
    first = lose(place, cluster)

    cluster.create(**spec)
    wait_for(cluster, "Ready", f"may still write to {first}")
    silence(first)
    wait_for(cluster, "Recovered", f"continues the archive {first}: backup base_")
    written |= write_into_tail(place, cluster)
    second = lose(place, cluster)

    # As if the successor's first backup had not been complete.
    shutil.rmtree(second / "18/basebackups_005")
    silence(second)
    cluster.create(**spec)
    wait_for(cluster, "Recovered", f"continues the archive {second}")
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
    assert rows(cluster) >= written
    assert "OtherArchive" not in {event["reason"] for event in place.api.get(f"{cluster.core}/events")["items"]}
    assert not any(entry.failed_over for entry in cluster.history())


def test_an_empty_cluster_in_between_hides_nothing(place):
    cluster = Cluster(place.api, "acid-lost").create(numberOfInstances=1)
    written = write_into_tail(place, cluster)
    silence(real := lose(place, cluster))

    copy = Cluster(place.api, "acid-copy").create(
        numberOfInstances=1, clone={"cluster": cluster.name, "timestamp": "latest"}
    )
    wait_for(copy, "Recovered", "last commit at")
    copy.wait_settled(members=1)
    assert rows(copy) >= written
    lose(place, copy)

    start_empty_beside(place, cluster, real)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
    silence(lose(place, cluster))

    cluster.create(**PRODUCTION)
    wait_for(cluster, "Ready", "2 archives have different data")
    cluster.change(clone={"cluster": cluster.name, "uid": real.parent.name, "timestamp": "latest"})
    wait_for(cluster, "Recovered", f"continues the archive {real}")
    cluster.wait_settled(members=MEMBERS)
    assert rows(cluster) >= written


def test_restores_are_not_undone_by_the_next_disaster(place):
    cluster = Cluster(place.api, "acid-lost").create(**SPEC)
    written, at = write_into_tail(place, cluster), cluster.ask("SELECT to_json(clock_timestamp())")
    mistakes = write_into_tail(place, cluster)
    silence(first := lose(place, cluster))

    spec = {**SPEC, "clone": {"cluster": cluster.name, "uid": first.parent.name, "timestamp": at}}
    cluster.create(**spec).wait_settled(members=1)
    assert rows(cluster).isdisjoint(mistakes)
    written |= write_into_tail(place, cluster)
    backup = json.loads(done(place, "backups", cluster.name, "-o", "json"))["backups"][0]["name"]
    command(place, "restore", cluster.name, "--at", "latest", "--backup", backup, "--in-place")
    wait_for(cluster, "Recovered", f"restored in place: backup {backup}, last commit at")
    command(place, "backup", cluster.name)
    written |= write_into_tail(place, cluster)
    silence(lose(place, cluster))

    cluster.create(**spec).wait_settled(members=1)
    assert rows(cluster) >= written


def test_a_chosen_time_survives_a_disaster_before_the_first_backup(place):
    cluster = Cluster(place.api, "acid-lost").create(**SPEC)
    written, at = write_into_tail(place, cluster), cluster.ask("SELECT to_json(clock_timestamp())")
    cluster.ask("SELECT lo_create(0)")
    write_into_tail(place, cluster)
    silence(first := lose(place, cluster))

    spec = {**SPEC, "clone": {"cluster": cluster.name, "uid": first.parent.name, "timestamp": at}}
    cluster.create(**spec).wait_settled(members=1)
    written |= write_into_tail(place, cluster)
    second = lose(place, cluster)

    shutil.rmtree(next(second.glob("*/basebackups_005")))
    silence(second)
    cluster.create(**spec)
    wait_for(cluster, "Recovered", f"continues the archive {second}")
    cluster.wait_settled(members=1)
    assert rows(cluster) >= written
    assert cluster.ask("SELECT count(*) FROM pg_largeobject_metadata") == 0


def test_a_waiting_cluster_leads_to_what_can_be_restored(place):
    cluster = Cluster(place.api, "acid-lost").create(**SPEC)
    written = write_into_tail(place, cluster)
    first = lose(place, cluster)

    cluster.create(**SPEC, enableBackupProof=True)
    wait_for(cluster, "Ready", "may still write")
    listed = done(place, "backups", cluster.name)
    assert f"for spec.clone.uid: {first.parent.name}" in listed
    assert "may still write" in listed
    assert cluster.resource["metadata"]["uid"] not in listed
    (earlier,) = json.loads(done(place, "backups", cluster.name, "-o", "json"))["earlierArchives"]
    assert earlier["restorable"]
    proof = f"{place.api.root('batch/v1')}/cronjobs/{cluster.name}-backup-proof"
    eventually(lambda: place.api.get(proof)["spec"]["suspend"], "no proof starts")
    silence(first)
    write_into_tail(place, cluster)
    eventually(lambda: not place.api.get(proof)["spec"]["suspend"], "proofs start")
    second = lose(place, cluster)

    shutil.rmtree(next(second.glob("*/basebackups_005")))
    next(second.rglob("*.history*")).unlink()
    silence(second)
    cluster.create(**SPEC)
    wait_for(cluster, "Ready", f"the end of the archive {second.parent.name} cannot be restored")
    (at,) = re.findall(r"nearest possible target is (\S+\d)", cluster.condition("Ready")["message"])
    cluster.change(clone={"cluster": cluster.name, "uid": second.parent.name, "timestamp": at})
    cluster.wait_settled(members=1)
    assert rows(cluster) >= written


def test_a_replay_that_ends_early_names_a_time_that_works(place):
    cluster = Cluster(place.api, "acid-lost").create(**SPEC)
    written = write_into_tail(place, cluster)
    cluster.ask("SELECT pg_switch_wal()")
    unlinked = cluster.ask("SELECT pg_walfile_name(pg_switch_wal()) FROM lo_create(0)")
    write_into_tail(place, cluster)
    archive = lose(place, cluster)
    break_link(open_archive({"WALG_FILE_PREFIX": str(next(archive.glob("*/wal_005")).parent)}), unlinked)
    next(archive.glob(f"*/wal_005/{unlinked}*")).chmod(0o644)
    silence(archive)

    cluster.create(**PRODUCTION)
    pattern = r"incorrect prev-link.* nearest possible target is (\S+\d). To fix: choose that time"
    at = eventually(lambda: re.search(pattern, cluster.condition("Ready").get("message", "")), "it has failed")[1]
    cluster.change(clone={"cluster": cluster.name, "uid": archive.parent.name, "timestamp": at})
    cluster.wait_settled(members=MEMBERS)
    assert rows(cluster) >= written
    wait_for(cluster, "Recovered", f"last commit at {at}")


def test_one_cure_after_another_ends_the_wait(place):
    key = {"name": "WALG_LIBSODIUM_KEY", "value": "an earlier key of thirty-two bytes"}
    cluster = Cluster(place.api, "acid-lost").create(**SPEC, env=[key])
    written = write_into_tail(place, cluster)
    cluster.ask("SELECT pg_switch_wal()")
    gap = cluster.ask("SELECT pg_walfile_name(pg_switch_wal()) FROM lo_create(0)")
    write_into_tail(place, cluster)
    archive = lose(place, cluster)
    next(archive.glob(f"*/wal_005/{gap}*")).unlink()
    (archive / record.RECORD).unlink()
    archive.chmod(0)

    cluster.create(**PRODUCTION)
    wait_for(cluster, "Ready", "Permission denied")
    archive.chmod(0o777)
    wait_for(cluster, "Ready", "names no owner")
    for file in archive.glob(f"{heartbeat.DIRECTORY}/*"):
        os.utime(file, (later := time.time() + 3600, later))
    cluster.change(clone={"cluster": cluster.name, "uid": archive.parent.name, "timestamp": "latest"})
    wait_for(cluster, "Ready", "may still write")
    silence(archive)
    wait_for(cluster, "Ready", "PGARCHIVE_EARLIER_KEY")
    cluster.change(env=[{**key, "name": "PGARCHIVE_EARLIER_KEY_1"}])
    wait_for(cluster, "Ready", f"lacks the WAL file {gap}")
    (at,) = re.findall(r"nearest possible target is (\S+\d)", cluster.condition("Ready")["message"])
    cluster.change(clone={"timestamp": at})
    cluster.wait_settled(members=MEMBERS)
    assert rows(cluster) >= written


@pytest.mark.parametrize("cure", ["delete the archive", "recover: false"])
def test_the_right_data_ends_the_warning_about_another_archive(place, cure):
    cluster = Cluster(place.api, "acid-lost").create(numberOfInstances=1)
    wait_for(cluster, "BackedUp", "can be restored")
    archive = lose(place, cluster)
    start_empty_beside(place, cluster, archive, MEMBERS)
    other = archive.parent
    if cure == "recover: false":
        cluster.change(backup={"recover": False})
    else:
        shutil.rmtree(other)
        command(place, "switchover", cluster.name)
    cluster.wait_settled(members=MEMBERS)
    eventually(lambda: other.name not in cluster.condition("ConfigurationValid")["message"], "the warning ends")


def test_a_returned_site_is_named_and_harms_no_later_restore(place):
    old = Cluster(place.api, "acid-lost").create(**PRODUCTION)
    old.wait_settled(members=MEMBERS)
    written, first = write_into_tail(place, old), archive_of(place, old)
    with platform(OPTIONS) as new_site:
        shutil.rmtree(new_site.home / "archives", ignore_errors=True)
        (new_site.home / "archives").symlink_to(place.home / "archives")
        new_site.operator.start()
        with power_cut(place, old):
            silence(first)
            new = Cluster(new_site.api, old.name).create(**PRODUCTION)
            new.wait_settled(members=MEMBERS)
            written |= write_into_tail(new_site, new)
        old.wait_settled(members=MEMBERS)
        eventually(lambda: old.ask("SELECT lo_create(0)"), "the old site accepts writes")
        write_into_tail(place, old)
        command(new_site, "switchover", new.name)
        wait_for(new, "ConfigurationValid", f"has the archive {first.parent.name}")

        done(place, "delete", old.name, "--yes")
        command(new_site, "restore", new.name, "--at", "latest", "--as", "acid-copy")
        copy = Cluster(new_site.api, "acid-copy")
        assert eventually(lambda: rows(copy), "the copy answers") >= written
        assert copy.ask("SELECT count(*) FROM pg_largeobject_metadata") == 0


def test_commits_that_were_left_behind_are_reported_and_cloned(place):
    cluster = Cluster(place.api, "acid-lost").create(**PRODUCTION)
    cluster.wait_settled(members=MEMBERS)
    wait_for(cluster, "BackedUp", "can be restored")
    missed = promote_without_archive(place, cluster, archive_of(place, cluster))
    assert not cluster.ask(missed)
    wait_for(cluster, "Recovered", "has later commits")
    message = cluster.condition("Recovered")["message"]

    source = {"cluster": cluster.name, "uid": cluster.resource["metadata"]["uid"], "timestamp": "latest"}
    timeline = {"name": "CLONE_TARGET_TIMELINE", "value": re.search(r"timeline (\d+)", message)[1]}
    copy = Cluster(place.api, "acid-copy").create(numberOfInstances=1, clone=source, env=[timeline])
    copy.wait_settled(members=1)
    assert copy.ask(missed)
    cluster.annotate(*message.split()[-1].split("="))
    eventually(lambda: not cluster.condition("Recovered"), "the warning ends")


def test_a_lagging_last_replica_gets_the_tail(place):
    cluster = Cluster(place.api, "acid-lost").create()
    cluster.wait_settled(members=2)
    primary, (replica,) = cluster.primary(), cluster.replicas()
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
    signal_all([pid for pid, title in place.pids(primary).items() if "walsender" in title], signal.SIGSTOP)
    written = write_into_tail(place, cluster)
    with place.staying_dead(primary):
        place.kill_pod(primary)
        wait_for(cluster, "Recovered", f"{replica} was promoted at the end of the archive: last commit at")
        cluster.wait_routed()
        assert rows(cluster) >= written


def test_a_hanging_store_blocks_no_failover(place):
    with Servers(place.own_address) as servers:
        env = [{"name": name, "value": value} for name, value in servers.variables("minio", "hanging").items()]
        cluster = Cluster(place.api, "acid-lost").create(env=env, patroni={"synchronous_mode": True})
        cluster.wait_healthy()
        eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
        primary = cluster.primary()
        with Writer(cluster) as writer, servers.hanging(), place.staying_dead(primary):
            writer.progress()
            place.kill_pod(primary)
            writer.progress()
        command(place, "restore", cluster.name, "--at", "latest", "--as", "acid-copy")
        copy = Cluster(place.api, "acid-copy")
        copy.wait_settled()
        assert rows(copy) >= writer.acknowledged


@pytest.mark.parametrize("members", [1, MEMBERS])
def test_members_that_lost_their_volumes_get_the_tail(place, members):
    cluster = Cluster(place.api, "acid-lost").create(**{**SPEC, "numberOfInstances": members}, patroni=SYNCHRONOUS)
    cluster.wait_settled(members=members)
    wait_for(cluster, "BackedUp", "can be restored")
    if members > 1:
        eventually(cluster.synchronous, "a standby is synchronous")
        command(place, "switchover", cluster.name)
        cluster.wait_settled(members=members)
        cluster.ask("SELECT pg_switch_wal()")
    written = write_into_tail(place, cluster)
    with power_cut(place, cluster):
        delete_volumes(cluster)
    wait_for(cluster, "Recovered", "was promoted at the end of the archive")
    cluster.wait_settled(members=members)
    assert rows(cluster) >= written
    excuse_lost_volumes()


def test_a_standby_of_an_archive_gets_the_tail(place):
    source = Cluster(place.api, "acid-lost").create(numberOfInstances=1)
    written = write_into_tail(place, source)
    archive = DirectoryStore(lose(place, source))
    with Servers(place.own_address) as servers:
        variables = servers.variables("s3", "far")
        bucket = open_store(variables)
        for stored in archive.tree("18"):
            bucket.write(stored.name.removeprefix("18/"), archive.read(stored.name))
        section = {"s3_wal_path": variables.pop("WALG_S3_PREFIX")}
        env = [{"name": f"STANDBY_{name}", "value": value} for name, value in variables.items()]
        standby = Cluster(place.api, "acid-far").create(numberOfInstances=1, standby=section, env=env)
        wait_for(standby, "Ready", "is the standby leader")
        command(place, "promote", standby.name)
        wait_for(standby, "Recovered", "was promoted at the end of the archive")
        standby.wait_settled(members=1)
        assert rows(standby) >= written
