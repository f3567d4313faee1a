"""Each planted cause is named first within a minute, at the sampler's real pace, and its printed fix ends it.

A healthy heavy load names none.
"""

from __future__ import annotations

import pytest

from pgdiagnosis.causes import Kind
from tests.pgherd_instance.sampler import everyday_plants  # noqa: F401 - registers its plants
from tests.pgherd_instance.sampler.drills import assert_named_and_fixed, learn_the_usual, spread
from tests.pgherd_instance.sampler.plants import LOOKUP, PLANTS, RENAME, SCHEMA, paced
from tests.pgherd_instance.sampler.shops import running_shop

pytestmark = pytest.mark.long


@pytest.mark.parametrize("name", spread(PLANTS))
def test_a_planted_cause_is_named_first_and_ends_with_its_fix(name: str) -> None:
    kind, plant = PLANTS[name]
    with running_shop() as shop:
        shop.sql(*SCHEMA)
        steps = plant(shop)
        next(steps)
        paced(shop, "webshop", LOOKUP)
        learn_the_usual(shop)
        next(steps, None)
        assert_named_and_fixed(shop, name, kind)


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
