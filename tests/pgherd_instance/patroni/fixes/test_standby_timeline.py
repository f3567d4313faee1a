"""The leader of a standby cluster publishes the timeline that it replays."""

from __future__ import annotations

import pytest

from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import Pod, Pods, wait


def published(pod: Pod) -> tuple[object, object]:
    """Return the state and the timeline of a member, as the operator sees them."""
    members = {member["name"]: member for member in pod.patroni("cluster").get("members", [])}
    member = members.get(pod.name, {})
    return member.get("state"), member.get("timeline")


@pytest.mark.cluster
def test_the_timeline_stays_when_the_source_is_gone(pods: Pods) -> None:
    first, second = two_members(pods, "lostsource", 18)
    standby = pods.make("leftalone-0", 18, STANDBY_HOST=second.address)
    standby.start()
    wait("the standby streams", lambda: published(standby) == ("streaming", 1), standby)
    first.end()
    wait("the standby follows the failover", lambda: published(standby) == ("streaming", 2), second, standby)

    second.end()

    wait("the standby has lost its source", lambda: published(standby)[0] not in ("streaming", None), standby)
    assert standby.sql("SELECT timeline_id FROM pg_control_checkpoint()") == "1", "no restartpoint on timeline 2"
    assert published(standby)[1] == 2
