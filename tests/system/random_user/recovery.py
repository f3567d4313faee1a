"""Operations that replace or copy the data: upgrades, restores, rollbacks, deletion and standby clusters."""

from __future__ import annotations

import re
import time

import yaml

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually
from tests.system.random_user.application import PRICES
from tests.system.random_user.catalog import (
    alone,
    operation,
    replicated,
    running,
    with_previous_data,
    with_standby,
    without_previous_data,
)
from tests.system.random_user.changes import set_parameter
from tests.system.random_user.checks import refused, wait_until_healthy
from tests.system.random_user.ledger import Snapshot
from tests.system.random_user.team import Team, timestamp
from tests.system.random_user.versions import CHECKOUT

NEWEST_VERSION = 18
SERVER_VERSION = "SELECT current_setting('server_version_num')::int / 10000"


# --- upgrades and rollbacks -------------------------------------------------------------------------------------------


def upgradable(team: Team) -> bool:
    """True if a newer version exists, and no data with unique rows is set aside."""
    previous = team.previous_data()
    may_go = previous is None or int(previous.version) < team.version
    return running(team) and alone(team) and team.version < NEWEST_VERSION and may_go


def _upgrade(team: Team, version: int, *options: str) -> None:
    previous = team.ask(SERVER_VERSION)
    with team.replacing_data(None):
        team.pgherd("upgrade", team.name, "--to", version, *options, "--yes")
    assert team.ask(SERVER_VERSION) == version
    if team.source == CHECKOUT:
        assert f"PostgreSQL {previous}: any point" in team.pgherd("backups", team.name), "the older archive is hidden"


@operation(upgradable, weight=3)
def upgrade(team: Team) -> None:
    _upgrade(team, team.version + 1)


def require_logical_wal(team: Team) -> None:
    if team.ask("SHOW wal_level") != "logical":
        set_parameter(team, "wal_level", "logical")


@operation(upgradable, weight=3)
def upgrade_logically(team: Team) -> None:
    require_logical_wal(team)
    _upgrade(team, team.version + 1, "--strategy", "logical")


def command_for_previous_data(team: Team) -> str:
    return "restore" if int(team.previous_data().version) == team.version else "upgrade"


def can_roll_back(team: Team) -> bool:
    return alone(team) and with_previous_data(team) and team.previous is not None


def _roll_back(team: Team) -> int:
    """Return the version that runs afterwards."""
    previous = team.previous_data()
    is_lossless = team.is_rollback_lossless()
    with team.replacing_data(None if is_lossless else team.previous):
        said = team.pgherd(command_for_previous_data(team), team.name, "--back", "--yes")
    assert is_lossless or re.search("loses|lost", said), "the rollback did not announce its loss"
    assert team.ask(SERVER_VERSION) == int(previous.version)
    return int(previous.version)


@operation(can_roll_back, weight=6)
def back(team: Team) -> None:
    version = _roll_back(team)
    if was_upgrade := version != team.version:
        team.set(f"postgresql.version={version}")
    wait_until_healthy(team.cluster)
    if team.source != CHECKOUT:
        return  # The release cannot restore across a rollback. That failure would hide those of later steps.
    before_rollback = team.history[-1]
    if was_upgrade:
        at = timestamp(before_rollback.time)
        refused(team, "restore", team.name, "--in-place", "--at", at, fix="without --in-place")
    _restore_to_new_cluster(team, before_rollback)


@operation(with_previous_data, weight=5)
def confirm(team: Team) -> None:
    team.pgherd(command_for_previous_data(team), team.name, "--confirm", "--yes")
    eventually(lambda: team.previous_data() is None, "the previous data is deleted")
    team.previous = None


@operation(can_roll_back, lambda team: int(team.previous_data().version) < team.version, weight=3)
def back_and_upgrade_again(team: Team) -> None:
    """Retry the upgrade while the manifest still has the new version."""
    _roll_back(team)
    team.pgherd("upgrade", team.name, "--confirm", "--yes")
    _upgrade(team, team.version)


# --- restores ---------------------------------------------------------------------------------------------------------


def targets(team: Team) -> list[Snapshot]:
    """Return the points in time of earlier steps that ``pgherd backups`` reports as restorable, oldest first."""
    windows = team.restorable()
    assert windows, "pgherd backups lists nothing restorable"
    if running(team):
        windows[-1] = (windows[-1][0], time.time())
    found = [past for past in team.history if any(start <= past.time <= end for start, end in windows)]
    assert found, "no earlier step can be restored"
    return found


def _restore_in_place(team: Team, target: Snapshot) -> None:
    with team.replacing_data(target):
        team.pgherd("restore", team.name, "--in-place", "--at", timestamp(target.time), "--yes")


@operation(without_previous_data, alone, weight=2)
def restore_in_place(team: Team) -> None:
    _restore_in_place(team, targets(team)[-1])


@operation(without_previous_data, alone, weight=2)
def restore_oldest_in_place(team: Team) -> None:
    _restore_in_place(team, targets(team)[0])


def _check_and_delete(team: Team, copy: Cluster, content: Snapshot) -> None:
    """Check a restored cluster as soon as the command has returned."""
    route = team.route.to(copy)
    eventually(lambda: route.ask("SELECT true"), f"the login in the Secret of {copy.name} works")
    assert route.ask("SELECT to_regclass('orders')"), f"the application's table is missing in {copy.name}"
    team.application.ledger.check_copy(content, route.rows())
    assert route.ask("INSERT INTO orders (number) VALUES (0) RETURNING id")
    team.pgherd("delete", copy.name, "--yes", "--no-wait")


def _restore_to_new_cluster(team: Team, target: Snapshot) -> None:
    copy = team.new_cluster("copy")
    team.pgherd("restore", team.name, "--at", timestamp(target.time), "--as", copy.name, "--yes")
    copy.wait_settled()
    _check_and_delete(team, copy, target)


@operation()
def restore(team: Team) -> None:
    _restore_to_new_cluster(team, targets(team)[-1])


@operation()
def restore_earlier(team: Team) -> None:
    found = targets(team)
    _restore_to_new_cluster(team, found[(len(found) - 1) // 2])


@operation(weight=0)
def restore_first(team: Team) -> None:
    """Only for scripts, which know that the time is still archived. It may be in the archive of an older version."""
    _restore_to_new_cluster(team, team.history[0])


@operation(running)
def restore_dump(team: Team) -> None:
    api, copy = team.machine.api, team.new_cluster("dump")
    batch, cron_job, begin = api.root("batch/v1"), f"logical-backup-{team.name}", time.time()
    team.transcript.add(f"kubectl create job {copy.name} --from cronjob/{cron_job}")
    template = api.get(f"{batch}/cronjobs/{cron_job}")["spec"]["jobTemplate"]
    api.call("POST", f"{batch}/jobs", {**template, "metadata": {**template["metadata"], "name": copy.name}})
    eventually(lambda: api.get(f"{batch}/jobs/{copy.name}")["status"].get("succeeded"), "the dump is complete")
    end = time.time()
    team.pgherd("restore", team.name, "--from-dump", "latest", "--as", copy.name, "--yes")
    _check_and_delete(team, copy, team.application.ledger.snapshot(begin, end))


@operation(running)
def recover_table(team: Team) -> None:
    clone, target = team.new_cluster("clone"), targets(team)[-1]
    team.transcript.add("DROP TABLE prices")
    with team.route.connect() as session:
        session.execute("DROP TABLE prices")
    team.pgherd("clone", team.name, "--at", timestamp(target.time), "--as", clone.name)
    team.pgherd("recover", team.name, "--from", clone.name, "--dbname", "shop", "--table", "prices", "--yes")
    assert team.ask("SELECT count(*) FROM prices") == PRICES
    assert team.ask("SELECT nextval('prices_id_seq')") > PRICES
    team.pgherd("delete", clone.name, "--yes", "--no-wait")


@operation(running, weight=0.5)
def backup(team: Team) -> None:
    team.operate("backup")


# --- deletion ---------------------------------------------------------------------------------------------------------


@operation(alone, weight=1.5)
def recreate_on_kept_volumes(team: Team) -> None:
    spec = team.spec
    team.pgherd("delete", team.name, "--yes")
    team.create(team.cluster, {name: value for name, value in spec.items() if name != "hibernated"})


@operation(running, alone, weight=1.5)
def recreate_from_archive(team: Team) -> None:
    """Delete the cluster with its volumes, then follow the instructions that ``pgherd delete`` prints."""
    spec, ledger, begin = team.spec, team.application.ledger, time.time()
    team.application.wait_for_write(after=begin + 1)  # release 0.2.0 prints a time with whole seconds
    said = team.pgherd("delete", team.name, "--yes")
    content = ledger.snapshot(begin, time.time())
    team.transcript.add(f"kubectl delete pvc -l cluster-name={team.name}")
    for claim in team.cluster.children("persistentvolumeclaims"):
        team.machine.api.call("DELETE", f"{team.cluster.core}/persistentvolumeclaims/{claim}")
    eventually(lambda: not team.cluster.children("persistentvolumeclaims"), "the volumes are deleted")
    with team.replacing_data(content):
        recipe = said.partition("spec.clone:")[2].splitlines()[0]
        team.create(team.cluster, {**spec, "clone": yaml.safe_load(recipe)})
    team.previous = None


# --- standby clusters -------------------------------------------------------------------------------------------------


@operation(running, alone, weight=1.5)
def add_standby(team: Team) -> None:
    team.standby = team.new_cluster("shop")
    spec = {name: value for name, value in team.spec.items() if name != "clone"}
    team.create(
        team.standby, {**spec, "numberOfInstances": min(team.members, 2), "standby": {"standby_host": team.name}}
    )


def _exchange_roles(team: Team) -> None:
    primary, team.standby = team.standby, team.cluster
    team.reroute(cluster=primary, service="-pooler" if primary.resource["spec"].get("enableConnectionPooler") else "")


@operation(with_standby, weight=5)
def switch_clusters(team: Team) -> None:
    team.pgherd("switchover", team.name, "--to-cluster", team.standby.name, "--yes")
    _exchange_roles(team)
    team.previous = None


@operation(with_standby, weight=3)
def promote_and_demote(team: Team) -> None:
    """Move the application to a standby that is promoted by force. The old primary discards its later rows."""
    old, ledger = team.route, team.application.ledger
    begin = time.time()
    eventually(lambda: team.route.to(team.standby).rows() >= ledger.snapshot(begin, begin).present, "it has caught up")
    team.pgherd("promote", team.standby.name, "--force", "--yes")
    with team.replacing_data(ledger.snapshot(begin, time.time())):
        _exchange_roles(team)
        team.application.wait_for_write()
    team.previous = None
    assert old.ask("INSERT INTO orders (number) VALUES (0) RETURNING id")
    team.pgherd("demote", old.cluster.name, "--follow", team.name, "--force", "--yes")
    assert 0 not in eventually(old.rows, "the demoted cluster answers")


@operation(with_standby)
def refused_demotion(team: Team) -> None:
    """A standby that was promoted by mistake cannot return, because its source has never followed it."""
    standby = team.standby
    team.pgherd("promote", standby.name, "--force", "--yes")
    refused(team, "demote", standby.name, "--follow", team.name, "--force", fix="recreate it as a standby")
    assert "standby" not in standby.resource["spec"]
    assert team.route.to(standby).ask("SELECT NOT pg_is_in_recovery()")
    remove_standby(team)


@operation(lambda team: team.standby, weight=5)
def remove_standby(team: Team) -> None:
    team.pgherd("delete", team.standby.name, "--yes")
    team.standby = None


# --- refusals ---------------------------------------------------------------------------------------------------------


@operation(without_previous_data, weight=0.3)
def refused_back(team: Team) -> None:
    refused(team, "upgrade", team.name, "--back", fix="restore from the archive")


@operation(running, weight=0.3)
def refused_downgrade(team: Team) -> None:
    refused(team, "upgrade", team.name, "--to", team.version - 1, fix="To fix")


@operation(running, weight=0.3)
def refused_restore_before_backups(team: Team) -> None:
    refused(team, "restore", team.name, "--in-place", "--at", "2020-01-01T00:00:00Z", fix="nearest restorable time")


@operation(with_previous_data, weight=0.5)
def refused_second_restore(team: Team) -> None:
    at = timestamp(targets(team)[-1].time)
    refused(team, "restore", team.name, "--in-place", "--at", at, fix="--confirm, or --back")


@operation(replicated, weight=0.3)
def refused_rebuild_of_primary(team: Team) -> None:
    refused(team, "rebuild", team.name, team.cluster.primary(), fix="switchover")
