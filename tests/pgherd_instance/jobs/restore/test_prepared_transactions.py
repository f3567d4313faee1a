"""A source with a prepared transaction can be restored."""

from __future__ import annotations

import json

import pytest

from tests.pgherd_instance.pods import DCS, INITDB, Pods, wait

pytestmark = pytest.mark.cluster

MAJOR = 18


def test_a_clone_keeps_a_prepared_transaction(pods: Pods) -> None:
    dcs = {**DCS, "postgresql": {"parameters": {"max_prepared_transactions": 2}}}
    configuration = json.dumps({"postgresql": {}, "bootstrap": {"initdb": INITDB, "dcs": dcs}})
    source = pods.make("bank-0", MAJOR, SPILO_CONFIGURATION=configuration, **pods.archive("bank"))
    source.start()
    wait("it has a backup", lambda: list(pods.folder.glob("archive-*/**/*_backup_stop_sentinel.json")), source)
    source.sql("CREATE TABLE transfer (id int)", "BEGIN; INSERT INTO transfer VALUES (1); PREPARE TRANSACTION 'open'")
    moment = source.sql("SELECT to_json(now()) #>> '{}'")
    last = source.sql("CREATE TABLE later ()", "SELECT pg_walfile_name(pg_switch_wal())")
    wait("it is archived", lambda: source.sql("SELECT last_archived_wal FROM pg_stat_archiver") >= last, source)

    (directory,) = pods.folder.glob(f"archive-*/**/wal/{MAJOR}")
    archive = {"CLONE_WALG_FILE_PREFIX": str(directory), "CLONE_TARGET_TIME": moment, "CLONE_SCOPE": "bank"}
    clone = pods.make("copy-0", MAJOR, SPILO_CONFIGURATION=configuration, CLONE_METHOD="CLONE_WITH_WALG", **archive)
    clone.start()
    wait("the clone leads", clone.is_primary, clone)
    assert clone.sql("COMMIT PREPARED 'open'", "SELECT id FROM transfer") == "1"
