"""The primary keeps no archived WAL for an absent member, which catches up from the archive."""

import signal

import pytest

from pgherd_instance.jobs.backup import archive_status
from pgherd_instance.patroni.slots.idle_slots import KEPT
from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import wait

pytestmark = pytest.mark.cluster

RETAINED = "SELECT pg_current_wal_lsn() - restart_lsn FROM pg_replication_slots WHERE slot_name = '{}'"
FILES = (KEPT >> 24) + 6


def test_only_the_slot_of_the_member_is_advanced(pods):
    first, second = two_members(pods, "idle-slot", 18, **pods.archive("idle-slot"))
    first.configure({"ignore_slots": [{"name": "foreign"}]})
    wait("a backup can be restored", lambda: "since" in first.patroni()["tags"].get(archive_status.TAG, {}), first)
    second.signal(signal.SIGTERM)
    assert second.ended() == 0
    first.sql("CREATE TABLE rows (id int)", "SELECT pg_create_physical_replication_slot('foreign', true)")
    needed = first.data / "pg_wal" / first.sql("SELECT pg_walfile_name(pg_current_wal_lsn())")
    first.sql(*["INSERT INTO rows VALUES (1); SELECT pg_switch_wal()"] * FILES)

    def retained(slot):
        return int(first.sql(RETAINED.format(slot)))

    wait("the slot is advanced", lambda: retained(second.name.replace("-", "_")) < KEPT + 2**25, first)
    assert retained("foreign") > KEPT + 2**25
    first.sql("SELECT pg_drop_replication_slot('foreign')", "ALTER SYSTEM SET wal_keep_size = 0")
    first.sql("SELECT pg_reload_conf()")
    wait("the WAL is removed", lambda: first.sql("CHECKPOINT") or not needed.exists(), first)

    (second.data / "not-rebuilt").touch()
    second.start()
    wait("the member streams", second.is_streaming, first, second)
    wait("it has every row", lambda: second.sql("SELECT count(*) FROM rows") == str(FILES), second)
    assert (second.data / "not-rebuilt").exists()
