"""The unchanged manifest brings a cluster back after Kubernetes and the first store were lost together."""

from __future__ import annotations

import json
import logging
import shutil
import time
from pathlib import Path

import pytest

from pgarchive import tails
from pgarchive.store import open_store
from pgarchive.store.directory import DirectoryStore
from tests.support.platform.clusters import Cluster, TimedRows, Writer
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
from tests.system.e2e.commands import command, done

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("folders", "processes")]
logger = logging.getLogger(__name__)

CURRENT = "to less than 30 s ago"
IN_FOLDERS = {"recover": True, "copy": COPY_IN_FOLDER}


def wait_for(cluster: Cluster, condition: str, text: str) -> None:
    eventually(lambda: text in cluster.condition(condition).get("message", ""), f"{condition} says {text!r}")


def rows(cluster: Cluster) -> set[int]:
    return set(cluster.ask("SELECT array_agg(number) FROM written"))


def delete(place: Platform, cluster: Cluster) -> None:
    done(place, "delete", cluster.name, "--yes")
    eventually(lambda: not any(map(cluster.children, ("persistentvolumeclaims", "services", "secrets"))), "all is gone")


def test_the_copy_in_another_kind_of_store_survives_with_the_last_seconds():
    with platform({}) as place, Servers(place.own_address) as near, Servers(place.own_address) as far:
        place.operator.start()
        s3, azure = near.variables("s3", "spilo"), far.variables("azure", "spilo")
        secrets = {"near": S3_KEYS, "far": {"AZURE_STORAGE_ACCESS_KEY": AZURE_KEY}, "key": {"key": "k" * 32}}
        for name, keys in secrets.items():
            place.api.call("POST", f"{place.core}/secrets", {"metadata": {"name": name}, "stringData": keys})
        copy = {"destination": f"azure://{BUCKET}", "storageAccount": AZURE_ACCOUNT, "secretName": "far"}
        backup = {"destination": f"s3://{BUCKET}", "endpoint": s3["AWS_ENDPOINT"], "secretName": "near"}
        spec = {
            "backup": {**backup, "recover": True, "copy": {**copy, "endpoint": azure["AZURE_STORAGE_ENDPOINT"]}},
            "env": [{"name": "WALG_LIBSODIUM_KEY", "valueFrom": {"secretKeyRef": {"name": "key", "key": "key"}}}],
        }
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
        bucket = open_store(s3)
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
