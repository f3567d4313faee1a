"""Operations that leave only the archive. The drill decides when, not the team.

Invariant: after any history, at most 10 s of acknowledged commits are missing, and none that the archive holds.
If only its copy is left, the limit is 15 s.
"""

from __future__ import annotations

import contextlib
import json
import shutil
import time
from collections.abc import Iterator
from typing import Any

from tests.support.platform.disasters import (
    COPY_IN_FOLDER,
    MOST_LOST_WITH_COPY,
    archive_of,
    copy_of,
    delete_volumes,
    excuse_lost_volumes,
    power_cut,
    silence,
)
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import binaries
from tests.system.random_user.archived_commits import archived_commits
from tests.system.random_user.catalog import alone, operation, running
from tests.system.random_user.ledger import MOST_LOST, Disaster
from tests.system.random_user.recovery import SERVER_VERSION
from tests.system.random_user.team import Team

NAMES = ("lose-volumes", "lose-cluster")
WITH_COPY, ADD_COPY = "lose-bucket", "add-copy"


@contextlib.contextmanager
def _disaster(team: Team, *, only_copy: bool = False) -> Iterator[None]:
    """Kill all members, and judge the cluster that follows the block."""
    ledger, major = team.application.ledger, team.ask(SERVER_VERSION)
    segment = team.ask("SELECT pg_walfile_name(pg_current_wal_insert_lsn())")
    survivor, most_lost = (copy_of, MOST_LOST_WITH_COPY) if only_copy else (archive_of, MOST_LOST)
    archive, begin = survivor(team.machine, team.cluster) / str(major), time.time()
    # Each step ends with a complete WAL file. A recovery that stops there must exceed the limit.
    team.application.wait_for_write(after=begin + 1.5 * most_lost)
    team.transcript.add("all members lose their power")
    with power_cut(team.machine, team.cluster):
        struck = time.time()
        transactions = archived_commits(archive, segment, binaries(major) / "bin/pg_waldump")
        yield
    team.application.wait_for_write()
    disaster = Disaster(struck, ledger.rows_of(transactions, begin), most_lost)
    seconds = ledger.survive(disaster, ledger.expected(), team.rows())
    team.transcript.add(f"the commits of the last {seconds:.1f} s are lost")
    team.previous = None
    excuse_lost_volumes()


@operation(running, alone, weight=0)
def lose_volumes(team: Team) -> None:
    with _disaster(team):
        team.transcript.add(f"kubectl delete pvc,pod -l cluster-name={team.name}")
        delete_volumes(team.cluster)


@operation(running, alone, weight=0)
def lose_cluster(team: Team) -> None:
    """Lose all objects too, and apply the manifest with ``recover``."""
    with _disaster(team):
        _apply_again(team, _delete_everything(team))


@operation(running, weight=0)
def add_copy(team: Team) -> None:
    team.patch(backup={"copy": COPY_IN_FOLDER})
    eventually(lambda: "The copy reaches" in team.cluster.condition("BackedUp").get("message", ""), "it has a copy")


@operation(running, alone, weight=0)
def lose_bucket(team: Team) -> None:
    """Lose the first store as well. The copy must first have the newest backup."""

    def is_copied() -> bool:
        listed = json.loads(team.run("backups", team.name, "-o", "json").stdout)
        return listed["backups"][-1]["name"] in {backup["name"] for backup in listed["copy"].get("backups", ())}

    eventually(is_copied, "the copy has the newest backup")
    archives = archive_of(team.machine, team.cluster).parents[1]
    with _disaster(team, only_copy=True):
        spec = _delete_everything(team)
        team.transcript.add(f"the first store loses all archives of {team.name}")
        shutil.rmtree(archives)
        _apply_again(team, spec)


def _delete_everything(team: Team) -> dict[str, Any]:
    """Return the lost spec."""
    cluster, spec = team.cluster, team.spec
    team.transcript.add(f"kubectl delete postgresql {team.name}, with its claims and Secrets")
    cluster.api.call("DELETE", cluster.path)
    eventually(lambda: not cluster.api.find(cluster.path) and not cluster.pods(), "the cluster is gone")
    delete_volumes(cluster)
    for secret in cluster.children("secrets"):
        cluster.api.call("DELETE", f"{cluster.core}/secrets/{secret}")
    return spec


def _apply_again(team: Team, spec: dict[str, Any]) -> None:
    for archive in team.machine.home.glob(f"archives/**/spilo/{team.name}/*/wal"):
        silence(archive)
    team.create(team.cluster, {**spec, "backup": {**spec.get("backup", {}), "recover": True}})
