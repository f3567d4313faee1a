"""A random user mixes all operations that touch previous data, while pods stay away and weeks pass.

No unique row goes without a ``Confirm`` for its copy, nothing expires early, and each repair can start.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random

import pytest

from tests.pgherd.plan.kept_volumes import SWITCHES, WEEK, Volumes, phase
from tests.support.suite.tiers import long_cases

EVENTS = 30


def upgrade(cluster: Volumes, random: Random) -> None:
    if cluster.current.version < 18 and not cluster.unfinished("Upgrade"):
        cluster.version = cluster.current.version + 1
        cluster.annotations.pop("last-major-upgrade-failure", None)
        _until_switch(cluster, random)


def restore(cluster: Volumes, random: Random) -> None:
    cluster.request("Restore", at="latest")
    _until_switch(cluster, random)


def roll_back(cluster: Volumes, random: Random) -> None:
    cluster.request("Revert")
    if random.random() < 0.3:
        confirm(cluster, random)
    elif random.random() < 0.5:
        _until_switch(cluster, random)


def _until_switch(cluster: Volumes, random: Random) -> None:
    """Stop at the switch, before the operator has seen it. Trouble often follows at that moment."""
    before = cluster.current.identifier
    for _ in range(9):
        if cluster.current.identifier == before:
            cluster.reconcile()
    if cluster.current.identifier != before and (trouble := random.choice((None, stay_away, break_down))):
        trouble(cluster, random)
        cluster.reconcile(2)
        random.choice((delete_operation, repair, write))(cluster, random)


def confirm(cluster: Volumes, random: Random) -> None:
    """The command line names what the pods report. A manifest may name nothing."""
    seen = {one.previous.identifier for one in cluster.members.values() if one.previous and one.pod != "pending"}
    cluster.request("Confirm", **({"identifier": ",".join(sorted(seen))} if seen and random.random() < 0.5 else {}))


def move(cluster: Volumes, _: Random) -> None:
    cluster.size -= 1
    cluster.request("Move")


def scale(cluster: Volumes, random: Random) -> None:
    cluster.desired = random.choice((2, 2, 3, 3, 1))


def switch_over(cluster: Volumes, random: Random) -> None:
    if cluster.job is None and (candidates := cluster.replicas("running")):
        cluster.leader = random.choice(candidates)


def stay_away(cluster: Volumes, random: Random) -> None:
    """Replace a pod with one that stays pending, preferably that of a member with previous data."""
    if cluster.members[cluster.leader].previous and random.random() < 0.7:
        switch_over(cluster, random)
    running = cluster.replicas("running")
    keepers = [one for one in running if cluster.members[one].previous and random.random() < 0.7]
    if running:
        cluster.members[random.choice(keepers or running)].pod = "pending"


def come_back(cluster: Volumes, _: Random) -> None:
    for ordinal in cluster.replicas("pending"):
        cluster.members[ordinal].pod = "running"
    cluster.write()


def break_down(cluster: Volumes, random: Random) -> None:
    if running := cluster.replicas("running"):
        cluster.members[random.choice(running)].pod = "broken"


def repair(cluster: Volumes, _: Random) -> None:
    """A rebuild starts, also while a switch waits for that replica."""
    for ordinal in cluster.replicas("broken"):
        if cluster.job is None and all(one["spec"]["action"] in SWITCHES for one in cluster.unfinished()):
            request = cluster.request("Rebuild", member=f"acid-demo-{ordinal}")
            for _pass in range(12):
                if phase(request) != "Succeeded":
                    cluster.reconcile()
            assert phase(request) == "Succeeded", f"blocked: the rebuild does not start: {request['status']['message']}"


def delete_operation(cluster: Volumes, random: Random) -> None:
    """Delete one by force, whatever its finalizers. Its job goes on."""
    if chosen := cluster.unfinished() or list(cluster.operations.values()):
        del cluster.operations[random.choice(chosen)["metadata"]["name"]]
        cluster.switch()


def wait_for_weeks(cluster: Volumes, random: Random) -> None:
    cluster.reconcile(2)
    cluster.now += random.choice((WEEK / 2, WEEK * 2, WEEK * 2))
    if random.random() < 0.3:
        cluster.request("Revert")
    cluster.reconcile(2)


def write(cluster: Volumes, _: Random) -> None:
    cluster.write()


USUAL: tuple[Callable[[Volumes, Random], None], ...] = (upgrade, upgrade, restore, roll_back, confirm, confirm, move)
AROUND = (scale, switch_over, stay_away, come_back, come_back, repair, delete_operation, wait_for_weeks, wait_for_weeks)


def assert_that_the_user_can_clean_up(cluster: Volumes) -> None:
    """A confirmation frees the cluster of all previous data, also of that of pods that never return."""
    cluster.switch()
    cluster.operations.clear()
    cluster.version, cluster.desired = cluster.current.version, cluster.live
    cluster.reconcile()
    request = cluster.request("Confirm")
    cluster.reconcile(3)
    assert phase(request) == "Succeeded", f"blocked: {request['status']['message']}"
    for ordinal in cluster.replicas("pending", "broken"):
        cluster.members[ordinal].pod = "running"
    cluster.write()
    cluster.reconcile(4)
    left = [ordinal for ordinal in range(cluster.live) if cluster.members[ordinal].previous]
    assert not left, f"hidden: the members {left} still keep confirmed data"


def live(seed: int) -> None:
    random = Random(seed)
    cluster = Volumes(when_scaled=("retain", "delete")[seed % 2])
    for _ in range(EVENTS):
        cluster.write()
        random.choice(USUAL + AROUND)(cluster, random)
        cluster.reconcile(random.choice((0, 1, 1, 3)))
    assert_that_the_user_can_clean_up(cluster)


@pytest.mark.parametrize("seed", [*range(6), *long_cases(*range(6, 60))])
def test_no_unique_row_goes_without_a_confirmation(seed: int) -> None:
    live(seed)
