"""The unchanged manifest brings a cluster back after Kubernetes and the first store were lost together."""

from __future__ import annotations

import json
import logging
import os
import shutil
import subprocess
import time
from contextlib import ExitStack
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, expect

from pgarchive import tails
from pgarchive.ownership import heartbeat
from pgarchive.store import open_store
from pgarchive.store.directory import DirectoryStore
from tests.support.clients.browser import shuts_out, visiting
from tests.support.platform.clusters import SYNCHRONOUS, Cluster, TimedRows, Writer
from tests.support.platform.disasters import (
    COPY_IN_FOLDER,
    MOST_LOST_WITH_COPY,
    archive_of,
    copy_of,
    power_cut,
    silence,
)
from tests.support.platform.platforms import Platform, eventually, platform
from tests.support.stores.object_stores import AZURE_ACCOUNT, AZURE_KEY, BUCKET, S3_KEYS, Servers
from tests.support.stores.scripted_store import Fault, scripted_store
from tests.system.e2e.commands import command, done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("folders", "processes")]
logger = logging.getLogger(__name__)

CURRENT = "to less than 30 s ago"
IN_FOLDERS = {"recover": True, "copy": COPY_IN_FOLDER}
HANGS_FOR = int(os.environ.get("PGHERD_HANG", "480"))
"""Seconds for which the second store hangs."""
WAITING_WAL = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name ~ 'ready'"


def wait_for(cluster: Cluster, condition: str, text: str) -> None:
    eventually(lambda: text in cluster.condition(condition).get("message", ""), f"{condition} says {text!r}")


def rows(cluster: Cluster) -> set[int]:
    return set(cluster.ask("SELECT array_agg(number) FROM written"))


def delete(place: Platform, cluster: Cluster) -> None:
    has_copy = "copy" in cluster.resource["spec"].get("backup", {})
    assert ("is kept too" in done(place, "delete", cluster.name, "--yes")) == has_copy
    eventually(lambda: not any(map(cluster.children, ("persistentvolumeclaims", "services", "secrets"))), "all is gone")


def in_two_stores(place: Platform, near: Servers, far: Servers) -> dict[str, Any]:
    """Create the Secrets, and return the spec of an encrypted archive in S3 with a copy in Azure."""
    s3, azure = near.variables("s3", "spilo"), far.variables("azure", "spilo")
    secrets = {"near": S3_KEYS, "far": {"AZURE_STORAGE_ACCESS_KEY": AZURE_KEY}, "key": {"key": "k" * 32}}
    for name, keys in secrets.items():
        place.api.call("POST", f"{place.core}/secrets", {"metadata": {"name": name}, "stringData": keys})
    copy = {"destination": f"azure://{BUCKET}", "storageAccount": AZURE_ACCOUNT, "secretName": "far"}
    backup = {"destination": f"s3://{BUCKET}", "endpoint": s3["AWS_ENDPOINT"], "secretName": "near"}
    return {
        "backup": {**backup, "recover": True, "copy": {**copy, "endpoint": azure["AZURE_STORAGE_ENDPOINT"]}},
        "env": [{"name": "WALG_LIBSODIUM_KEY", "valueFrom": {"secretKeyRef": {"name": "key", "key": "key"}}}],
    }


def test_the_copy_in_another_kind_of_store_survives_with_the_last_seconds():
    with platform({}) as place, Servers(place.own_address) as near, Servers(place.own_address) as far:
        place.operator.start()
        spec = in_two_stores(place, near, far)
        cluster, acknowledged = Cluster(place.api, "acid-shop").create(**spec), TimedRows()
        cluster.wait_settled()
        wait_for(cluster, "BackedUp", CURRENT)
        with Writer(cluster, acknowledged=acknowledged) as writer:
            with far.hanging():
                command(place, "switchover", cluster.name)
                segment = cluster.ask("SELECT pg_walfile_name(pg_switch_wal())")
                archived = "SELECT last_archived_wal FROM pg_stat_archiver"
                eventually(lambda: (cluster.ask(archived) or "") >= segment, "PostgreSQL does not wait for the copy")
            cluster.wait_settled()
            wait_for(cluster, "BackedUp", CURRENT)
            listed = done(place, "backups", cluster.name)
            logger.info("%s\n%s", cluster.condition("BackedUp")["message"], listed)
            assert "copy: any point in time from" in listed
            # A recovery that ends with the last complete file must exceed the limit.
            until = time.time() + MOST_LOST_WITH_COPY
            eventually(lambda: max(acknowledged.times.values()) > until, "only tails have the last rows")
            writer.progress()
            with power_cut(place, cluster):
                delete(place, cluster)
        bucket = open_store(near.variables("s3", "spilo"))
        bucket.delete([stored.name for stored in bucket.tree("")])

        cluster.create(**spec)
        wait_for(cluster, "Ready", f"may still write to azure://{BUCKET}/spilo/acid-shop/")
        wait_for(cluster, "Recovered", f"continues the copy azure://{BUCKET}/spilo/acid-shop/")
        cluster.wait_settled()
        seconds = acknowledged.seconds_lost(rows(cluster))
        logger.info("lost the last %.1f s. %s", seconds, cluster.condition("Recovered")["message"])
        assert seconds <= MOST_LOST_WITH_COPY
        wait_for(cluster, "BackedUp", CURRENT)
        assert "OtherArchive" not in {event["reason"] for event in place.api.get(f"{cluster.core}/events")["items"]}


def offers_the_copy(cluster: Cluster) -> bool:
    message = cluster.condition("Ready").get("message", "")
    assert "copies the data" not in message
    return "If it is lost: move the fields" in message


def backups_until(place: Platform, cluster: Cluster, text: str) -> str:
    """Return the output of ``pgherd backups`` up to the line with this text, without waiting for its end."""
    words, output = [*place.program, "backups", cluster.name], ""
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        while text not in output and (line := process.stdout.readline()):
            output += line
        process.kill()
    return output


def test_the_copy_has_the_last_seconds_if_the_first_store_fails_before_the_machines():
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place, Servers(place.own_address) as near:
        place.operator.start()
        place.api.call("POST", f"{place.core}/secrets", {"metadata": {"name": "near"}, "stringData": S3_KEYS})
        endpoint = near.variables("s3", "")["AWS_ENDPOINT"]
        first = {"destination": f"s3://{BUCKET}", "endpoint": endpoint, "secretName": "near"}
        spec = {"numberOfInstances": 1, "backup": {**first, **IN_FOLDERS}}
        cluster, acknowledged = Cluster(place.api, "acid-shop").create(**spec), TimedRows()
        wait_for(cluster, "BackedUp", CURRENT)
        copy = copy_of(place, cluster)
        with near.hanging():
            with Writer(cluster, acknowledged=acknowledged) as writer:
                until = time.time() + 2 * MOST_LOST_WITH_COPY
                listed = backups_until(place, cluster, "the first store has not answered")
                assert "copy: any point in time" in listed
                assert "the first store has not answered" in listed
                writer.progress()
                eventually(lambda: max(acknowledged.times.values()) > until, "the outage has lasted")
                assert CURRENT in cluster.condition("BackedUp")["message"]
                with power_cut(place, cluster):
                    delete(place, cluster)
            silence(copy)
            cluster.create(**spec)
            eventually(lambda: offers_the_copy(cluster), "the cluster waits for the first store")
            logger.info("%s%s", listed, cluster.condition("Ready")["message"])
        wait_for(cluster, "Recovered", f"continues the copy {copy}")
        cluster.wait_settled(members=1)
        seconds = acknowledged.seconds_lost(rows(cluster))
        logger.info("lost the last %.1f s. %s", seconds, cluster.condition("Recovered")["message"])
        assert seconds <= MOST_LOST_WITH_COPY


def test_the_copy_has_the_last_seconds_of_a_member_that_was_created_without_the_first_store():
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place, Servers(place.own_address) as near:
        place.operator.start()
        place.api.call("POST", f"{place.core}/secrets", {"metadata": {"name": "near"}, "stringData": S3_KEYS})
        with scripted_store(near.variables("s3", "")["AWS_ENDPOINT"]) as relay:
            first = {"destination": f"s3://{BUCKET}", "endpoint": relay.address, "secretName": "near"}
            spec = {"numberOfInstances": 1, "backup": {**first, **IN_FOLDERS}, "patroni": None}
            cluster, acknowledged = Cluster(place.api, "acid-shop").create(**spec), TimedRows()
            wait_for(cluster, "BackedUp", CURRENT)
            copy = copy_of(place, cluster)
            with relay.meeting(Fault(403, "AccessDenied")), Writer(cluster, acknowledged=acknowledged) as writer:
                cluster.change(numberOfInstances=2)
                cluster.wait_healthy()
                command(place, "switchover", cluster.name)
                writer.progress()
                until = time.time() + 2 * MOST_LOST_WITH_COPY
                eventually(lambda: max(acknowledged.times.values()) > until, "the outage has lasted")
                wait_for(cluster, "BackedUp", CURRENT)
                logger.info("%s\n%s", cluster.condition("Archiving"), cluster.condition("BackedUp"))
                with power_cut(place, cluster):
                    delete(place, cluster)
            bucket = open_store(near.variables("s3", "spilo"))
            bucket.delete([stored.name for stored in bucket.tree("")])
            silence(copy)
            cluster.create(**spec)
            wait_for(cluster, "Recovered", f"continues the copy {copy}")
            cluster.wait_settled(members=1)
            seconds = acknowledged.seconds_lost(rows(cluster))
            logger.info("lost the last %.1f s. %s", seconds, cluster.condition("Recovered")["message"])
            assert seconds <= MOST_LOST_WITH_COPY


def write_into_copy(place: Platform, cluster: Cluster) -> set[int]:
    """Return all rows, of which the copy has the last only in a tail. It also has the newest backup."""

    def has_newest_backup() -> bool:
        listed = json.loads(done(place, "backups", cluster.name, "-o", "json"))
        names = [[backup["name"] for backup in one.get("backups", ())][-1:] for one in (listed, listed["copy"])]
        return bool(names[0]) and names[0] == names[1]

    eventually(has_newest_backup, "the copy has the newest backup")
    store = DirectoryStore(copy_of(place, cluster) / cluster.ask("SHOW server_version_num")[:2])
    with Writer(cluster) as writer:
        writer.progress()
        written, at = rows(cluster), cluster.ask("SELECT clock_timestamp()")
        eventually(lambda: any(piece.covers > at for piece in tails.listed(store)), "a tail has these rows")
    return written


def lose_with_first_store(place: Platform, cluster: Cluster) -> Path:
    """Return the copy."""
    first, copy = archive_of(place, cluster), copy_of(place, cluster)
    with power_cut(place, cluster):
        delete(place, cluster)
    shutil.rmtree(first.parents[1])
    silence(copy)
    return copy


def test_the_copy_follows_an_upgrade_a_restore_in_place_and_a_successor():
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        spec = {"numberOfInstances": 1, "backup": IN_FOLDERS, "postgresql": {"version": "17"}}
        cluster = Cluster(place.api, "acid-shop").create(**spec)
        wait_for(cluster, "BackedUp", CURRENT)
        write_into_copy(place, cluster)
        command(place, "upgrade", cluster.name, "--to", "18")
        cluster.wait_settled(members=1)
        command(place, "backup", cluster.name)
        command(place, "restore", cluster.name, "--at", "latest", "--in-place")
        cluster.wait_settled(members=1)
        command(place, "backup", cluster.name)
        written = write_into_copy(place, cluster)
        first = lose_with_first_store(place, cluster)

        cluster.create(**spec)
        wait_for(cluster, "Recovered", f"continues the copy {first}")
        cluster.wait_settled(members=1)
        assert rows(cluster) >= written
        written = write_into_copy(place, cluster)
        second = lose_with_first_store(place, cluster)

        # As if the successor's first backup had not been copied yet.
        shutil.rmtree(second / "18/basebackups_005")
        cluster.create(**spec)
        wait_for(cluster, "Recovered", f"continues the copy {second}")
        cluster.wait_settled(members=1)
        assert rows(cluster) >= written


def test_a_restore_and_a_proof_read_the_copy():
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        cluster = Cluster(place.api, "acid-shop").create(numberOfInstances=1, backup=IN_FOLDERS, enableBackupProof=True)
        wait_for(cluster, "BackedUp", CURRENT)
        written = write_into_copy(place, cluster)
        at = cluster.ask("SELECT clock_timestamp()")
        copy = copy_of(place, cluster)

        template = place.api.get(
            cronjob := f"/apis/batch/v1/namespaces/{place.api.namespace}/cronjobs/acid-shop-backup-proof"
        )
        job = {"metadata": {"name": "proof"}, "spec": template["spec"]["jobTemplate"]["spec"]}
        place.api.call("POST", cronjob.replace("cronjobs/acid-shop-backup-proof", "jobs"), job)
        eventually(lambda: any(copy.rglob("proof.json")), "the copy is proved")
        assert " was verified at " in done(place, "backups", cluster.name)

        write_into_copy(place, cluster)
        shutil.rmtree(archive_of(place, cluster) / "18/basebackups_005")
        command(place, "restore", cluster.name, "--at", at.isoformat(), "--as", "acid-then")
        restored = Cluster(place.api, "acid-then")
        assert f"restored from {copy}/18" in restored.condition("Recovered")["message"]
        assert "copy" not in restored.resource["spec"].get("backup", {})
        assert rows(restored) >= written


def test_a_time_that_the_user_chooses_is_found_in_the_copy():
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        cluster = Cluster(place.api, "acid-shop").create(numberOfInstances=1, backup=IN_FOLDERS)
        wait_for(cluster, "BackedUp", CURRENT)
        write_into_copy(place, cluster)
        written, at = rows(cluster), cluster.ask("SELECT clock_timestamp()")
        write_into_copy(place, cluster)
        choice = {"cluster": cluster.name, "uid": cluster.resource["metadata"]["uid"], "timestamp": at.isoformat()}
        copy = lose_with_first_store(place, cluster)

        cluster.create(numberOfInstances=1, backup=IN_FOLDERS, clone=choice)
        wait_for(cluster, "Recovered", f"restored from {copy}/18")
        wait_for(cluster, "BackedUp", CURRENT)
        assert rows(cluster) == written
        assert "OtherArchive" not in {event["reason"] for event in place.api.get(f"{cluster.core}/events")["items"]}


def test_the_console_and_a_waiting_cluster_show_the_copy(browser: Browser, axe: str, tmp_path: Path):
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        cluster = Cluster(place.api, "acid-shop").create(numberOfInstances=1, backup=IN_FOLDERS)
        wait_for(cluster, "BackedUp", CURRENT)
        write_into_copy(place, cluster)
        at = cluster.ask("SELECT clock_timestamp()")
        first, copy = archive_of(place, cluster), copy_of(place, cluster)
        address = f"/clusters/{place.api.namespace}/acid-shop/recovery?at={at:%Y-%m-%dT%H:%M:%S}Z"
        older = list(first.glob("18/basebackups_005/*_sentinel.json"))
        command(place, "backup", cluster.name)
        write_into_copy(place, cluster)
        for sentinel in older:
            sentinel.unlink()
        with visiting(browser, place.kubeconfig_with_namespace(), tmp_path) as visitor:
            page = visitor.open(address)
            expect(page.locator(".timeline .second-store")).to_have_count(1)
            expect(page.locator(".facts")).to_contain_text("in the second store")
            assert shuts_out(page, axe) == []
            page.get_by_role("button", name="Review the plan").click()
            page.get_by_role("button", name="Create the cluster").wait_for()
            assert "CLONE_COPY_WALG_FILE_PREFIX" in page.content()

        with power_cut(place, cluster):
            shutil.rmtree(first / "18/basebackups_005")
            (folder := tmp_path / "without-cache").mkdir()
            with visiting(browser, place.kubeconfig_with_namespace(), folder) as visitor:
                page = visitor.open(address)
                expect(page.get_by_role("heading", name="Only from the second store")).to_be_visible()
                expect(page.get_by_role("button", name="Review the plan")).to_be_enabled()
            delete(place, cluster)
        shutil.rmtree(first.parents[1])

        later = time.time() + 3600
        for heartbeat_file in copy.glob(f"{heartbeat.DIRECTORY}/*"):
            os.utime(heartbeat_file, (later, later))
        cluster.create(numberOfInstances=1, backup=IN_FOLDERS)
        wait_for(cluster, "Ready", "may still write")
        listed = done(place, "backups", cluster.name)
        logger.info("%s", listed)
        assert f"in spec.backup.copy, for spec.clone.uid: {copy.parent.name}" in listed
        described = json.loads(done(place, "backups", cluster.name, "-o", "json"))
        (earlier,) = described["copy"]["earlierArchives"]
        assert (described["earlierArchives"], bool(earlier["restorable"])) == ([], True)

        shutil.rmtree(first.parents[1], ignore_errors=True)
        first.parents[1].write_text("no directory")
        unreadable = pgherd(place, "backups", cluster.name)
        logger.info("%s%s", unreadable.stdout, unreadable.stderr)
        assert unreadable.returncode
        assert f"in spec.backup.copy, for spec.clone.uid: {copy.parent.name}" in unreadable.stdout


def test_a_standby_cluster_has_a_copy_before_and_after_its_promotion():
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        source = Cluster(place.api, "acid-source").create(numberOfInstances=1)
        source.wait_settled(members=1)
        spec = {"numberOfInstances": 1, "backup": IN_FOLDERS}
        standby = Cluster(place.api, "acid-shop").create(standby={"standby_host": source.name}, **spec)
        standby.wait_settled(members=1)
        copy = copy_of(place, standby)

        def switch() -> str:
            return source.ask("SELECT pg_walfile_name(pg_switch_wal()) FROM txid_current()")

        with Writer(source) as writer:
            writer.progress()
            switch()
            wait_for(standby, "BackedUp", "The copy reaches from")
            writer.progress()
        segment, written = switch(), rows(source)
        eventually(lambda: any(copy.rglob(f"{segment}.lz4")), "the copy has the WAL of the source")
        wait_for(standby, "BackedUp", "to the last complete WAL file")
        logger.info("%s\n%s", standby.condition("BackedUp"), done(place, "backups", standby.name))
        assert standby.condition("BackedUp")["status"] == "True"

        delete(place, source)
        command(place, "promote", standby.name)
        standby.wait_settled(members=1)
        written |= write_into_copy(place, standby)
        lose_with_first_store(place, standby)
        standby.create(**spec)
        wait_for(standby, "Recovered", f"continues the copy {copy}")
        standby.wait_settled(members=1)
        assert rows(standby) >= written


def test_a_running_cluster_makes_the_copy_its_destination():
    with platform({}) as place, Servers(place.own_address) as far, ExitStack() as first_store:
        place.operator.start()
        spec = in_two_stores(place, first_store.enter_context(Servers(place.own_address)), far)
        cluster = Cluster(place.api, "acid-shop").create(**spec)
        cluster.wait_settled()
        wait_for(cluster, "BackedUp", CURRENT)
        (before,) = json.loads(done(place, "backups", cluster.name, "-o", "json"))["copy"]["restorable"]
        with Writer(cluster) as writer:
            writer.progress()
            first_store.close()
            for _ in range(2):
                writer.progress()
                cluster.ask("SELECT pg_switch_wal()")
            written, at = rows(cluster), cluster.ask("SELECT clock_timestamp()")
            uids = set(cluster.uids().values())
            cluster.change(backup={**spec["backup"]["copy"], "copy": None})
            eventually(lambda: uids.isdisjoint(cluster.uids().values()), "the pods have the new destination")
            cluster.wait_settled()
            writer.progress()
        assert not writer.lost()
        segment = cluster.ask("SELECT pg_walfile_name(pg_switch_wal())")
        archived, kinds = "SELECT last_archived_wal FROM pg_stat_archiver", ("Archiving", "BackedUp")
        eventually(lambda: (cluster.ask(archived) or "") >= segment, "the new destination takes WAL")
        eventually(lambda: all(cluster.condition(kind)["status"] == "True" for kind in kinds), "the status is good")
        listed = json.loads(done(place, "backups", cluster.name, "-o", "json"))
        logger.info("%s", done(place, "backups", cluster.name))
        assert [window["start"] for window in listed["restorable"]] == [before["start"]], "there is no gap"
        command(place, "restore", cluster.name, "--at", at.isoformat(), "--as", "acid-then")
        assert written <= rows(Cluster(place.api, "acid-then")) < rows(cluster)


def fail_over(place: Platform, cluster: Cluster) -> float:
    """Kill the primary, and return the seconds until the replica accepts writes."""
    primary, (replica,) = cluster.primary(), cluster.replicas()
    with place.staying_dead(primary):
        began = time.monotonic()
        place.kill_pod(primary)
        eventually(lambda: cluster.writable(replica), "the replica is promoted")
        pause = time.monotonic() - began
    cluster.wait_healthy()
    return pause


def load(cluster: Cluster, until: float, written: list[int]) -> None:
    """Commit a row each second and complete a WAL file every ten, up to this monotonic time. Require little WAL."""
    with cluster.connect() as session:
        while time.monotonic() < until:
            session.execute("INSERT INTO written VALUES (%s)", [len(written)])
            written.append(len(written))
            if len(written) % 10 == 0:
                assert session.execute(WAITING_WAL).fetchone()[0] <= 1
                assert session.execute("SELECT count(*) FROM pg_ls_waldir()").fetchone()[0] <= 24
                session.execute("SELECT pg_switch_wal()")
            time.sleep(1)


@pytest.mark.timeout(HANGS_FOR + 900)
def test_a_hanging_second_store_keeps_no_wal_and_delays_no_failover():
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place, Servers(place.own_address) as far:
        place.operator.start()
        place.api.call("POST", f"{place.core}/secrets", {"metadata": {"name": "far"}, "stringData": S3_KEYS})
        endpoint = far.variables("s3", "")["AWS_ENDPOINT"]
        copy = {"destination": f"s3://{BUCKET}", "endpoint": endpoint, "secretName": "far"}
        server = {"version": "18", "parameters": {"max_wal_size": "128MB"}}
        cluster = Cluster(place.api, "acid-shop").create(backup={"copy": copy}, patroni=SYNCHRONOUS, postgresql=server)
        cluster.wait_healthy()
        wait_for(cluster, "BackedUp", CURRENT)
        with cluster.connect() as session:
            session.execute("CREATE TABLE written (number bigint)")
        usual, written = fail_over(place, cluster), list[int]()
        wait_for(cluster, "BackedUp", CURRENT)
        with far.hanging():
            began = time.monotonic()
            logger.info("the second store hangs")
            while cluster.condition("BackedUp")["reason"] != "CopyBehind":
                assert time.monotonic() < began + 360, "the warning comes within six minutes"
                load(cluster, time.monotonic() + 5, written)
            logger.info("after %.0f s: %s", time.monotonic() - began, cluster.condition("BackedUp")["message"])
            logger.info("a failover took %.1f s before, and %.1f s now", usual, fail_over(place, cluster))
            while time.monotonic() < began + HANGS_FOR:
                load(cluster, time.monotonic() + 20, written)
                assert cluster.condition("BackedUp")["reason"] == "CopyBehind"
                assert cluster.condition("Archiving")["status"] == "True"
            logger.info(
                "%d WAL files. %s", cluster.ask("SELECT count(*) FROM pg_ls_waldir()"), cluster.condition("BackedUp")
            )
            archived = cluster.ask("SELECT last_archived_time FROM pg_stat_archiver")
        resumed = time.monotonic()
        wait_for(cluster, "BackedUp", CURRENT)
        logger.info("the copy has caught up after %.0f s", time.monotonic() - resumed)
        assert rows(cluster) == set(written)
        listed = json.loads(done(place, "backups", cluster.name, "-o", "json"))
        ((in_first,), (in_copy,)) = listed["restorable"], listed["copy"]["restorable"]
        assert in_copy["start"] == in_first["start"]
        assert datetime.fromisoformat(in_copy["end"]) > archived - timedelta(seconds=30)
