"""A pair has one writer and loses no row, in whichever order it is stopped, promoted and started."""

from __future__ import annotations

import os

import pytest

from tests.support.platform.platforms import platform
from tests.system.e2e.backups.stop_orders import judge, order_of

SEEDS = [int(seed) for seed in os.environ.get("PGHERD_ORDERS", "12 31 20 9 4 11").split()]
"""Each has another order. Together they stop both clusters in both ways, and wake before and after the promotion."""


@pytest.mark.cluster
@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("seed", SEEDS)
def test_the_standby_takes_over_with_every_row(seed: int) -> None:
    with platform() as place:
        place.operator.start()
        judge(place, order_of(seed))
