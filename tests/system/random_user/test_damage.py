"""Within two minutes, each kind of damage is repaired, or the status names it. After the cure, the status is good."""

from __future__ import annotations

import logging

import pytest

from tests.support.platform.platforms import ON_KUBERNETES
from tests.system.random_user import changes, damage, recovery
from tests.system.random_user.checks import check_step
from tests.system.random_user.judge import wait_until_sound
from tests.system.random_user.trial import Start, Trial

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.skipif(ON_KUBERNETES, reason="needs localkube")]

START = Start(
    version=17,
    members=2,
    synchronous_mode=True,
    pooler=True,
    configmaps=False,
    keeps_secrets=False,
    released=False,
    etcd=False,
)
GROUPS = {
    "sql": (*damage.ROLES_AND_DATABASES, *damage.POOLERS),
    "files": (*damage.CONFIGURATION, *damage.OBJECTS, *damage.ARCHIVES),
    "replication": (*damage.REPLICATION, *damage.STANDBYS),
}


@pytest.fixture(scope="module")
def team():
    with START.platform() as machine, Trial(0).team_on(machine, START) as team:
        damage.declare_reports(team)
        check_step(team)
        (team.audited_archive,) = machine.home.glob(f"archives/spilo/{team.name}/*/wal/{START.version}")
        yield team


@pytest.mark.parametrize(
    "kind",
    [
        pytest.param(kind, id=kind.name, marks=pytest.mark.xdist_group(f"damage-{group}"))
        for group, kinds in GROUPS.items()
        for kind in kinds
    ],
)
def test_damage_is_repaired_or_named(team, kind):
    if (kind in damage.STANDBYS) != bool(team.standby):
        recovery.remove_standby(team) if team.standby else recovery.add_standby(team)
        check_step(team)
    if damage.with_logical_wal in kind.needs:
        changes.set_parameter(team, "wal_level", "logical")
        check_step(team)
    wait_until_sound(team)
    assert all(condition(team) for condition in kind.needs)
    team.transcript.lines.clear()
    kind.run(team)
    logging.getLogger(__name__).warning("%s\n%s", kind.name, team.transcript.text(output=False))
    wait_until_sound(team)
    ledger = team.application.ledger
    ledger.check_current(ledger.expected(), team.rows())
