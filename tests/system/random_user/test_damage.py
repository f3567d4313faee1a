"""Within two minutes, each kind of damage is repaired, or the status names it. After the cure, the status is good."""

from __future__ import annotations

import logging
from dataclasses import replace

import pytest

from pgjobs.keys import REFUSALS
from tests.support.platform.platforms import ON_KUBERNETES, eventually
from tests.system.random_user import changes, damage, recovery
from tests.system.random_user.checks import check_step
from tests.system.random_user.drill import Drill, Start
from tests.system.random_user.judge import wait_until_sound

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
    with START.platform() as machine, Drill(0).team_on(machine, START) as team:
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


@pytest.mark.xdist_group("damage-single")
class TestSingleMember:
    """The planner uses what the status knows. With one member, a wrong step is an outage."""

    @pytest.fixture(scope="class")
    @classmethod
    def team(cls):
        start = replace(START, members=1, synchronous_mode=False, pooler=False)
        with start.platform() as machine, Drill(0).team_on(machine, start) as team:
            wait_until_sound(team)
            yield team

    def test_a_server_that_would_not_start_is_not_restarted(self, team):
        started = team.ask("SELECT pg_postmaster_start_time()")
        with damage.open_data_directory(team):
            wait_for_message(team, "InSync", "would not start again")
            set_parameters(team, max_connections="123")
            wait_for_message(team, "Progressing", "is held back: PostgreSQL would not start again")
            assert team.ask("SELECT pg_postmaster_start_time()") == started
        eventually(lambda: team.ask("SHOW max_connections") == "123", "the restart follows the cure")
        wait_until_sound(team)

    def test_commits_never_wait_for_a_standby(self, team):
        set_parameters(team, synchronous_standby_names="*")
        wait_for_message(team, "InSync", "would stop all commits")
        assert team.ask("SHOW synchronous_standby_names") == ""
        set_parameters(team, synchronous_standby_names=None)
        wait_until_sound(team)

    def test_a_refusal_outlasts_the_operator_and_its_trial(self, team):
        set_parameters(team, timezone="Europe/Berln")
        eventually(lambda: REFUSALS in team.cluster.resource["metadata"].get("annotations", {}), "it is stored")
        team.machine.operator.stop()
        with damage.edited("postmaster.opts", None, reload=False)(team):  # the trial finds its program there
            set_parameters(team, log_timezone="Asia/Tokyo")
            team.machine.operator.start()
            eventually(lambda: team.ask("SHOW log_timezone") == "Asia/Tokyo", "the other value goes ahead untried")
            wait_for_message(team, "InSync", "timezone: is refused by PostgreSQL")
            assert team.cluster.ask("SELECT count(*) FROM pg_file_settings WHERE setting = 'Europe/Berln'") == 0
        set_parameters(team, timezone=None)
        wait_until_sound(team)

    def test_the_preview_names_a_value_that_would_change(self, team):
        preview = team.pgherd("set", team.name, "postgresql.parameters.work_mem=16", "--dry-run")
        assert "Patroni changes it to the minimum, 64kB" in " ".join(preview.split())

    def test_ready_claims_no_writes_of_a_read_only_server(self, team):
        with damage.altered("default_transaction_read_only", "on")(team):
            wait_for_message(team, "Ready", "read-only mode")
        wait_for_message(team, "Ready", "accepts writes")

    def test_a_dump_that_keeps_failing_is_not_good_while_it_retries(self, team):
        damage.declare_reports(team)
        team.patch(logicalBackupSchedule="* * * * *")
        wait_for_message(team, "Dumped", "the last logical backup was finished")
        with damage.without_file_map(damage.primary)(team):
            wait_for_message(team, "Dumped", "failed")
            cron_job = team.machine.api.get(f"{team.machine.api.root('batch/v1')}/cronjobs/logical-backup-{team.name}")
            assert cron_job["status"]["active"]
            assert "pg_dumpall exited" in team.cluster.condition("Dumped")["message"]
        eventually(lambda: team.cluster.condition("Dumped")["status"] == "True", "a later attempt succeeds")


def set_parameters(team, **values):
    team.patch(postgresql={"parameters": values})


def wait_for_message(team, kind, words):
    eventually(lambda: words in team.cluster.condition(kind)["message"], f"{kind} says: {words}")
