"""A member that died after settings were raised and lowered starts again, although it replays these changes.

Unpatched Patroni starts it with the last replayed values. If two parameters peaked at different times, each start then
fails at the peak of the other one, forever.
"""

from __future__ import annotations

import pytest

from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import Pod, Pods, wait

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def restart_with(parameters: dict[str, int], *members: Pod) -> None:
    """Restart the members one by one with these values."""
    members[0].configure({"postgresql": {"parameters": parameters}})
    for pod in members:
        wait("a restart is pending", lambda pod=pod: pod.patroni().get("pending_restart"), pod)
        pod.run("patronictl", "restart", pod.name.rpartition("-")[0], pod.name, "--force")
        for name, value in parameters.items():
            wait(
                f"{name} is {value}", lambda pod=pod, name=name, value=value: pod.sql(f"SHOW {name}") == str(value), pod
            )


def test_a_member_replays_two_peaks_of_settings_again(pods: Pods) -> None:
    primary, replica = two_members(pods, "peak", 18, KUBERNETES_USE_CONFIGMAPS="true")
    restart_with({"max_connections": 150, "max_worker_processes": 20}, replica)
    restart_with({"max_worker_processes": 8}, primary)
    restart_with({"max_connections": 60, "max_worker_processes": 20}, primary)
    restart_with({"max_worker_processes": 8}, primary)
    primary.sql("CREATE TABLE later AS SELECT 1 AS one")
    wait("the replica has replayed all of it", lambda: replica.sql("SELECT one FROM later") == "1", replica)
    replica.end()
    replica.start()
    wait("the replica streams", replica.is_streaming, replica, primary)
    assert "raising max_connections to 150 for this start" in replica.log()
