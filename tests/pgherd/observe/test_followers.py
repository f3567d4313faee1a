"""A standby waits for its source only once its record shows that it has seen that source alive."""

from __future__ import annotations

import msgspec
import pytest

from pgherd.facts.postgresql import PostgresqlResource
from pgherd.facts.source import Promotion
from pgherd.observe.followers import promotion_of
from pgjobs.keys import SOURCE_IS_GONE
from pgjobs.writer import Record

STANDBY = {"standby": {"standby_host": "acid-a"}}


@pytest.mark.parametrize(
    ("spec", "confirmation", "record", "expected"),
    [
        pytest.param(STANDBY, "", Record("b"), Promotion.HELD, id="not requested"),
        pytest.param({}, "", Record("b"), Promotion.POSSIBLE, id="not yet recorded"),
        pytest.param({}, "", Record("b", asks=True, silent_since=5), Promotion.POSSIBLE, id="counts the silence"),
        pytest.param({}, "new", Record("b", asks=True, consent="old"), Promotion.POSSIBLE, id="confirmed again"),
        pytest.param({}, "old", Record("b", asks=True, consent="old"), Promotion.HELD, id="refuted"),
        pytest.param(STANDBY, "", Record("b", asks=True, silent_since=5), Promotion.POSSIBLE, id="just withdrawn"),
    ],
)
def test_how_near_a_standby_is_to_its_promotion(spec, confirmation, record, expected):
    manifest = {"metadata": {"name": "acid-b", "annotations": {SOURCE_IS_GONE: confirmation}}, "spec": spec}
    standby = msgspec.json.decode(msgspec.json.encode(manifest), type=PostgresqlResource)
    assert promotion_of(standby, record) is expected
