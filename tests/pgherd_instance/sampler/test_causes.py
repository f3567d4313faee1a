"""Each planted cause is named first within a minute, at the sampler's real pace. A healthy heavy load names none."""

from __future__ import annotations

import time

import pytest

from pgdiagnosis.causes import Kind
from tests.pgherd_instance.sampler.plants import LOOKUP, PLANTS, RENAME, SCHEMA, paced
from tests.pgherd_instance.sampler.shops import Shop, running_shop

pytestmark = pytest.mark.long


def learn_the_usual(shop: Shop, frames: int = 3) -> None:
    shop.frame(1, 1.0)
    for _ in range(frames):
        shop.frame(8, 0.5)


def test_there_are_twenty() -> None:
    assert len({kind for kind, _ in PLANTS.values()}) == 20


@pytest.mark.parametrize("name", PLANTS)
def test_a_planted_cause_is_named_first(name: str) -> None:
    kind, plant = PLANTS[name]
    with running_shop() as shop:
        shop.sql(*SCHEMA)
        steps = plant(shop)
        next(steps)
        paced(shop, "webshop", LOOKUP)
        learn_the_usual(shop)
        next(steps, None)
        deadline, named = time.monotonic() + 50, []
        while kind not in named and time.monotonic() < deadline:
            causes = shop.frame(10, 1.0).causes
            named += [cause.cause for cause in causes[:1]]
            print(name, causes[:2])  # noqa: T201 - pytest shows it after a failure
        assert kind in named


def test_a_healthy_heavy_load_has_no_cause() -> None:
    with running_shop() as shop:
        shop.sql(*SCHEMA)
        paced(shop, "webshop", LOOKUP, 300)
        paced(shop, "webshop", RENAME, 100)
        shop.load("report", "SELECT customer_id, max(note) FROM orders GROUP BY 1 ORDER BY 2 LIMIT 10", 1)
        learn_the_usual(shop, frames=6)
        frames = [shop.frame(10, 1.0) for _ in range(3)]
    assert min(frame.load for frame in frames) > 0.5
    # Other tests may really take the machine's CPUs.
    assert [cause for frame in frames for cause in frame.causes if cause.cause != Kind.BUSY_NODE] == []
