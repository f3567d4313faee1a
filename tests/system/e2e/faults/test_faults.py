"""Three schedules of faults. `make soak` runs hundreds of them (docs/develop/soak.md)."""

from __future__ import annotations

import pytest

from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import platform
from tests.system.e2e.faults.drill import carry_out
from tests.system.e2e.faults.schedule import ETCD_OUTAGE, ISOLATE, KILL, PRIMARY, REPLICA, Fault, Schedule

pytestmark = [pytest.mark.cluster, pytest.mark.needs("faults"), pytest.mark.xdist_group("e2e-members")]

SCHEDULES = (
    Schedule(1, "synchronous", True, True, (Fault(KILL, PRIMARY, 1, 3), Fault(ISOLATE, REPLICA, 5, 5))),
    Schedule(2, "quorum", False, False, (Fault(ISOLATE, PRIMARY, 8, 2), Fault(KILL, REPLICA, 2, 2))),
    pytest.param(Schedule(4, "asynchronous", False, False, (Fault(ISOLATE, PRIMARY, 30, 2),)), marks=pytest.mark.long),
)


@pytest.mark.parametrize("schedule", SCHEDULES, ids=str)
def test_nothing_is_lost(shared: LocalkubePlatform, schedule: Schedule) -> None:
    result = carry_out(shared, schedule)
    assert not result.complaints()
    assert result.acknowledged > 0


@pytest.mark.long
def test_nothing_is_lost_with_etcd() -> None:
    faults = (Fault(ETCD_OUTAGE, PRIMARY, 25, 30), Fault(ISOLATE, PRIMARY, 25, 30))
    with platform({"kubernetes": {"enable_finalizers": True}}) as machine:
        machine.operator.start()
        result = carry_out(machine, Schedule(3, "synchronous", True, False, faults, etcd=True))
    assert not result.complaints()
    assert result.acknowledged > 0
