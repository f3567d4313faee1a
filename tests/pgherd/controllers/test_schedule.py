"""Scheduling of the next pass. A permanent failure does not slow down other work on the cluster."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import product
from typing import Any

import pytest

from pgherd.controllers.schedule import LISTED, OPERATION, SOON, UNHEALTHY_INTERVAL, PassEnd, schedule
from pgherd.controllers.unfinished import is_unfinished
from pgherd.errors import Invalid, Overloaded, PgherdError
from pgherd.facts.key import Key
from pgherd.facts.secret_owner import Recipient
from pgherd.kube.queue import LONGEST_BACKOFF, Queue
from pgherd.plan.planner import plan_cluster
from pgherd.planning.passes import PlannedPass
from tests.pgherd.plan.worlds import KEY, LEADER, PREVIOUS, REPLICA, One, make_cluster
from tests.support.kube.operation_objects import operation

WAITS = [LEADER, REPLICA.but(template=PREVIOUS), REPLICA.but(lag=None)]
REFUSED = Invalid("refused", code=422)
AT_REST = [LEADER, REPLICA]
UNHEALTHY = [LEADER, REPLICA.but(state="starting")]


async def pause(members: list[One], *errors: PgherdError, before: int = 30, grants: Any = None, **end: Any) -> Any:
    """Return the seconds until the next pass, or None for never. ``before`` counts consecutive failures."""
    extra = end.pop("extra", ())
    seen = make_cluster(members, spec={"grants": grants} if grants else {}, extra=extra)
    seen = replace(seen, observed=replace(seen.observed, recipients=end.pop("recipients", {})))
    queue: Queue[Key] = Queue(draw=lambda: 0.0)
    for _ in range(before if errors else 0):
        queue.retry(KEY)
        await queue.get()
        queue.done(KEY)
    start = asyncio.get_running_loop().time()
    schedule(queue, PlannedPass(seen.observed, plan_cluster(seen), seen.context), PassEnd(errors, **end))
    try:
        await asyncio.wait_for(queue.get(), 2 * LONGEST_BACKOFF)
    except TimeoutError:
        return None
    return round(asyncio.get_running_loop().time() - start, 3)


@pytest.mark.looptime
async def test_without_a_failure() -> None:
    assert await pause(AT_REST) is None
    assert await pause(AT_REST, changed=True) == SOON
    assert await pause(WAITS) == 10.0
    assert await pause(UNHEALTHY) == UNHEALTHY_INTERVAL
    grants = [{"role": "analyst", "database": "shop", "privileges": ["CONNECT"]}]
    assert await pause(AT_REST, grants=grants) == LISTED
    assert await pause(AT_REST, recipients={"shop": Recipient()}) == LISTED


@pytest.mark.looptime
async def test_an_operation_that_waits_for_members_is_rechecked() -> None:
    """A replica that starts streaming causes no event, and all members may already appear healthy."""
    pending = {"phase": "Pending", "message": "no member can take over"}
    assert await pause(AT_REST, extra=[operation("Switchover", status=pending)]) == OPERATION
    assert await pause(AT_REST, extra=[operation("Switchover", status=pending, approved=False)]) is None
    assert await pause(AT_REST, extra=[operation("Upgrade", status=pending)]) is None


@pytest.mark.looptime
async def test_a_permanent_failure_is_retried_with_backoff() -> None:
    assert await pause(AT_REST, REFUSED) == LONGEST_BACKOFF
    assert await pause(AT_REST, REFUSED, changed=True) == LONGEST_BACKOFF, "it may be done and refused in each pass"


@pytest.mark.looptime
async def test_a_permanent_failure_does_not_delay_other_work() -> None:
    """Patroni sends no event when a replica catches up, so a rolling update would stall for sixteen minutes."""
    assert await pause(WAITS, REFUSED) == 10.0
    assert await pause(UNHEALTHY, REFUSED) == UNHEALTHY_INTERVAL
    assert await pause(WAITS, REFUSED, before=0) == 0.005


@pytest.mark.looptime
async def test_changes_that_patroni_sees_late_are_rechecked_despite_failures() -> None:
    """Otherwise the old state of a replica that was just reported would persist for sixteen minutes."""
    assert await pause(AT_REST, heard=True) == SOON
    assert await pause(AT_REST, REFUSED, heard=True) == SOON
    assert await pause(WAITS, REFUSED, heard=True) == SOON
    assert await pause([], heard=True) != SOON, "no Patroni runs"


@pytest.mark.looptime
async def test_retry_after_is_honored() -> None:
    busy = Overloaded("too many requests", code=429, retry_after=40)
    assert await pause(WAITS, busy, before=0) == 40.0


@pytest.mark.looptime
async def test_the_report_of_a_killed_container_ends_without_an_event() -> None:
    # This uses the real clock, so the pause is shorter on a slow machine.
    killed = (datetime.now(UTC) - timedelta(seconds=30)).isoformat()
    assert 0 < await pause([LEADER, REPLICA.but(killed=killed)]) <= 150 + SOON
    assert await pause([LEADER, REPLICA.but(killed="2020-01-01T00:00:00Z")]) is None


@pytest.mark.looptime
async def test_unfinished_work_always_gets_another_pass() -> None:
    """Only a pass ends the work. Without one, clients that wait for idle workers would wait for minutes."""
    flags = (False, True)
    for members, changed, heard in product(([], AT_REST, WAITS, UNHEALTHY), flags, flags):
        seen = make_cluster(members)
        planned = PlannedPass(seen.observed, plan_cluster(seen), seen.context)
        if is_unfinished(planned, PassEnd(changed=changed, heard=heard)):
            assert await pause(members, changed=changed, heard=heard) is not None, (members, changed, heard)
