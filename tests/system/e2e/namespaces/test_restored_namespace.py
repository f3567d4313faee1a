"""A namespace that is restored from a backup has the data of that backup, and leaves its original alone."""

from __future__ import annotations

import base64
import contextlib
import re
from dataclasses import replace
from functools import partial

import pytest

from localkube.node.volumes import claim_directory
from pgjobs.keys import ADMISSION_REQUEST
from tests.support.platform.clusters import SYNCHRONOUS, Cluster, Writer
from tests.support.platform.disasters import archive_of, silence
from tests.support.platform.namespace_backups import (
    BEFORE_THE_RESOURCE,
    CLAIMS,
    KINDS,
    NamespaceBackup,
    create_namespace,
    delete_namespace,
)
from tests.support.platform.platforms import eventually, platform
from tests.support.servers.etcd_server import etcd_server
from tests.system.e2e.commands import command

pytestmark = [pytest.mark.cluster, pytest.mark.needs("folders")]

NAME = "acid-shop"
STORES = ("configmaps", "endpoints", "etcd")
HAS_HANDLER = "SELECT fdwhandler <> 0 FROM pg_foreign_data_wrapper WHERE fdwname = 'postgres_fdw'"
SUBSCRIPTION = "SELECT ARRAY[subenabled::text, subslotname] FROM pg_subscription"
JOBS = "SELECT current_setting('pgherd.scheduled_jobs', true)"


@pytest.fixture
def place(request):
    store = getattr(request, "param", "configmaps")
    options = {"kubernetes": {"enable_readiness_probe": True}, "aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}
    with etcd_server("127.0.0.1") if store == "etcd" else contextlib.nullcontext() as etcd:
        options |= {"etcd_host": etcd.host} if etcd else {"kubernetes_use_configmaps": store == "configmaps"}
        with platform(options) as made:
            made.operator.start()
            yield made


def start_original(place, members=2, **spec):
    cluster = Cluster(create_namespace(place.api, "shop"), NAME)
    cluster.create(numberOfInstances=members, patroni=SYNCHRONOUS, backup={"recover": True}, **spec)
    cluster.wait_settled(members=members)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")
    with cluster.connect() as session:
        session.execute("CREATE SUBSCRIPTION orders CONNECTION 'host=/absent' PUBLICATION orders WITH (connect=false)")
        session.execute("ALTER SUBSCRIPTION orders ENABLE")
        session.execute("CREATE EXTENSION postgres_fdw")
    return cluster


def back_up(place, cluster, folder):
    """Return a backup under writes, and the rows that it must have. The archive then gets the table ``later``."""
    with Writer(cluster) as writer:
        writer.progress()
        saved, pids = set(writer.acknowledged), replace(place, api=cluster.api).pids
        backup = NamespaceBackup.take(cluster.api, folder, partial(claim_directory, place.home), pids)
    with cluster.connect() as session:
        session.execute("CREATE TABLE later ()")
    segment = cluster.ask("SELECT pg_walfile_name(pg_switch_wal())")
    eventually(lambda: any((place.home / "archives").rglob(f"{segment}.lz4")), "the archive has the later commit")
    return backup, saved


def has_later_commit(cluster):
    return cluster.ask("SELECT to_regclass('later') IS NOT NULL")


def assert_has_only(cluster, saved):
    assert set(cluster.ask("SELECT array_agg(number) FROM written")) >= saved
    assert not has_later_commit(cluster)


def wait_until_held(cluster):
    def are_held():
        pods = cluster.pods().values()
        return pods and all(ADMISSION_REQUEST in pod["metadata"]["annotations"] for pod in pods)

    eventually(are_held, "each member waits to be admitted")
    assert not any(map(cluster.patroni, cluster.pods()))


def wait_for_message(cluster, kind, text):
    eventually(lambda: text in cluster.condition(kind).get("message", ""), f"{kind} says that {text}")
    return cluster.condition(kind)


def namespaces_in_secrets(cluster):
    values = (base64.b64decode(value) for one in cluster.children("secrets").values() for value in one["data"].values())
    return {found.decode() for value in values for found in re.findall(rb"acid-shop\.(\w+)\.svc", value)}


def files_of(archive):
    return {file: file.stat().st_mtime_ns for file in archive.rglob("*") if file.is_file()}


@pytest.mark.parametrize(
    "place", [STORES[0], *(pytest.param(one, marks=pytest.mark.long) for one in STORES[1:])], indirect=True
)
def test_a_copy_beside_its_original_and_then_in_its_place(place, tmp_path):
    original = start_original(place)
    backup, saved = back_up(place, original, tmp_path)
    archive, primary = archive_of(place, original), original.primary()

    copy = Cluster(create_namespace(place.api, "trial"), NAME)
    backup.restore(copy.api, BEFORE_THE_RESOURCE)
    wait_until_held(copy)
    eventually(lambda: namespaces_in_secrets(copy) == {"trial"}, "the Secrets lead to the copy")
    backup.restore(copy.api)
    copy.wait_settled(members=2)
    assert_has_only(copy, saved)
    assert (copy.ask(SUBSCRIPTION), copy.ask(JOBS)) == (["false", None], "off")
    assert wait_for_message(copy, "Recovered", "in namespace shop")["status"] == "True"
    assert (copy.ask(HAS_HANDLER), original.ask(HAS_HANDLER)) == (False, True)
    assert (original.primary(), original.ask(SUBSCRIPTION), original.ask(JOBS)) == (primary, ["true", "orders"], None)
    assert namespaces_in_secrets(original) == {"shop"}
    delete_namespace(copy.api)

    delete_namespace(original.api)
    stored = files_of(archive)
    backup.restore(create_namespace(place.api, "shop"))
    original.wait_settled(members=2)
    assert_has_only(original, saved)
    assert (original.ask(SUBSCRIPTION), original.ask(JOBS)) == (["false", "orders"], None)
    assert original.ask(HAS_HANDLER)
    assert wait_for_message(original, "Recovered", f"{archive} has later commits")["reason"] == "ArchiveNotReplayed"
    assert files_of(archive) == stored


@pytest.mark.long
@pytest.mark.parametrize("place", STORES, indirect=True)
def test_the_statefulset_returns_without_pods_operator_and_first_volume(place, tmp_path):
    original = start_original(place)
    original.wait_healthy()
    backup, saved = back_up(place, original, tmp_path)
    archive = archive_of(place, original)
    delete_namespace(original.api)
    stored = files_of(archive)
    place.operator.stop()
    backup.restore(create_namespace(place.api, "shop"), KINDS.keys() - {"pods"}, empty={f"pgdata-{NAME}-0"})
    wait_until_held(original)
    place.operator.start()
    original.wait_settled(members=2)
    assert_has_only(original, saved)
    assert files_of(archive) == stored


@pytest.mark.long
def test_only_volumes_and_secrets_are_restored(place, tmp_path):
    backup, saved = back_up(place, start_original(place), tmp_path)
    copy = Cluster(create_namespace(place.api, "trial"), NAME)
    backup.restore(copy.api, {CLAIMS, "secrets", "postgresqls"})
    copy.wait_settled(members=2)
    assert_has_only(copy, saved)
    assert (copy.ask(SUBSCRIPTION), copy.ask(JOBS)) == (["false", None], "off")
    assert namespaces_in_secrets(copy) == {"trial"}


@pytest.mark.long
def test_without_the_files_only_a_successor_starts(place, tmp_path):
    original = start_original(place)
    backup, _ = back_up(place, original, tmp_path)
    archive, claims = archive_of(place, original), original.children(CLAIMS)
    copy = Cluster(create_namespace(place.api, "trial"), NAME)
    backup.restore(copy.api, empty=claims)
    assert wait_for_message(copy, "Ready", "its volumes are empty")["status"] == "False"
    copy.api.call("DELETE", copy.path)
    eventually(lambda: not (copy.children(CLAIMS) or copy.children("services")), "the copy is deleted")
    source = {"cluster": NAME, "uid": original.resource["metadata"]["uid"], "timestamp": "latest"}
    copy.create(numberOfInstances=1, clone=source).wait_settled(members=1)
    assert eventually(lambda: has_later_commit(copy), "the cure has worked")
    delete_namespace(copy.api)
    delete_namespace(original.api)
    silence(archive)
    backup.restore(create_namespace(place.api, "shop"), empty=claims)
    original.wait_settled(members=2)
    assert has_later_commit(original)


@pytest.mark.long
def test_a_copy_with_the_path_of_the_original_s_archive_waits_for_its_own(place, tmp_path):
    original = start_original(place, members=1, env=[{"name": "WAL_BUCKET_SCOPE_SUFFIX", "value": "/fixed"}])
    backup, saved = back_up(place, original, tmp_path)
    copy = Cluster(create_namespace(place.api, "trial"), NAME)
    backup.restore(copy.api)
    wait_for_message(copy, "Ready", "is that of the original in shop. To fix: give the copy its own path in spec.env")
    copy.change(env=[{"name": "WAL_BUCKET_SCOPE_SUFFIX", "value": "/trial"}])
    copy.wait_settled(members=1)
    assert_has_only(copy, saved)


@pytest.mark.long
def test_a_slow_deletion_does_not_delete_the_restored_claims(place, tmp_path):
    cluster = start_original(place, members=1)
    backup, saved = back_up(place, cluster, tmp_path)
    service = f"{cluster.core}/services/{NAME}-repl"
    cluster.api.merge(service, {"metadata": {"finalizers": ["example.com/load-balancer"]}})
    cluster.api.call("DELETE", cluster.path)
    eventually(lambda: "deletionTimestamp" in cluster.api.get(service)["metadata"], "only the last objects are left")

    backup.restore(cluster.api, BEFORE_THE_RESOURCE)
    wait_until_held(cluster)
    cluster.api.merge(service, {"metadata": {"finalizers": None}})
    backup.restore(cluster.api)
    cluster.wait_settled(members=1)
    assert_has_only(cluster, saved)


@pytest.mark.long
def test_a_damaged_first_volume_leaves_a_cure(place, tmp_path):
    backup, saved = back_up(place, start_original(place), tmp_path)
    (tmp_path / f"pgdata-{NAME}-0/pgroot/data/global/pg_control").write_bytes(b"")
    backup.restore(place.api)
    copy = Cluster(place.api, NAME)
    assert "no readable data" in wait_for_message(copy, "Ready", f"pgherd failover {NAME} --to {NAME}-1")["message"]
    command(place, "failover", NAME, "--to", f"{NAME}-1")
    command(place, "rebuild", NAME, "--member", f"{NAME}-0")
    copy.wait_settled(members=2)
    assert_has_only(copy, saved)


@pytest.mark.long
@pytest.mark.parametrize(
    ("change", "members"), [(("restore", "--at", "latest", "--in-place"), 1), (("upgrade", "--to", "18"), 2)]
)
def test_a_rollback_in_a_copy_does_not_use_the_original_s_slots(place, tmp_path, change, members):
    """After an upgrade in place, only a replica keeps the previous data."""
    original = start_original(place, members=members, postgresql={"version": "17"})
    command(place, *change, NAME, "-n", "shop")
    original.wait_settled(members=members)
    backup, _ = back_up(place, original, tmp_path)
    backup.restore(place.api)
    copy = Cluster(place.api, NAME)
    copy.wait_settled(members=members)
    command(place, change[0], NAME, "--back")
    assert eventually(lambda: copy.ask(SUBSCRIPTION), "it admits clients") == ["false", None]
    assert copy.ask(JOBS) == "off"
    assert not any("publisher" in line for line in lines_since_the_last_start(place, copy.primary()))


def lines_since_the_last_start(place, member):
    logs = sorted((place.volume(member) / "pgroot/pg_log").glob("*.csv"), key=lambda file: file.stat().st_mtime)
    return logs[-1].read_text().rpartition("starting PostgreSQL")[2].splitlines()
