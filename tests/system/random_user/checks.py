"""The promises that must hold after every step. Each failure is an AssertionError that says which one is broken."""

from __future__ import annotations

import contextlib
import math
import re
import time
from collections.abc import Iterator
from typing import Any

from tests.support.platform.clusters import Cluster
from tests.support.platform.diverged_copies import diverged_copies, give_up_copies
from tests.support.platform.platforms import broken_invariants, eventually
from tests.support.safety.wal_directories import wait_for_own_wal
from tests.system.random_user.auditor import patroni_of
from tests.system.random_user.judge import wait_until_sound
from tests.system.random_user.team import Team
from tests.system.random_user.versions import CHECKOUT

PAUSES_WRITES = re.compile(r"switchover|primary|only standby|is away|is stopped")
"""Impacts in a forecast that permit a restart or a change of the primary."""
REPLICATION_LAG = 10
"""Seconds that the previous version may be behind after a logical upgrade."""
STARTED = "SELECT pg_postmaster_start_time()"


def check_step(team: Team) -> None:
    """Check all promises, then note a point in time that later steps can restore."""
    if team.is_hibernated:
        eventually(lambda: not team.cluster.pods(), "the hibernated cluster has no pods")
        assert team.restorable(), "pgherd backups lists nothing restorable for the hibernated cluster"
        return
    wait_until_healthy(team.cluster)
    _check_logins(team)
    team.application.wait_for_write()
    _wait_for_replay(team)
    ledger = team.application.ledger
    ledger.check_current(ledger.expected(), team.rows())
    _check_standby(team)
    _give_up_diverged_commits(team)
    if "walVolume" in team.spec:
        wait_for_own_wal(team.machine, team.cluster)
    _check_archive(team)
    if team.source == CHECKOUT:
        wait_until_sound(team)
    assert not team.application.defects, f"the application failed: {team.application.defects[0]}"
    assert not (broken := broken_invariants()), "; ".join(broken)
    second = math.ceil(time.time())
    team.application.wait_for_write(after=second)
    team.history.append(ledger.snapshot(second, second))


def wait_until_healthy(cluster: Cluster) -> None:
    """Wait for one leader, streaming replicas, no pending restart, and a status that says so."""
    spec = cluster.resource["spec"]
    needs_synchronous = spec["numberOfInstances"] > 1 and patroni_of(spec)["synchronous_mode"]

    def replicates() -> bool:
        pods = cluster.pods()
        members = ((cluster.patroni(min(pods)) if pods else None) or {}).get("members", [])
        leaders = [member for member in members if member["role"] in ("leader", "standby_leader")]
        return (
            len(members) == spec["numberOfInstances"]
            and len(leaders) == 1
            and all(member["state"] == "streaming" for member in members if member["role"] != "leader")
            and not any(member.get("pending_restart") for member in members)
            and (not needs_synchronous or "standby" in spec or cluster.synchronous())
        )

    cluster.wait_settled(members=spec["numberOfInstances"])
    eventually(lambda: replicates() and cluster.settled(), f"{cluster.name} has one leader and streaming replicas")


def _wait_for_replay(team: Team) -> None:
    """Require that all replicas replay the primary's WAL. A diverged one reports ``streaming`` while it connects."""
    position = team.ask("SELECT pg_current_wal_flush_lsn()")
    replayed = f"""
        SELECT count(*) FROM pg_stat_replication
        WHERE application_name ~ '^{team.name}-[0-9]+$' AND state = 'streaming' AND replay_lsn >= '{position}'
    """
    eventually(lambda: team.ask(replayed, role="postgres") == team.members - 1, "all replicas replay the primary's WAL")
    wait_until_healthy(team.cluster)


def _check_logins(team: Team) -> None:
    for route in (team.route, team.application.route):
        what = f"the Secret's login works at the Service {team.name}{route.service}"
        eventually(lambda route=route: route.ask("SELECT NOT pg_is_in_recovery()"), what)


def _check_standby(team: Team) -> None:
    if team.standby is not None:
        wait_until_healthy(team.standby)
        expected, route = team.application.ledger.expected(), team.route.to(team.standby)
        eventually(lambda: route.rows() >= expected, f"the standby cluster {team.standby.name} has all rows")


def _give_up_diverged_commits(team: Team) -> None:
    """Require that only an asynchronous or forced failover leaves a copy, and that the user can delete it."""
    may_diverge = team.may_diverge or not patroni_of(team.spec)["synchronous_mode"]
    for cluster in filter(None, (team.cluster, team.standby)):
        for name in diverged_copies(cluster):
            assert may_diverge, f"{cluster.name} has set commits aside: {cluster.condition('Recovered')}"
            team.transcript.add(f"pgherd restore {cluster.name} --confirm --diverged {name} --yes")
        give_up_copies(team.machine, cluster)
    team.may_diverge = False


def _check_archive(team: Team) -> None:
    """Require that ``pgherd backups`` reports the present as restorable, once the current WAL file is complete."""
    now = time.time()

    def reaches_the_present() -> bool:
        team.ask("SELECT pg_switch_wal()", role="postgres")
        states = [team.cluster.condition(kind).get("status") for kind in ("Archiving", "BackedUp")]
        time.sleep(1)  # each attempt costs a WAL file and a command
        return states == ["True", "True"] and any(end >= now for _, end in team.restorable())

    try:
        eventually(reaches_the_present, "the archive can be restored to the present")
    except AssertionError as failure:
        raise AssertionError(f"{failure}\n{team.run('backups', team.name).stdout}") from None


@contextlib.contextmanager
def true_forecast(team: Team) -> Iterator[None]:
    """Require that clients notice no more than the forecasts that are printed in the block have announced."""
    if team.is_hibernated:
        yield
        return
    _wait_for_pooler_rollout(team)
    started, errors, printed = team.ask(STARTED), len(team.application.errors), len(team.output)
    yield
    wait_until_healthy(team.cluster)
    impacts = " ".join(re.findall(r"clients notice([^;\n]*)", team.output[printed:])).strip()
    if not PAUSES_WRITES.search(impacts):
        assert team.ask(STARTED) == started, f"the primary restarted, but the forecast was: clients notice {impacts}"
    if impacts == "nothing":
        _wait_for_pooler_rollout(team)
        unannounced = team.application.errors[errors:]
        assert not unannounced, f"the forecast announced no impact, but the application got: {unannounced[0]}"


def _wait_for_pooler_rollout(team: Team) -> None:
    """Wait until replaced pooler pods are gone. They disconnect their clients up to 40 s after the change."""
    cluster = team.cluster

    def is_complete() -> bool:
        deployments = cluster.children("deployments", "apps/v1").values()
        pods = [name for name in cluster.children("pods") if name.startswith(f"{cluster.name}-pooler-")]
        return len(pods) == sum(deployment["spec"]["replicas"] for deployment in deployments)

    eventually(is_complete, "the previous pooler pods are gone")
    team.application.wait_for_write()


@contextlib.contextmanager
def rollback_stays(team: Team) -> Iterator[None]:
    """Require that the data for ``--back`` outlives the block, unless a command says that it does not."""
    had, content, begin = team.previous_data(), team.previous, time.time()
    # A replica may still report that it replicates, until it has copied the last sequences.
    replicates = had and team.is_rollback_lossless()
    yield
    if replicates and team.previous is content:
        # The previous version has replicated until some time in this step.
        team.previous = team.previous and team.application.ledger.snapshot(begin - REPLICATION_LAG, time.time())
    announced = re.search("previous data|--back|--confirm", team.output)
    if had and team.previous and not team.is_hibernated and not announced:
        eventually(team.previous_data, "the previous data still exists; no command announced its loss", 60)


def refused(team: Team, *words: object, fix: str) -> None:
    """Run a command that must fail, name the ``fix``, and change nothing."""

    def state() -> tuple[Any, ...]:
        return team.spec, team.cluster.uids(), team.ask(STARTED), bool(team.previous_data())

    before = state()
    message = team.pgherd(*words, "--yes", status=1)
    assert re.search(fix, message, re.IGNORECASE), f"the refusal does not name the fix ({fix}): {message}"
    wait_until_healthy(team.cluster)
    assert state() == before, "a refused command changed the cluster"
