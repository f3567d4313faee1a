"""When a cluster is looked at again: a failure for good does not slow down what goes on beside it."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from operation_objects import operation
from pgherd.controllers.schedule import LISTED, OPERATION, SOON, UNHEALTHY_INTERVAL, PassEnd, schedule
from pgherd.errors import Invalid, Overloaded, PgherdError
from pgherd.facts.key import Key
from pgherd.kube.queue import LONGEST_BACKOFF, Queue
from pgherd.plan.planner import plan_cluster
from pgherd.planning.passes import PlannedPass
from plan.worlds import FORMER, KEY, LEADER, REPLICA, One, make_cluster

WAITS = [LEADER, REPLICA.but(template=FORMER), REPLICA.but(lag=None)]
REFUSED = Invalid("refused", code=422)
AT_REST = [LEADER, REPLICA]
SICK = [LEADER, REPLICA.but(state="starting")]


async def pause(members: list[One], *errors: PgherdError, before: int = 30, grants: Any = None, **end: Any) -> Any:
    """Seconds until the next look, None for never; ``before``: failures in a row."""
    extra = end.pop("extra", ())
    seen = make_cluster(members, spec={"grants": grants} if grants else {}, extra=extra)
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
    assert await pause(SICK) == UNHEALTHY_INTERVAL
    grants = [{"role": "analyst", "database": "shop", "privileges": ["CONNECT"]}]
    assert await pause(AT_REST, grants=grants) == LISTED


@pytest.mark.looptime
async def test_an_operation_that_waits_for_members_is_looked_at_again() -> None:
    """A replica that streams at last causes no event, and all members may be well before."""
    pending = {"phase": "Pending", "message": "no member can take over"}
    assert await pause(AT_REST, extra=[operation("Switchover", status=pending)]) == OPERATION
    assert await pause(AT_REST, extra=[operation("Switchover", status=pending, approved=False)]) is None
    assert await pause(AT_REST, extra=[operation("Upgrade", status=pending)]) is None


@pytest.mark.looptime
async def test_what_fails_for_good_is_tried_later_and_later() -> None:
    assert await pause(AT_REST, REFUSED) == LONGEST_BACKOFF
    assert await pause(AT_REST, REFUSED, changed=True) == LONGEST_BACKOFF, "it may be done and refused in each pass"


@pytest.mark.looptime
async def test_and_does_not_slow_down_the_rest() -> None:
    """Patroni does not tell that a replica has caught up: a rolling update would go on after sixteen minutes."""
    assert await pause(WAITS, REFUSED) == 10.0
    assert await pause(SICK, REFUSED) == UNHEALTHY_INTERVAL
    assert await pause(WAITS, REFUSED, before=0) == 0.005


@pytest.mark.looptime
async def test_what_patroni_hears_later_than_we_is_looked_at_again_whatever_fails() -> None:
    """Else a replica that was just reported would be believed in its old state for sixteen minutes."""
    assert await pause(AT_REST, heard=True) == SOON
    assert await pause(AT_REST, REFUSED, heard=True) == SOON
    assert await pause(WAITS, REFUSED, heard=True) == SOON


@pytest.mark.looptime
async def test_a_server_that_asks_for_patience_gets_it() -> None:
    busy = Overloaded("too many requests", code=429, retry_after=40)
    assert await pause(WAITS, busy, before=0) == 40.0
