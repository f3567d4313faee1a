"""PostgreSQL dies or hangs while its pod keeps running: a synchronous standby takes over, and no other replica does."""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

import pytest

from pgherd_instance.system.processes import children
from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import Pod, Pods, wait
from tests.support.host.system_processes import command_lines, signal_all

pytestmark = pytest.mark.cluster

CONFIG_MAPS = {"KUBERNETES_USE_CONFIGMAPS": "true"}


def postmaster(pod: Pod) -> int:
    """Return its PID on this machine, which differs from that in ``postmaster.pid`` if the pod has a PID namespace."""
    lines = command_lines(pod.processes())
    (pid,) = (pid for pid, line in lines.items() if "bin/postgres -D " in line and children(pid))
    return pid


def synchronous(primary: Pod, replica: Pod) -> tuple[Pod, Pod]:
    """The lock outlasts the test, so that it can move only if its holder releases it."""
    primary.configure({"synchronous_mode": True, "ttl": 1000})
    wait("the replica is synchronous", lambda: replica.patroni().get("sync_standby"), primary, replica)
    # Two loops, so that the primary has read its own change and has checked its server since.
    primary.wait_for_cycles(2)
    primary.sql("CREATE TABLE written ()")
    return primary, replica


def test_a_dead_server_is_replaced_by_the_synchronous_standby(pods: Pods) -> None:
    primary, replica = synchronous(*two_members(pods, "dead", 18, **CONFIG_MAPS))
    os.kill(postmaster(primary), signal.SIGKILL)
    wait("the replica takes over", replica.is_primary, primary, replica)
    assert replica.sql("SELECT to_regclass('written')") == "written"


@pytest.mark.long
def test_a_stopped_server_is_replaced_and_rejoins(pods: Pods) -> None:
    primary, replica = synchronous(*two_members(pods, "hung", 18, **CONFIG_MAPS))
    pid = postmaster(primary)
    signal_all([pid, *children(pid)], signal.SIGSTOP)
    wait("the replica takes over", replica.is_primary, primary, replica)
    assert replica.sql("SELECT to_regclass('written')") == "written"
    assert "its postmaster is stopped" in primary.log()
    wait("the previous primary follows", primary.is_streaming, primary, replica)


@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="mounting a file system needs root")
def test_a_server_on_a_stalled_disk_is_replaced(pods: Pods, tmp_path: Path) -> None:
    primary, replica = (pods.make(f"stalled-{number}", 18, **CONFIG_MAPS) for number in (0, 1))
    disk, volume = tmp_path / "disk", primary.root / "home/postgres/pgdata"
    subprocess.run(["mkfs.ext4", "-q", disk, "400M"], check=True, capture_output=True)
    subprocess.run(["mount", "-o", "loop", disk, volume], check=True)
    try:
        pods.sandbox.own(volume)
        primary.start()
        wait("it leads", primary.is_primary, primary)
        replica.start()
        wait("the replica streams", replica.is_streaming, primary, replica)
        synchronous(primary, replica)
        subprocess.run(["fsfreeze", "--freeze", volume], check=True)
        try:
            client = primary.begin("psql", "-Xc", "CREATE TABLE unacknowledged ()")
            wait("the replica takes over", replica.is_primary, primary, replica)
        finally:
            subprocess.run(["fsfreeze", "--unfreeze", volume], check=True)
        assert client.wait(120) != 0
        assert replica.sql("SELECT to_regclass('written')") == "written"
        assert "its disk completes no write" in primary.log()
        wait("the previous primary follows", primary.is_streaming, primary, replica)
    finally:
        subprocess.run(["umount", "--lazy", volume], check=True)


@pytest.mark.long
def test_without_a_synchronous_standby_a_dead_server_is_restarted(pods: Pods) -> None:
    primary, replica = two_members(pods, "alone", 18, **CONFIG_MAPS)
    pid = postmaster(primary)
    os.kill(pid, signal.SIGKILL)
    wait("it is restarted", lambda: "starting primary after failure" in primary.log() and primary.is_primary(), primary)
    assert not replica.is_promoted()
