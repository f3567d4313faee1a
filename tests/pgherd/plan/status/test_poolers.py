"""A pooler that cannot reach a working primary is named."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pgherd.facts.poolers import GATE, GATE_BESIDE_PATRONI, Gate
from pgherd.plan.status.derive import derive_status
from tests.pgherd.plan.statuses import NOW, THEN, account, told
from tests.pgherd.plan.worlds import LEADER, REPLICA

CUT_OFF = Gate("acid-demo-pooler", "acid-demo-pooler-x", "10.0.0.9", GATE, unreachable_for=40)


def degraded(gate: Gate, ready_since: str = THEN) -> str:
    facts = account([LEADER, REPLICA], derive_status(account([LEADER, REPLICA]), ready_since))
    return told(derive_status(replace(facts, observed=replace(facts.observed, gates=(gate,))), NOW))["Degraded"]


def test_the_pod_and_the_cure_are_named() -> None:
    assert degraded(CUT_OFF).startswith(
        "True PoolersUnhealthy: connection pooler acid-demo-pooler cannot reach the primary from acid-demo-pooler-x; "
        "check Service acid-demo and the network policies, or run: kubectl delete pod acid-demo-pooler-x -n "
    )


def test_the_error_of_pgbouncer_replaces_the_advice_on_the_network() -> None:
    assert (
        "from acid-demo-pooler-x; a query through PgBouncer fails (connect failed); "
        "check spec.connectionPooler.parameters and the pod's log, or run: kubectl delete pod acid-demo-pooler-x -n "
    ) in degraded(replace(CUT_OFF, error="connect failed"))


def test_no_member_is_to_be_deleted_for_its_sidecar() -> None:
    assert degraded(replace(CUT_OFF, port=GATE_BESIDE_PATRONI)).endswith("and the network policies")


@pytest.mark.parametrize("other", [{"unreachable_for": 3}, {"terminating": True}, {"pooler": "acid-demo-pooler-repl"}])
def test_other_pods_are_not_named(other: dict) -> None:
    assert degraded(replace(CUT_OFF, **other)) == "False AsWanted"


def test_a_pooler_is_not_blamed_for_an_outage_of_the_primary() -> None:
    assert degraded(CUT_OFF, ready_since=NOW) == "False AsWanted"
