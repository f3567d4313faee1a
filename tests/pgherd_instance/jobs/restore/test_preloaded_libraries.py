"""Data that needs preloaded libraries is proved, restored, cloned and upgraded."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator

import pytest

from pgarchive import proof
from pgarchive.archive import backups, open_archive
from pgherd_instance.postgres import recovery_report
from tests.pgherd_instance.jobs.restore.restores import MAJOR, archived, restore_to, rows, spoiled
from tests.pgherd_instance.jobs.upgrade.upgrades import cluster, report, serves, upgrade
from tests.pgherd_instance.pods import DCS, INITDB, Pods, wait
from tests.support.servers.postgresql_server import pinned
from tests.support.servers.preloaded_extensions import OWN, WRITE_RECORD, using_extended

pytestmark = [pytest.mark.cluster, pytest.mark.long]

FILL = (
    f"CREATE EXTENSION {OWN}",
    "CREATE EXTENSION pgaudit",
    "CREATE TABLE indexed (n int PRIMARY KEY)",
    "CREATE INDEX ON indexed USING own_index (n)",
    "INSERT INTO indexed VALUES (1)",
    WRITE_RECORD,
)
PARAMETERS = {"wal_level": "logical", "track_commit_timestamp": "on", "max_prepared_transactions": 2}
# pg_prewarm starts a worker, as a scheduler does.
CONFIGURATION = json.dumps(
    {
        "postgresql": {"parameters": {"shared_preload_libraries": f"{OWN},pgaudit,pg_prewarm"}},
        "bootstrap": {"initdb": INITDB, "dcs": {**DCS, "postgresql": {"parameters": PARAMETERS}}},
    }
)


@pytest.fixture(autouse=True)
def installations() -> Iterator[None]:
    with using_extended(17, MAJOR):
        yield


def test_proof_clone_and_restore_in_place(pods: Pods) -> None:
    (pod,), place = archived(pods, "own", 1, SPILO_CONFIGURATION=CONFIGURATION)
    pod.sql(*FILL, "BEGIN; INSERT INTO indexed VALUES (2); PREPARE TRANSACTION 'open'")
    moment = spoiled(pod)

    checker, archive = pods.make("own-proof-0", MAJOR, **place, SCOPE="own"), open_archive(place)
    installation, prove = checker.root / f"usr/lib/postgresql/{MAJOR}", ("-m", "pgherd_instance", "prove-backup")
    complete = installation.readlink()
    installation.unlink()
    installation.symlink_to(pinned(MAJOR))
    with pytest.raises(subprocess.CalledProcessError) as untested:
        checker.run(checker.sandbox.python, *prove)
    assert "was not tested: the WAL has records of an extension" in untested.value.stderr
    assert f"This pod lacks the library {OWN}, pgaudit for PostgreSQL {MAJOR}. To fix: add" in untested.value.stderr
    installation.unlink()
    installation.symlink_to(complete)
    checker.run(checker.sandbox.python, *prove)
    proved = proof.read(archive, backups(archive)[-1].name)
    assert proved is not None
    assert not proved.problem

    source = {"CLONE_WALG_FILE_PREFIX": place["WALG_FILE_PREFIX"], "CLONE_TARGET_TIME": moment, "CLONE_SCOPE": "own"}
    without = json.dumps({**json.loads(CONFIGURATION), "postgresql": {}})
    clone = pods.make("copy-0", MAJOR, CLONE_METHOD="CLONE_WITH_WALG", SPILO_CONFIGURATION=without, **source)
    clone.start()
    wait("the clone leads", clone.is_primary, clone)
    assert rows(clone) == "20000"
    assert f"the backup preloaded {OWN}, pgaudit, pg_prewarm, and" in str(recovery_report.read(clone.data)["message"])
    clone.end()

    restore_to(pod, moment)
    wait("the past serves", lambda: pod.is_primary() and rows(pod) == "20000", pod)
    assert pod.sql("COMMIT PREPARED 'open'", "SELECT count(pg_xact_commit_timestamp(xmin)) FROM indexed") == "2"
    assert "preloaded" not in str(recovery_report.read(pod.data)["message"])


def test_logical_upgrade_and_its_rollback(pods: Pods) -> None:
    (pod,) = cluster(pods, "audited", 1, 17, MAJOR, SPILO_CONFIGURATION=CONFIGURATION)
    pod.sql("DROP TABLE scratch", *FILL)
    pod.sql(
        "CREATE FUNCTION unused() RETURNS event_trigger LANGUAGE c AS '$libdir/pg_prewarm', 'pg_prewarm'",
        "CREATE EVENT TRIGGER unused ON table_rewrite EXECUTE FUNCTION unused()",
    )
    assert "needs the library pg_prewarm, whose workers would run twice" in upgrade(pod, 1, "--logical", target=MAJOR)
    pod.sql("DROP FUNCTION unused CASCADE")

    assert upgrade(pod, 1, "--logical", target=MAJOR) == ""
    wait("the previous version follows", lambda: report(pods, pod, "former-data").get("state") == "follows", pod)
    wait("all is done", lambda: report(pods, pod)["phase"] == "done", pod)
    pod.sql(WRITE_RECORD, "INSERT INTO indexed VALUES (2)")
    assert len(pod.running("autoprewarm")) == 1, "the previous version runs a worker too"
    assert upgrade(pod, 1, "--back", target=MAJOR) == ""
    wait("the previous version serves", lambda: serves(pod, 17), pod)
    assert pod.sql("SELECT count(*) FROM indexed") == "2"
