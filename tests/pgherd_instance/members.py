"""A primary with a replica, and the processes and labels of such members."""

from __future__ import annotations

from tests.pgherd_instance.pods import Pod, wait


def wal_receiver(pod: Pod) -> int:
    return int(wait("the WAL receiver runs", lambda: pod.running("walreceiver"), pod).pop())


def waits_for_copy(pod: Pod) -> str:
    """Return the member's published state, which is available even while its PostgreSQL is down."""
    members = pod.patroni("cluster").get("members", [])
    tags = {member["name"]: member.get("tags", {}) for member in members}
    return str(tags.get(pod.name, {}).get("waits_for_copy"))
