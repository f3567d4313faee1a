"""Failed work in the background of the primary reaches the status."""

from __future__ import annotations

import pytest

from pgherd.plan.warnings.images import image_warnings
from pgjobs.keys import CLOSED_GATE, MISORDERED_INDEXES, MISSING_STATISTICS, OUTDATED_EXTENSIONS, UNCHECKED_INDEXES
from tests.pgherd.plan.statuses import conditions
from tests.pgherd.plan.worlds import LEADER, REPLICA, STARTING, make_cluster


def test_an_index_that_stays_out_of_order_degrades_the_cluster() -> None:
    report = {MISORDERED_INDEXES: '{"shop": ["index public.codes_pkey: its table has duplicates"]}'}
    degraded = conditions(LEADER.but(annotations=report), REPLICA)["Degraded"]
    assert degraded.startswith("True IndexesOutOfOrder: indexes are out of order, so queries miss rows: database shop")
    assert degraded.endswith("exec acid-demo-0 -c postgres -- /scripts/repair_indexes.sh")
    assert conditions(LEADER, REPLICA.but(annotations=report))["Degraded"].startswith("False")


def test_a_primary_that_rejects_clients_says_why() -> None:
    degraded = conditions(LEADER.but(annotations={CLOSED_GATE: '{"shop": ["the check is running"]}'}), REPLICA)[
        "Degraded"
    ]
    assert degraded.startswith("True IndexesOutOfOrder: clients are rejected until")
    assert degraded.endswith("/scripts/repair_indexes.sh --open")


def test_it_is_not_ready_meanwhile_also_if_another_member_is_being_replaced() -> None:
    ready = conditions(LEADER.but(annotations={CLOSED_GATE: '{"shop": ["the check is running"]}'}), STARTING)["Ready"]
    assert ready.startswith("False CheckingIndexes: clients are rejected until the unique indexes are known")


@pytest.mark.parametrize("annotation", [UNCHECKED_INDEXES, MISSING_STATISTICS, OUTDATED_EXTENSIONS])
def test_other_failures_are_warnings(annotation: str) -> None:
    cluster = make_cluster([LEADER.but(annotations={annotation: '{"shop": ["it failed"]}'})])
    (warning,) = image_warnings(cluster.observed, cluster.context)
    assert "database shop: it failed; remove the cause, then run kubectl" in warning.message
