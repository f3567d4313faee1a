"""A pair has one writer and loses no row, in whichever order it is stopped, promoted and started."""

from __future__ import annotations

import os

import pytest

from tests.support.host.polling import PATIENCE
from tests.support.host.releases import VERSION_0_4
from tests.support.platform.platforms import ON_KUBERNETES, platform
from tests.system.e2e.backups.stop_orders import HIBERNATE, PROMOTE, SOURCE, STANDBY, WAKE, Step, judge, order_of
from tests.system.e2e.interruptions.verdicts import TwoWriters

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(1800)]

SEEDS = [int(seed) for seed in os.environ.get("PGHERD_ORDERS", "18 91 8 9 10 65").split()]
"""Each has another order. They stop both clusters in both ways, and start them before and after the promotion."""


@pytest.mark.parametrize("seed", SEEDS)
def test_the_standby_takes_over_with_every_row(seed: int) -> None:
    with platform() as place:
        place.operator.start()
        judge(place, order_of(seed))


@pytest.mark.skipif(ON_KUBERNETES, reason="only localkube runs a release")
def test_the_judge_finds_the_second_writer_of_0_4_0() -> None:
    """That version starts a source beside its promoted standby."""
    steps = [Step(*one, PATIENCE) for one in ((HIBERNATE, SOURCE), (PROMOTE, STANDBY), (WAKE, SOURCE))]
    with platform(release=VERSION_0_4) as place:
        place.operator.start()
        with pytest.raises(TwoWriters):
            judge(place, steps)
