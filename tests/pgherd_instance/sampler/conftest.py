"""A server of its own for each test."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.pgherd_instance.sampler.shops import Shop, running_shop


@pytest.fixture
def shop() -> Iterator[Shop]:
    with running_shop() as running:
        running.sql("CREATE TABLE orders (id int PRIMARY KEY, note text)", "INSERT INTO orders VALUES (1, 'first')")
        yield running
