"""Settings that change while a member starts are not forgotten."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import Pods, wait

pytestmark = pytest.mark.cluster


@pytest.mark.long
def test_settings_that_change_while_a_member_starts(pods: Pods) -> None:
    """The replica waits for WAL of an archive that does not answer, and so it does not accept connections yet."""
    primary, replica = two_members(pods, "late", 18, KUBERNETES_USE_CONFIGMAPS="true")
    hold = Path(replica.root, "tmp/hold")
    replica.run("mkdir", "-p", str(hold))
    command = f"while [ -e {hold} ]; do sleep 0.1; done; false"
    primary.configure({"postgresql": {"recovery_conf": {"restore_command": command}}})
    copy = replica.data / "patroni.dynamic.json"
    wait("the replica knows its archive", lambda: command in json.dumps(json.loads(copy.read_text())), replica)
    replica.end()
    replica.start()
    wait("it starts", lambda: replica.patroni().get("state") == "starting", replica)
    primary.configure({"postgresql": {"parameters": {"max_connections": 150, "work_mem": "5MB"}}})
    wait("it has read the new settings", lambda: '"5MB"' in copy.read_text(), replica)
    assert replica.patroni()["state"] == "starting"
    hold.rmdir()
    wait("a restart is pending", lambda: replica.patroni().get("pending_restart"), replica)
    wait("the others are in force", lambda: replica.sql("SHOW work_mem") == "5MB", replica)
