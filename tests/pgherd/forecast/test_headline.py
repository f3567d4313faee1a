"""The headline of each kind of change, written out."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.forecast.forecast import MAY_PAUSE, POOLERS, UPGRADES, Forecast, ForecastStep, forecast
from pgherd.forecast.headline import NO_PAUSE, headline
from pgherd.plan.databases.access_steps import AdmitGuests, DropPrivileges, RevokePrivileges
from pgherd.plan.databases.sql_steps import AlterRole, DropRole, RetireLogin, RevokeMembership
from pgherd.plan.planner import CONCERNS
from pgherd.plan.steps import Impact, Step
from tests.pgherd.forecast.changes import LARGE, SMALL, version
from tests.pgherd.plan.upgrades import ANY, SPEC, WAS
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, One, make_cluster
from tests.support.kube.operation_objects import operation

PAIR = [LEADER, REPLICA]
KEEPER = REPLICA.but(annotations={"pgherd.io/former-data": '{"version": "17", "identifier": "7"}'})
UPGRADE = {"spec": SPEC, "was": WAS, "extra": [ANY]}
KEPT = " Nothing is deleted."
CASES: dict[str, tuple[list[One], dict[str, Any], str]] = {
    "nothing": (PAIR, {}, "No steps are needed."),
    "a reload": (PAIR, {"spec": version(work_mem="8MB"), "was": version()}, NO_PAUSE + KEPT),
    "a rolling update": (PAIR, {"spec": LARGE, "was": SMALL}, "Writes pause once, for about 2 s." + KEPT),
    "no members": (PAIR, {"spec": {"numberOfInstances": 0}, "was": {}}, "The database stops." + KEPT),
    "hibernation": (PAIR, {"spec": {"hibernated": True}, "was": {}}, "The database stops." + KEPT),
    "a creation": ([], {"spec": {"numberOfInstances": 1}, "without": "everything"}, "The database starts." + KEPT),
    "fewer members": (
        PAIR,
        {"spec": {"numberOfInstances": 1}, "was": {}},
        f"{NO_PAUSE} Sessions on a replica end.{KEPT}",
    ),
    "no pooler": (PAIR, {"was": {"enableConnectionPooler": True}}, "Connections through the pooler end." + KEPT),
    "a rotation": (
        PAIR,
        {"extra": [operation("Rotate", role="postgres")]},
        "The previous password stops working." + KEPT,
    ),
    "a switchover of one member": (
        [LEADER],
        {"extra": [operation("Switchover")]},
        "Held back: Switchover (wish). Once that runs, writes can pause.",
    ),
    "an upgrade": (PAIR, UPGRADE, "Writes pause once, for about 15 s." + KEPT),
    "an upgrade of one member": (
        [LEADER],
        UPGRADE,
        "Writes pause once, for about 15 s. There is no rollback, because no member keeps the previous data.",
    ),
    "an upgrade that waits for a confirmation": (
        [LEADER, KEEPER],
        UPGRADE,
        "Nothing is deleted. Held back: PostgreSQL 17 → 18. Once that runs, writes pause for about 15 s.",
    ),
    "a confirmation": ([LEADER, KEEPER], {"extra": [operation("Confirm")]}, f"{NO_PAUSE} Previous data is deleted."),
    "a rebuild": (
        PAIR,
        {"extra": [operation("Rebuild", member="acid-demo-1")]},
        f"{NO_PAUSE} Sessions on a replica end. The data of acid-demo-1 is deleted, and copied again.",
    ),
    "a restore": (
        PAIR,
        {"extra": [operation("Restore", at="2026-03-02T11:00:00Z")]},
        "Writes pause once, for about 15 s. The cluster loses all writes after the target time.",
    ),
    "no answer": (PAIR, {"spec": LARGE, "was": SMALL, "patroni": "timed out"}, "The effect on writes is not known."),
}


@pytest.mark.parametrize("case", CASES)
def test_the_headline_says_what_clients_notice(case: str) -> None:
    members, around, expected = CASES[case]
    cluster = make_cluster(members, **around)
    said = headline(forecast(cluster.observed, cluster.config, NOW))
    assert said.startswith(expected) if case == "no answer" else said == expected


@pytest.mark.parametrize("impact", Impact)
def test_only_a_harmless_impact_gets_the_promise(impact: Impact) -> None:
    step = type("Example", (Step,), {"impact": impact})(reason="")
    harmless = (Impact.NONE, Impact.RELOAD, Impact.RESTART_REPLICA, Impact.FEWER_REPLICAS, Impact.DESTROY)
    said = headline(Forecast((ForecastStep(1, "", step),)))
    assert (NO_PAUSE in said) == (impact in harmless)
    assert ("Nothing is deleted" in said) == (impact is not Impact.DESTROY)


ANN: dict[str, Any] = {"reason": "", "role": "ann"}
GUESTS: dict[str, Any] = {"reason": "", "database": "shop", "recorded": frozenset()}
NO_LOGIN, REVOKED = "A role can no longer log in.", "Privileges are revoked."


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        (AlterRole(**ANN, flags=("NOCREATEDB", "NOLOGIN"), method="md5"), NO_LOGIN),
        (RetireLogin(**ANN, name="ann_deleted", left_at=""), NO_LOGIN),
        (DropRole(**ANN), NO_LOGIN),
        (AlterRole(**ANN, flags=("NOSUPERUSER",), method="md5"), REVOKED),
        (RevokePrivileges(**ANN, database="shop", privileges=("SELECT",)), REVOKED),
        (DropPrivileges(**ANN, database="shop"), REVOKED),
        (RevokeMembership(**ANN, group="shop_reader"), REVOKED),
        (AdmitGuests(**GUESTS, granted=frozenset(), revoked=frozenset({"ann"})), REVOKED),
        (AdmitGuests(**GUESTS, granted=frozenset({"ann"}), revoked=frozenset()), NO_PAUSE),
        (AlterRole(**ANN, flags=("LOGIN",), method="md5"), NO_PAUSE),
    ],
)
def test_the_headline_names_lost_access(step: Step, expected: str) -> None:
    assert headline(Forecast((ForecastStep(1, "", step),))) == expected + KEPT


def test_the_concerns_of_held_back_changes_exist() -> None:
    assert {*MAY_PAUSE, UPGRADES, POOLERS} <= {concern.name for concern in CONCERNS}
