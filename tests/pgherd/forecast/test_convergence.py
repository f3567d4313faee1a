"""Every step changes the model, so that a forecast lists it once and then ends."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.unknown import LoginRefused
from pgherd.fields.operation_kinds import KINDS
from pgherd.forecast.forecast import Forecast, forecast
from tests.pgherd.plan.transfers import IMPORT, SECTION, reporting
from tests.pgherd.plan.upgrades import NAME, SPEC, WAS, begun
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, One, make_cluster
from tests.support.kube.operation_objects import operation


def ahead(members: list[One], **around: Any) -> Forecast:
    cluster = make_cluster(members, **around)
    return forecast(cluster.observed, cluster.config, NOW)


def described(result: Forecast) -> list[str]:
    return [item.step.describe() for item in result.changes]


def test_the_switch_of_an_import_redirects_the_secrets_once() -> None:
    spec = {"import": {**SECTION, "stage": "switch"}}
    result = ahead([reporting(LEADER, "ready"), REPLICA], spec=spec, extra=[IMPORT])
    assert result.unforeseen == ()
    assert described(result) == [
        "add the finalizer on postgresql/acid-demo",
        "import in acid-demo-0: move the writes to the target",
        "import: switched; redirect any labelled Secrets",
    ]


@pytest.mark.parametrize("stage", ["follow", "switch", "back", "confirm"])
@pytest.mark.parametrize("direction", ["import", "export"])
def test_each_stage_of_a_transfer_ends(direction: str, stage: str) -> None:
    other = operation("Reload", status={"phase": "Succeeded"})
    result = ahead([LEADER, REPLICA], spec={direction: {**SECTION, "stage": stage}}, extra=[other])
    assert result.unforeseen == ()
    assert len(described(result)) == len(set(described(result))) > 1


@pytest.mark.parametrize("action", KINDS)
def test_each_operation_ends(action: str) -> None:
    request = operation(action, member="acid-demo-1", to="18", at="2026-03-02T11:00:00Z")
    result = ahead([LEADER, REPLICA], extra=[request])
    assert result.unforeseen == ()
    assert len(described(result)) == len(set(described(result)))


def test_the_upgrade_script_of_spilo_is_read_once() -> None:
    report = {"id": NAME, "phase": "run", "message": "it checks"}
    works = LEADER.but(annotations={"pgherd.io/upgrade-script": json.dumps(report)})
    upgrade = operation("Upgrade", NAME, status=begun("check", "upgrade the primary"), to="18")
    result = ahead([works, REPLICA], spec=SPEC, was=WAS, extra=[upgrade])
    assert result.unforeseen == ()
    assert described(result).count("read the upgrade progress of acid-demo-0") == 1


def test_a_refused_login_resets_the_password_once() -> None:
    cluster = make_cluster([LEADER, REPLICA])
    result = forecast(replace(cluster.observed, catalogs=LoginRefused("wrong password")), cluster.config, NOW)
    assert [type(item.step).__name__ for item in result.steps].count("SetSuperuserPassword") == 1
    assert result.unforeseen == ("the database cannot be read (wrong password): roles and databases are not known",)
