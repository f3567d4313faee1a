"""Routine work on a plain cluster keeps its logical slots."""

from __future__ import annotations

import re
from collections.abc import Callable

import pytest
from psycopg.conninfo import make_conninfo

from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.platform.clusters import Cluster, plain
from tests.support.platform.platforms import Platform, eventually
from tests.support.servers.postgresql_server import running_server
from tests.system.e2e.commands import command, done, pgherd
from tests.system.inventory.servers import of_server

__all__ = ["kubectl_path"]
pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes"), pytest.mark.xdist_group("e2e")]

CONSUME = """
SELECT array_agg(substring(data FROM 'content:(.*)')) FROM pg_logical_slot_get_changes('own', NULL, NULL)
WHERE data ~ '^message.* prefix: test,'
"""


def test_a_restart_and_a_switchover_keep_the_slots(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    """With three members, the candidate's restart makes the other replica synchronous."""
    cluster = new_cluster()
    server = {"version": "18", "parameters": {"wal_level": "logical"}}
    shared.api.call("POST", cluster.resources, plain(cluster.name, numberOfInstances=3, postgresql=server))
    cluster.wait_settled(members=3)
    cluster.ask("SELECT pg_create_logical_replication_slot('own', 'test_decoding')::text")
    with cluster.connect() as session:
        session.execute("CREATE TABLE orders (action text); CREATE PUBLICATION feed FOR TABLE orders")
    with running_server(18) as other, of_server(other).connect() as subscriber:
        login = make_conninfo(host=cluster.service_address(), user="postgres", password=cluster.password("postgres"))
        subscriber.execute("CREATE TABLE public.orders (action text)")
        subscriber.execute(f"CREATE SUBSCRIPTION feed CONNECTION $${login}$$ PUBLICATION feed WITH (copy_data = false)")
        for action in ("restart", "switchover"):
            primary = cluster.primary()
            cluster.ask(
                f"INSERT INTO orders VALUES ('{action}') RETURNING pg_logical_emit_message(true, 'test', action)"
            )
            command(shared, action, cluster.name)
            cluster.wait_settled(members=3)
            assert action == "restart" or cluster.primary() != primary
            assert eventually(lambda: cluster.ask(CONSUME), "the slot delivers") == [action]
        cluster.ask("INSERT INTO orders VALUES ('last') RETURNING action")
        received = "SELECT array_agg(action ORDER BY action) FROM public.orders"
        expected = (["last", "restart", "switchover"],)
        eventually(lambda: subscriber.execute(received).fetchone() == expected, "each row arrives once")
    eventually(lambda: "a failover loses" in cluster.condition("ReplicationSlots").get("message", ""), "the note")
    assert cluster.condition("ReplicationSlots")["status"] == "True"


def test_a_declared_slot_survives_the_primary_during_a_rebuild(
    shared: Platform, new_cluster: Callable[[], Cluster]
) -> None:
    """The consumer is far behind, so the rebuilt replica streams for a while before it has its copy."""
    cluster = new_cluster()
    server = {"version": "18", "parameters": {"wal_level": "logical"}}
    slots = {"own": {"type": "logical", "database": "postgres", "plugin": "test_decoding"}}
    spec = {"numberOfInstances": 2, "postgresql": server, "patroni": {"slots": slots}}
    shared.api.call("POST", cluster.resources, plain(cluster.name, **spec))
    cluster.wait_settled(members=2)
    eventually(lambda: cluster.condition("ReplicationSlots").get("status") == "True", "the slot has its copy")
    unread = [str(number) for number in range(40)]
    with cluster.connect() as session:
        for text in unread:
            session.execute("SELECT pg_logical_emit_message(true, 'test', %s::text)", (text,))
            session.execute("SELECT pg_switch_wal()")
    primary, (replica,) = cluster.primary(), cluster.replicas()
    uid = cluster.uids()[primary]
    command(shared, "rebuild", cluster.name, "--member", replica, "--no-wait")
    eventually(lambda: cluster.condition("ReplicationSlots").get("status") != "True", "the copy is not claimed")

    def can_be_promoted() -> bool:
        status = cluster.patroni(replica, "patroni") or {}
        return status.get("replication_state") == "streaming" and not status.get("tags", {}).get("nofailover")

    eventually(can_be_promoted, "the replica has caught up")
    shared.api.call("DELETE", f"{cluster.core}/pods/{primary}")
    eventually(lambda: cluster.uids().get(primary, uid) != uid, "the pod is replaced")
    cluster.wait_settled(members=2)
    assert eventually(lambda: cluster.ask(CONSUME), "the slot delivers") == unread
    eventually(lambda: cluster.condition("ReplicationSlots").get("status") == "True", "the slot has its copy again")


def test_a_switchover_needs_the_copy_even_if_the_operator_cannot_log_in(
    shared: Platform, new_cluster: Callable[[], Cluster]
) -> None:
    cluster = new_cluster()
    server = {"version": "18", "parameters": {"wal_level": "logical"}}
    shared.api.call("POST", cluster.resources, plain(cluster.name, numberOfInstances=2, postgresql=server))
    cluster.wait_settled(members=2)
    primary = cluster.primary()
    with cluster.connect() as session:
        session.execute("SELECT pg_create_logical_replication_slot('own', 'test_decoding')")
        session.execute("SELECT pg_logical_emit_message(true, 'test', 'unread')")
        eventually(lambda: cluster.patroni(primary, "config").get("client_slots"), "the slot is recorded")
        session.execute("ALTER ROLE postgres NOLOGIN")
        session.execute(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
            " WHERE usename = 'postgres' AND client_addr IS NOT NULL AND pid <> pg_backend_pid()"
        )
        refused = pgherd(shared, "switchover", cluster.name, "--yes")
        assert "cannot copy the logical replication slots own" in " ".join(refused.stderr.split())
        assert (refused.returncode, cluster.primary()) == (1, primary)
        session.execute("ALTER ROLE postgres LOGIN")
    command(shared, "switchover", cluster.name)
    cluster.wait_settled(members=2)
    assert cluster.primary() != primary
    assert eventually(lambda: cluster.ask(CONSUME), "the slot delivers") == ["unread"]


def test_the_printed_commands_accept_and_confirm_the_loss_of_a_slot(shared, new_cluster, kubectl_path, tmp_path):
    kubectl, cluster = Kubectl(kubectl_path, shared.kubeconfig, tmp_path, shared.api.namespace), new_cluster()
    server = {"version": "18", "parameters": {"wal_level": "logical"}}
    shared.api.call("POST", cluster.resources, plain(cluster.name, numberOfInstances=2, postgresql=server))
    cluster.wait_settled(members=2)
    first = cluster.primary()
    (second,) = cluster.pods().keys() - {first}

    def report(reason):
        eventually(lambda: cluster.condition("ReplicationSlots").get("reason") == reason, reason)
        return cluster.condition("ReplicationSlots")["message"]

    def run_the_cure_in(message):
        kubectl("exec", first, "--", *re.findall(r"patronictl (?:failover|edit-config)[\w =.-]+", message)[0].split())

    cluster.ask("SELECT pg_create_logical_replication_slot('own', 'test_decoding')::text")
    eventually(lambda: cluster.patroni(first, "config").get("client_slots"), "the slot is recorded")
    report("SlotUndeclared")
    assert "a failover loses the logical replication slot own" in " ".join(done(shared, "status", cluster.name).split())

    run_the_cure_in(kubectl("exec", first, "--", "patronictl", "switchover", "--force", "--candidate", second))
    lost = report("SlotLost")
    assert cluster.primary() == second
    cause = f"failover through a request to Patroni's API: {second} took over"
    eventually(lambda: cause in " ".join(done(shared, "history", cluster.name).split()), "the history has it")

    run_the_cure_in(lost)
    eventually(lambda: not cluster.condition("ReplicationSlots"), "the loss is confirmed")
