"""Pods move between the pinned build of PostgreSQL 15 and the current one, which has column versions."""

from __future__ import annotations

import json
import re
import shutil
import signal
import subprocess
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path

import pytest

from pgherd_instance.config.wal_environment import BUCKETS_DIRECTORY
from pgherd_instance.postgres.older_server import installed_version
from pgjobs.older_servers import OVERRIDE, TAG
from tests.pgherd_instance.jobs.upgrade.upgrades import LOGICAL, archives, serves, upgrade
from tests.pgherd_instance.pods import Pod, Pods, wait
from tests.support.servers.postgresql_server import current, pinned

pytestmark = pytest.mark.cluster

MANUAL = Path(__file__).parents[2] / "docs/minor-updates.md"
RUNBOOK = MANUAL.parent / "runbooks/damaged-rows.md"
REFUSED = "To fix: use an image with PostgreSQL 15.20 or later"
SCHEMA = (
    "CREATE TYPE address AS (city text, zip int)",
    "CREATE TABLE customers (home address, earlier address[])",
    "CREATE INDEX ON customers (home)",
)
INSERT = "INSERT INTO customers VALUES (('Bonn', 1), ARRAY[('Ulm', 2)::address])"


def start(pod: Pod, build: Path, **variables: str) -> Pod:
    """Start the pod with this build, after stopping it if it runs."""
    if pod.process is not None:
        pod.signal(signal.SIGTERM)
        pod.ended()
    link = pod.root / "usr/lib/postgresql/15"
    link.unlink()
    link.symlink_to(build)
    pod.variables = {**pod.variables, **variables}
    pod.start()
    return pod


def lead(pod: Pod, build: Path, **variables: str) -> Pod:
    wait(f"{pod.name} leads", start(pod, build, **variables).is_primary, pod)
    return pod


def refusal(pod: Pod) -> str:
    """Start the pod with the older build, and return its log once it has refused."""
    assert start(pod, pinned(15)).ended()
    assert REFUSED in pod.log()
    return pod.log()


def wait_for_writer(pod: Pod, build: Path) -> None:
    version = str(installed_version(build / "bin"))
    wait(f"it names {version}", lambda: pod.patroni().get("tags", {}).get(TAG) == version, pod)


def updated_after_its_backup(pods: Pods) -> tuple[Pod, Path, str]:
    """Return a primary, its archive, and a time before the update."""
    variables = pods.archive("shop")
    bucket = Path(variables[BUCKETS_DIRECTORY])
    pod = lead(pods.make("shop-0", 15, **variables), pinned(15))
    (sentinel,) = wait("it has a backup", lambda: list(bucket.rglob("*_backup_stop_sentinel.json")), pod)
    pod.sql("CREATE TABLE early ()")
    before = datetime.now(UTC).isoformat()
    lead(pod, current(15)).sql(*SCHEMA, INSERT)
    archives(pod)
    wait("the archive names both writers", lambda: len(list(bucket.rglob("writers/*.json"))) == 2, pod)
    return pod, sentinel.parents[1], before


def clone_of(archive: Path) -> Mapping[str, str]:
    return {"CLONE_METHOD": "CLONE_WITH_WALG", "CLONE_SCOPE": "shop", "CLONE_WALG_FILE_PREFIX": str(archive)}


def test_the_volume_and_the_archive_refuse_an_older_server(pods: Pods) -> None:
    pod, archive, _ = updated_after_its_backup(pods)
    clone = pods.make("copy-0", 15, **clone_of(archive))
    assert "replaying" not in refusal(clone)
    refusal(pod)


@pytest.mark.long
def test_each_kind_of_copy_is_refused_unless_it_ends_before_the_update(pods: Pods) -> None:
    pod, archive, before = updated_after_its_backup(pods)
    login = {"CLONE_HOST": pod.address, "CLONE_USER": "standby", "CLONE_PASSWORD": pod.variables["PGPASSWORD_STANDBY"]}
    for copy in (
        pods.make("live-0", 15, CLONE_METHOD="CLONE_WITH_BASEBACKUP", CLONE_SCOPE="shop", **login),
        pods.make("stream-0", 15, STANDBY_HOST=pod.address),
        pods.make("follow-0", 15, STANDBY_WALG_FILE_PREFIX=str(archive)),
    ):
        refusal(copy)
        assert not list(copy.data.parent.rglob("PG_VERSION"))
    early = lead(pods.make("early-0", 15, **clone_of(archive), CLONE_TARGET_TIME=before), pinned(15))
    assert early.sql("SELECT count(*) FROM early") == "0"
    early.end()

    lead(pod, pinned(15), **{OVERRIDE: "15.19"})
    pod.variables = {**pod.variables, OVERRIDE: ""}
    assert REFUSED in upgrade(pod, 1, "--past=latest", "--check")
    assert upgrade(pod, 1, f"--past={before}", "--check") == ""
    pod.end()

    shutil.rmtree(archive / "writers")  # as in the archive of Spilo or an earlier release
    assert "recovery is complete" in refusal(pods.make("unrecorded-0", 15, **clone_of(archive)))


@pytest.mark.long
def test_an_update_can_be_undone_until_the_promotion_and_a_failover_loses_no_row(pods: Pods) -> None:
    old, new = lead(pods.make("pair-0", 15), pinned(15)), pods.make("pair-1", 15)
    for build in (current(15), pinned(15), current(15)):
        wait("it streams", start(new, build).is_streaming, new)
        wait_for_writer(new, pinned(15))
    old.signal(signal.SIGTERM)
    wait("the updated member leads", new.is_primary, new)
    new.sql(*SCHEMA, INSERT)
    wait_for_writer(start(old, pinned(15)), current(15))
    wait("it has the row", lambda: old.sql("SELECT count(*) FROM customers") == "1", old)
    new.signal(signal.SIGTERM)
    wait("the older member leads", old.is_primary, old)
    old.sql(INSERT, INSERT, "ANALYZE customers")
    wait_for_writer(old, current(15))

    lead(old, current(15))
    with pytest.raises(subprocess.CalledProcessError):
        old.sql("TABLE customers")
    find, repair = re.findall(r"```sql\n(.*?)```", RUNBOOK.read_text(), re.DOTALL)
    assert old.sql(find).splitlines() == ["customers|home|address", "customers|earlier|address[]"]
    old.sql(*repair.splitlines())
    assert old.sql(find) == ""
    old.sql("CREATE EXTENSION pg_trgm", "CREATE TABLE code (a bpchar UNIQUE, b char(3) UNIQUE, c text UNIQUE)")
    old.sql("CREATE INDEX ON code USING gist (c gist_trgm_ops)")
    (indexes,) = re.findall(r"```sql\n([^`]*gist_trgm_ops[^`]*)```", MANUAL.read_text())
    assert sorted(re.findall(r"code_\w+", old.sql(indexes))) == ["code_a_key", "code_c_idx"]
    assert old.sql("SET enable_seqscan = off", "SELECT count(*) FROM customers WHERE home = '(Bonn,1)'::address") == "3"
    assert old.run("pg_dump", "--table=customers").count("Ulm") == 3


def with_18(pod: Pod) -> Pod:
    (pod.root / "usr/lib/postgresql/18").symlink_to(pinned(18))
    return pod


def test_an_upgrade_that_would_fail_never_stops_the_server(pods: Pods) -> None:
    pod = lead(with_18(pods.make("trial-0", 15)), pinned(15))
    pod.sql("CREATE VIEW checkpoints AS SELECT checkpoints_timed FROM pg_stat_bgwriter")
    started = pod.sql("SELECT pg_postmaster_start_time()")
    error = upgrade(pod, 1)
    assert re.search(r"rejects the schema of database postgres: .*ERROR: .*checkpoints_timed.* does not exist", error)
    assert 'CREATE VIEW "public"."checkpoints"' in error
    assert pod.sql("SELECT pg_postmaster_start_time()") == started
    assert not list(pod.data.parent.glob("data_*"))


@pytest.mark.long
def test_only_a_copy_is_upgraded_to_an_earlier_release(pods: Pods) -> None:
    pod = lead(with_18(pods.make("ahead-0", 15, SPILO_CONFIGURATION=json.dumps(LOGICAL))), current(15))
    pod.sql(*SCHEMA, INSERT, "ALTER TABLE customers ADD id serial PRIMARY KEY")
    assert "use an image with PostgreSQL 18.7 or later" in upgrade(pod, 1, "--logical")
    pod.variables = {**pod.variables, OVERRIDE: "18.6"}
    assert "use --strategy logical" in upgrade(pod, 1)
    assert upgrade(pod, 1, "--logical") == ""
    wait("the new version serves", lambda: serves(pod, 18), pod)
    assert pod.sql("SELECT home FROM customers") == "(Bonn,1)"


@pytest.mark.long
def test_an_upgrade_between_current_releases_keeps_composite_values(pods: Pods) -> None:
    pod = pods.make("level-0", 15)
    (pod.root / "usr/lib/postgresql/17").symlink_to(current(17))
    lead(pod, current(15)).sql(*SCHEMA, INSERT, "SELECT lo_create(0)", """CREATE DATABASE "a='b' c" """)
    pod.sql("""ALTER DATABASE "a='b' c" SET default_transaction_read_only = on""", "CREATE ROLE app PASSWORD 'x'")
    assert upgrade(pod, 1, target=17) == ""
    wait("the new version serves", lambda: serves(pod, 17), pod)
    wait_for_writer(pod, current(17))
    assert pod.sql("SELECT home FROM customers") == "(Bonn,1)"
