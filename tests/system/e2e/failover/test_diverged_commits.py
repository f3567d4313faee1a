"""A failover never overwrites an acknowledged commit, and unacknowledged work leaves nothing behind."""

from __future__ import annotations

import contextlib
import signal
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pgherd_instance.postgres import finished_transactions
from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.platform.clusters import QUICK, Cluster, Writer, plain
from tests.support.platform.platforms import Platform, eventually, signal_all
from tests.system.e2e.commands import command

__all__ = ["kubectl_path"]

pytestmark = [pytest.mark.cluster, pytest.mark.disruptive, pytest.mark.needs("processes")]

INSERT = "INSERT INTO orders VALUES (%s)"


def created(cluster: Cluster, **spec: object) -> Cluster:
    cluster.api.call("POST", cluster.resources, plain(cluster.name, **spec))
    cluster.wait_settled(members=2)
    with cluster.connect(database="shop") as session:
        session.execute("CREATE TABLE orders (id int PRIMARY KEY)")
    return cluster


@contextlib.contextmanager
def stalled_then_lost(place: Platform, cluster: Cluster) -> Iterator[str]:
    """Suspend the primary's WAL sender for the block. Then the replica takes over, and the primary returns."""
    primary, (replica,) = cluster.primary(), cluster.replicas()
    has_all = "SELECT flush_lsn = pg_current_wal_flush_lsn() FROM pg_stat_replication"
    eventually(lambda: cluster.ask(has_all), "the replica has all WAL")
    signal_all([pid for pid, line in place.pids(primary).items() if "walsender" in line], signal.SIGSTOP)
    yield primary
    with place.staying_dead(primary):
        place.kill_pod(primary)
        eventually(lambda: cluster.writable(replica), "the replica is promoted")
    eventually(lambda: cluster.replicas() == [primary], "the previous primary is a replica")
    cluster.wait_settled(members=2)


def copies(place: Platform, member: str) -> list[str]:
    return sorted(one.name for one in (place.volume(member) / "pgroot/diverged").glob("*") if one.is_dir())


def commit(cluster: Cluster, ids: range) -> None:
    with eventually(lambda: cluster.connect(database="shop"), "a client gets in") as session:
        for number in ids:
            session.execute(INSERT, (number,))


def test_an_asynchronous_cluster_sets_the_commits_aside(
    shared: Platform,
    new_cluster: Callable[[], Cluster],
    kubectl_path: Path,
    tmp_path: Path,
) -> None:
    cluster = created(new_cluster(), patroni={**QUICK, "synchronous_mode": False})
    with stalled_then_lost(shared, cluster) as member:
        commit(cluster, range(20))
        cluster.ask("SELECT txid_current()")
    assert cluster.ask("SELECT count(*) FROM orders", database="shop") == 0
    (name,) = copies(shared, member)
    condition = eventually(lambda: cluster.condition("Recovered"), "the loss is reported")
    assert (condition["status"], condition["reason"]) == ("False", "CommitsSetAside")
    assert f"{member} has set aside 20 commits after" in condition["message"]

    kubectl = Kubectl(kubectl_path, shared.kubeconfig, tmp_path, shared.api.namespace)
    read = ("exec", member, "-c", "postgres", "--", "/scripts/read_diverged.sh", name)
    # The private server logs to the standard error if it stops before the session's process has ended.
    copy = kubectl.command(*read, "psql", "-d", "shop", "-c", "COPY orders TO STDOUT")
    rows = subprocess.check_output(copy, env=kubectl.environment, text=True)
    assert rows.split() == [str(number) for number in range(20)]
    load = ("-c", "CREATE TABLE diverged_orders (LIKE orders)", "-c", "COPY diverged_orders FROM STDIN")
    kubectl("exec", "-i", cluster.primary(), "-c", "postgres", "--", "psql", "-d", "shop", *load, stdin=rows)
    assert cluster.ask("SELECT count(*) FROM (TABLE diverged_orders EXCEPT TABLE orders) AS t", database="shop") == 20

    command(shared, "restore", cluster.name, "--confirm")
    assert copies(shared, member) == [name], "only a command that names the copy deletes it"
    command(shared, *condition["message"].rpartition(" run pgherd ")[2].split())
    eventually(lambda: not cluster.condition("Recovered"), "the warning ends")
    assert not copies(shared, member)


@pytest.mark.long
def test_a_plain_cluster_loses_nothing_and_keeps_no_copy(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    """The stalled replica is dropped after the timeout, so only a commit that still waits can be left behind."""
    cluster = created(new_cluster())
    eventually(cluster.synchronous, "the replica is synchronous")
    waits = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    with Writer(cluster) as writer:
        writer.progress()
        primary, (replica,) = cluster.primary(), cluster.replicas()
        with contextlib.closing(cluster.connect()) as session, shared.staying_dead(primary):
            signal_all([pid for pid, line in shared.pids(primary).items() if "walsender" in line], signal.SIGSTOP)
            with contextlib.closing(cluster.connect(database="shop")) as waiting:
                waiting.pgconn.send_query(b"INSERT INTO orders VALUES (-1)")
                eventually(lambda: session.execute(waits).fetchall()[0][0] >= 2, "two commits wait")
                shared.kill_pod(primary)
            eventually(lambda: cluster.writable(replica), "the replica is promoted")
        eventually(lambda: cluster.replicas() == [primary], "the previous primary is a replica")
        cluster.wait_settled(members=2)
        writer.progress()
    assert not writer.lost()
    assert cluster.ask("SELECT count(*) FROM orders", database="shop") == 0, "the commit was beyond the fork"
    assert not copies(shared, primary)
    assert not cluster.condition("Recovered")

    eventually(cluster.synchronous, "the replica is synchronous again")
    primary = cluster.primary()
    signal_all([pid for pid, line in shared.pids(primary).items() if "walsender" in line], signal.SIGSTOP)
    commit(cluster, range(20))
    assert not cluster.synchronous(), "the replica lacks commits, so it must not be promoted"
    shared.kill_pod(primary)
    cluster.wait_settled(members=2)
    count = "SELECT count(*) FROM orders"
    assert eventually(lambda: cluster.ask(count, database="shop"), "the primary is back") == 20
    assert not cluster.condition("Recovered")


@pytest.mark.long
@pytest.mark.parametrize("way", ["lowered", "cancelled"])
def test_a_commit_that_did_not_wait_is_set_aside(
    shared: Platform, new_cluster: Callable[[], Cluster], way: str
) -> None:
    """The log alone shows a cancellation, so that case runs without the sampler."""
    env = [{"name": "PGHERD_SAMPLER", "value": "false"}] if way == "cancelled" else []
    cluster = created(new_cluster(), synchronousTimeoutSeconds=600, env=env)
    eventually(cluster.synchronous, "the replica is synchronous")
    cancel = "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND pid = {}"
    with stalled_then_lost(shared, cluster) as member, cluster.connect(database="shop") as session:
        if way == "lowered":
            session.execute("SET synchronous_commit = local")
        with ThreadPoolExecutor() as pool:
            cancel = cancel.format(session.info.backend_pid)
            inserted = pool.submit(session.execute, "INSERT INTO orders VALUES (7) RETURNING xmin::text::bigint")
            eventually(lambda: inserted.done() or cluster.ask(cancel), "the commit waits no longer")
        ((transaction,),) = inserted.result().fetchall()
        data = shared.volume(member) / "pgroot/data"
        eventually(lambda: finished_transactions.read(data).includes(transaction, 0), "the primary notes it")
    assert cluster.ask("SELECT count(*) FROM orders", database="shop") == 0
    assert len(copies(shared, member)) == 1
    condition = eventually(lambda: cluster.condition("Recovered"), "the loss is reported")
    assert f"{member} has set aside 1 commit after" in condition["message"]


@pytest.mark.long
def test_scaling_to_zero_keeps_the_last_commits(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = created(new_cluster(), patroni={**QUICK, "synchronous_mode": False})
    if cluster.primary().endswith("-0"):
        command(shared, "switchover", cluster.name)
        cluster.wait_settled(members=2)
    with Writer(cluster) as writer:
        writer.progress()
        cluster.change(numberOfInstances=0)
        eventually(lambda: not cluster.pods(), "the members have stopped")
    cluster.change(numberOfInstances=1)
    cluster.wait_settled(members=1)
    assert not writer.lost(), "member 0 has every row"
    assert not cluster.condition("Recovered")
