"""A temporary clone is read, lost data is recovered from it, and it is deleted with its volume when it expires."""

from __future__ import annotations

import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest
import yaml

from pgherd.client.recovery.lost_database import longer
from pgherd.client.recovery.transfer import copy, server
from pgherd.client.session import Session
from pgherd.errors import PgherdError
from pgherd.kube.client import connect
from pgjobs.keys import CLONE_UNTIL
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, broken_invariants, eventually, platform
from tests.system.e2e.commands import done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-looks"), pytest.mark.needs("processes")]

CONTENT = """
CREATE ROLE shop; CREATE ROLE reader;
CREATE TABLE country (code text PRIMARY KEY); INSERT INTO country VALUES ('de');
CREATE TABLE customer (id serial PRIMARY KEY, country text REFERENCES country, name text);
CREATE INDEX by_name ON customer (name); ALTER TABLE customer OWNER TO shop; GRANT SELECT ON customer TO reader;
CREATE TABLE invoice (customer int REFERENCES customer);
INSERT INTO customer (country, name) SELECT 'de', n FROM generate_series(1, 5000) n; INSERT INTO invoice VALUES (7);
CREATE TABLE price (amount int); INSERT INTO price VALUES (1), (2);
CREATE TABLE visit (year int, page int, PRIMARY KEY (year, page)) PARTITION BY LIST (year);
CREATE TABLE visit_24 PARTITION OF visit FOR VALUES IN (2024); INSERT INTO visit VALUES (2024, 1), (2024, 2);
CREATE TABLE note (year int, text text) PARTITION BY LIST (year);
CREATE TABLE note_24 PARTITION OF note FOR VALUES IN (2024); INSERT INTO note VALUES (2024, 'old');
CREATE PUBLICATION pages FOR TABLE visit_24;
CREATE VIEW names AS SELECT name FROM customer; CREATE SCHEMA data; CREATE TABLE data.ledger ();
"""
COLUMN_VERSIONS = """BEGIN READ WRITE;
UPDATE pg_attribute SET attoptions = '{pg_attver=1}' WHERE attrelid = 'customer'::regclass AND attnum > 0; COMMIT"""
"""Makes a table look as if a later minor version had created it."""
ARCHIVE = f"shop={'店' * 19}!"
"""The name has the maximum length, so no suffix fits, and contains a character that libpq treats specially."""


@pytest.fixture(scope="module")
def archived() -> Iterator[Platform]:
    """Clusters are archived into a folder, and their volumes stay when they are deleted."""
    kept = {"enable_persistent_volume_claim_deletion": False, "enable_secrets_deletion": False}
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}, "kubernetes": kept}) as made:
        made.operator.start()
        yield made


async def test_lost_data_is_recovered_and_current_data_stays(archived: Platform) -> None:
    running = Cluster(archived.api, "acid-source").create(numberOfInstances=1)
    running.wait_settled(members=1)
    with running.connect() as session:
        session.execute(CONTENT)
        session.execute(f'CREATE DATABASE "{ARCHIVE}" OWNER shop')  # type: ignore[arg-type]
        session.execute(f"ALTER DATABASE \"{ARCHIVE}\" SET work_mem = '7MB'")  # type: ignore[arg-type]
    eventually(
        lambda: "any point in time from" in pgherd(archived, "backups", running.name).stdout, "there is a backup"
    )
    timestamp = running.ask("SELECT clock_timestamp()")
    eventually(lambda: running.ask("SELECT clock_timestamp()") > timestamp + timedelta(seconds=2), "some seconds later")
    with running.connect() as session:
        session.execute("DROP TABLE customer CASCADE; UPDATE price SET amount = 0; DROP TABLE visit_24")
        session.execute("ALTER TABLE note DETACH PARTITION note_24; UPDATE note_24 SET text = 'new'")
        session.execute(f'DROP DATABASE "{ARCHIVE}"')  # type: ignore[arg-type]

    refused = pgherd(archived, "clone", running.name, "--at", "2020-01-01T00:00:00Z")
    assert refused.returncode == 1
    assert "is the nearest restorable time" in refused.stderr
    at = (timestamp + timedelta(seconds=1)).isoformat()
    assert "--ttl 4h" in done(archived, "clone", running.name, "--at", at)
    observe = Cluster(archived.api, f"{running.name}-look")
    assert observe.ask("SELECT sum(amount) FROM price") == 3
    assert (observe.ask("SHOW transaction_read_only"), observe.ask("SHOW archive_command")) == ("on", "/bin/true")

    with observe.connect() as session:
        session.execute(COLUMN_VERSIONS)
    back = ("recover", running.name, "--yes")
    said = done(archived, *back, "--table", "customer")
    assert "public.customer is in" in said
    place = f"-n {archived.api.namespace} --kubeconfig {archived.kubeconfig}"
    assert f"pgherd recover {running.name} {place} --table public.names recovers the first" in said
    refused = pgherd(archived, *back, "--table", "ledger").stderr
    assert "has no table ledger in database postgres. To fix: --table data.ledger" in refused
    assert running.ask("SELECT count(*) FROM customer") == 5000
    assert running.ask("SELECT nextval('customer_id_seq')") > 5000
    assert running.ask("SELECT count(*) FROM pg_indexes WHERE tablename = 'customer'") == 2
    assert running.ask("SELECT count(*) FROM pg_constraint WHERE contype = 'f' AND convalidated") == 2
    assert running.ask("SELECT tableowner FROM pg_tables WHERE tablename = 'customer'") == "shop"
    assert running.ask("SELECT has_table_privilege('reader', 'customer', 'SELECT')") is True

    place = f"then_{datetime.fromisoformat(at):%Y%m%d_%H%M%S}"
    assert f"{place}.price is in" in done(archived, *back, "--table", "public.price")
    assert running.ask("SELECT sum(amount) FROM price") == 0
    assert running.ask(f"SELECT sum(amount) FROM {place}.price") == 3  # type: ignore[arg-type]
    assert observe.ask("SELECT sum(amount) FROM public.price") == 3
    assert "already" in pgherd(archived, *back, "--table", "price").stderr

    partitions_come_back(archived, running, place, *back)
    assert f"database {ARCHIVE} is in" in done(archived, *back, "--dbname", ARCHIVE)
    assert running.ask("SHOW work_mem", database=ARCHIVE) == "7MB"
    beside = longer(ARCHIVE, f"_{place}")
    assert f"database {beside} is in" in done(archived, *back, "--dbname", ARCHIVE)
    for database in (ARCHIVE, beside):
        assert running.ask("SHOW work_mem", database=database) == "7MB"
    await half_of_a_dump(archived, running, observe)

    goes_by_itself(archived, running, observe)


def partitions_come_back(archived: Platform, running: Cluster, place: str, *back: str) -> None:
    """Missing partitions are attached again. The copy of an existing partition stays detached."""
    assert "ALTER PUBLICATION pages ADD TABLE public.visit_24" in done(archived, *back, "--table", "visit_24")
    assert running.ask("SELECT count(*) FROM visit") == 2
    assert running.ask("SELECT count(*) FROM pg_index WHERE indrelid = 'visit_24'::regclass AND indisvalid") == 1
    assert f"{place}.note_24 is in" in done(archived, *back, "--table", "note_24")
    assert running.ask("SELECT count(*) FROM note") == 0
    assert running.ask(f"SELECT text FROM {place}.note_24") == "old"  # type: ignore[arg-type]


async def half_of_a_dump(archived: Platform, running: Cluster, observe: Cluster) -> None:
    """Check that a truncated dump and a dump that PostgreSQL refuses both leave nothing."""
    kube = await connect(archived.kubeconfig)
    try:
        session = Session(kube, archived.api.namespace)
        past, now = await server(session, observe.name, "postgres"), await server(session, running.name, "postgres")
        for text, end in (("CREATE TABLE half();", 3), ("CREATE TABLE half(); SELECT 1/0;", 0)):
            with pytest.raises(PgherdError, match="nothing was changed"):
                await copy(past, now, ["sh", "-c", f"echo '{text}'; exit {end}"])
            assert running.ask("SELECT to_regclass('half')") is None
    finally:
        await kube.close()


def goes_by_itself(archived: Platform, running: Cluster, observe: Cluster) -> None:
    """Check that the clone expires, and that the same annotation does not delete an ordinary cluster."""
    soon = (datetime.now(UTC) + timedelta(seconds=2)).isoformat()
    for cluster in (running, observe):
        archived.api.merge(cluster.path, {"metadata": {"annotations": {CLONE_UNTIL: soon}}})
    eventually(lambda: archived.api.find(observe.path) is None, "the look is gone")
    eventually(lambda: not observe.children("persistentvolumeclaims"), "its volume is deleted")
    claims = archived.api.get(f"{archived.core}/persistentvolumeclaims")["items"]
    assert [claim["metadata"]["name"] for claim in claims] == [f"pgdata-{running.name}-0"]
    eventually(
        lambda: "were not created for a temporary clone" in running.condition("Progressing")["message"], "it is said"
    )
    assert running.ask("SELECT count(*) FROM customer") == 5000


@pytest.mark.long
def test_a_cluster_is_restored_in_place_and_rolled_back(archived: Platform) -> None:
    """The result has the roles and passwords of the current manifest, even though the operator dies meanwhile."""
    cluster = Cluster(archived.api, "acid-turned").create()
    cluster.wait_settled(members=2)
    eventually(
        lambda: "any point in time from" in pgherd(archived, "backups", cluster.name).stdout, "there is a backup"
    )
    with cluster.connect() as session:
        session.execute("CREATE TABLE kept AS SELECT generate_series(1, 100) AS id")
    timestamp = cluster.ask("SELECT clock_timestamp()")
    eventually(lambda: cluster.ask("SELECT clock_timestamp()") > timestamp + timedelta(seconds=2), "some seconds later")
    cluster.change(users={"zalando": ["superuser"], "foo_user": [], "later": []})
    eventually(lambda: cluster.ask("SELECT count(*) FROM pg_roles WHERE rolname = 'later'") == 1, "there is a new role")
    with cluster.connect() as session:
        session.execute("DELETE FROM kept")

    at = (timestamp + timedelta(seconds=1)).isoformat()
    restore = ("restore", cluster.name, "--yes")
    with ThreadPoolExecutor() as pool:
        turning = pool.submit(done, archived, *restore, "--in-place", "--at", at)
        operations = f"{archived.api.root('pgherd.io/v1alpha1')}/postgresoperations"
        eventually(lambda: any("status" in one for one in archived.api.get(operations)["items"]), "it has begun")
        archived.operator.kill()
        archived.operator.start()
        archived.free_lease()
        assert "--back rolls back to the previous data" in turning.result()
    assert cluster.ask("SELECT count(*) FROM kept") == 100
    assert cluster.ask("SELECT current_user", user="later") == "later"
    assert "keeps previous data" in pgherd(archived, *restore, "--in-place", "--at", at).stderr
    assert cluster.condition("Recovered")["message"].startswith("restored in place")
    assert "rolled back to the previous data" in done(archived, *restore, "--back")
    assert cluster.ask("SELECT count(*) FROM kept") == 0
    eventually(lambda: cluster.condition("Recovered")["message"].startswith("rolled back"), "the report is replaced")
    assert "undoes that rollback" in done(archived, "restore", cluster.name, "--back", "--dry-run")
    done(archived, *restore, "--confirm")
    requests = (one["spec"] for one in archived.api.get(operations)["items"])
    (confirmed,) = (one for one in requests if (one["cluster"], one["action"]) == (cluster.name, "Confirm"))
    assert confirmed["arguments"]["identifier"].isdecimal()
    cluster.wait_settled(members=2)


@pytest.mark.long
def test_a_cluster_that_does_not_start_is_restored_and_so_is_a_deleted_one(archived: Platform) -> None:
    """The status has the reason. The archive is read without a running server, and then without any pod."""
    cluster = Cluster(archived.api, "acid-broken").create(numberOfInstances=1)
    cluster.wait_settled(members=1)
    eventually(
        lambda: "any point in time from" in pgherd(archived, "backups", cluster.name).stdout, "there is a backup"
    )
    with cluster.connect() as session:
        session.execute("CREATE TABLE kept AS SELECT generate_series(1, 100) AS id")
        session.execute("SELECT pg_switch_wal()")
    timestamp = cluster.ask("SELECT clock_timestamp()")
    with cluster.connect() as session:
        session.autocommit = True
        session.execute("ALTER SYSTEM SET shared_preload_libraries = 'no_such_library'")
        session.execute("CREATE TABLE later AS SELECT pg_switch_wal()")
        (last,) = session.execute("SELECT pg_walfile_name(pg_switch_wal())").fetchone()
    eventually(lambda: cluster.ask(f"SELECT last_archived_wal >= '{last}' FROM pg_stat_archiver"), "it is archived")
    archived.kill_pod(f"{cluster.name}-0")

    reason = 'PostgreSQL does not start: could not access file "no_such_library"'
    eventually(lambda: reason in pgherd(archived, "status", cluster.name).stdout, "the status has the reason")
    assert reason in pgherd(archived, "failover", cluster.name, "--to", "0", "--dry-run").stdout
    done(archived, "restore", cluster.name, "--yes", "--at", timestamp.isoformat(), "--as", "acid-copied")
    fixed = Cluster(archived.api, "acid-copied")
    fixed.wait_settled(members=1)
    assert fixed.ask("SELECT count(*) FROM kept") == 100

    restored = done(archived, "restore", cluster.name, "--in-place", "--yes", "--at", timestamp.isoformat())
    assert "--back rolls back to the previous data" in restored
    assert cluster.ask("SELECT count(*), to_regclass('later') IS NULL FROM kept") == 100
    done(archived, "restore", cluster.name, "--confirm", "--yes")
    # No server runs that Patroni could pause, so the change of the data is seen.
    (seen,) = broken_invariants()
    assert seen.startswith(f"{cluster.name}: its data ")

    uid = archived.api.get(cluster.path)["metadata"]["uid"]
    done(archived, "delete", cluster.name, "--yes")
    eventually(lambda: not cluster.pods(), "its pods are gone")
    refusal = pgherd(archived, "clone", cluster.name, "--at", timestamp.isoformat()).stderr
    advice = refusal.partition("If it was deleted: pgherd ")[2].partition(". ")[0]
    assert f"/{uid}/wal" in done(archived, *advice.split())


@pytest.mark.long
@pytest.mark.needs("full-volumes")
def test_a_recovery_without_disk_space_is_refused_before_it_begins() -> None:
    with platform({"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}, limited=True) as place:
        place.operator.start()
        cluster = Cluster(place.api, "acid-narrow").create(numberOfInstances=1, volume={"size": "700Mi"})
        cluster.wait_settled(members=1)
        with cluster.connect() as session:
            session.execute("CREATE TABLE wide AS SELECT repeat(md5(n::text), 30) FROM generate_series(1, 250000) AS n")
        eventually(
            lambda: "any point in time from" in pgherd(place, "backups", cluster.name).stdout, "there is a backup"
        )
        eventually(lambda: pgherd(place, "backup", cluster.name, "--yes").returncode == 0, "there is a large one")
        timestamp = cluster.ask("SELECT clock_timestamp()")
        eventually(
            lambda: cluster.ask("SELECT clock_timestamp()") > timestamp + timedelta(seconds=2), "some seconds later"
        )
        at = ("--at", (timestamp + timedelta(seconds=1)).isoformat())
        refused = pgherd(place, "restore", cluster.name, "--in-place", "--yes", *at).stderr
        assert re.search(r"\d+ MiB are free on the volume, but \d+ are needed next to the current data", refused), (
            refused
        )
        done(place, "clone", cluster.name, *at)
        refused = pgherd(place, "recover", cluster.name, "--table", "wide", "--yes").stderr
        assert re.search(r"has [\d.]+ MiB free, but copying [\d.]+ MiB needs", refused), refused
        assert cluster.ask("SELECT count(*) FROM wide") == 250000


@pytest.mark.long
def test_a_deleted_standby_is_restored_as_the_command_says(archived: Platform) -> None:
    source = Cluster(archived.api, "acid-followed").create(numberOfInstances=1)
    source.wait_settled(members=1)
    with source.connect() as session:
        session.execute("CREATE TABLE kept AS SELECT 7")
    standby = Cluster(archived.api, "acid-follower").create(numberOfInstances=1, standby={"standby_host": source.name})
    eventually(lambda: standby.condition("BackedUp").get("status") == "True", "the standby has a backup")
    recipe = done(archived, "delete", standby.name, "--yes").partition("spec.clone:")[2].splitlines()[0]
    copy = Cluster(archived.api, "acid-follower-copy").create(numberOfInstances=1, clone=yaml.safe_load(recipe))
    copy.wait_settled(members=1)
    assert copy.ask("TABLE kept") == 7


@pytest.mark.long
def test_a_restore_in_place_ends_if_git_brings_the_bad_parameter_back(archived: Platform) -> None:
    cluster = Cluster(archived.api, "acid-synced").create(numberOfInstances=1)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "there is a backup")
    with cluster.connect() as session:
        session.execute("ALTER SYSTEM SET shared_preload_libraries = 'no_such_library'")
    archived.kill_pod(f"{cluster.name}-0")
    eventually(lambda: "no_such_library" in pgherd(archived, "status", cluster.name).stdout, "it does not start")
    file = {"spec": {"postgresql": {"parameters": {"shared_preload_libraries": "no_such_library"}}}}

    def heal() -> None:
        archived.api.merge(f"{cluster.path}?fieldManager=argocd-controller", file)

    pods = cluster.uids()
    heal()
    eventually(lambda: cluster.uids() != pods, "the pod is being replaced, so no member reports the parameter")
    with ThreadPoolExecutor() as threads:
        restore = threads.submit(pgherd, archived, "restore", cluster.name, "--in-place", "--yes", "--at", "latest")
        eventually(lambda: heal() or restore.done(), "the command ends")
    warning, _, cause = restore.result().stderr.partition("has taken back the change")
    assert "Argo CD (argocd-controller) will undo this change" in warning
    assert "shared_preload_libraries: null" in cause
    done(archived, "delete", cluster.name, "--yes")
