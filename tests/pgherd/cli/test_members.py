"""Members are read from Patroni's annotations if no pod is reachable."""

from __future__ import annotations

import json
from typing import Any

import pytest

from pgherd.cli.inspection.logs import choose
from pgherd.client.recovery.archive_pod import minimal_manifest
from pgherd.client.session import Session
from pgherd.client.views.members import NO_MEMBERS, read_members, readable
from pgherd.client.views.overview import fullest
from pgherd.errors import PgherdError
from pgherd.facts.unknown import Unknown
from pgherd.facts.volumes.volume_kinds import DATA
from pgherd.kube.resources import PODS, POSTGRESQLS, SERVICES, STATEFUL_SETS
from tests.pgherd.cli.servers import Server

LABELS = {"application": "spilo", "cluster-name": "acid-a"}


def statefulset(name: str) -> dict[str, Any]:
    environment = [{"name": "PGUSER_SUPERUSER", "value": "admin"}]
    container = {"name": "postgres", "image": "x", "env": environment}
    template = {"metadata": {"labels": LABELS}, "spec": {"containers": [container]}}
    spec = {"serviceName": name, "replicas": 2, "selector": {"matchLabels": LABELS}, "template": template}
    metadata = {"name": name, "namespace": "default"}
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec}


async def make_pod(server: Server, name: str, status: dict[str, Any], labels: dict[str, str] = LABELS) -> None:
    annotations = {"status": json.dumps(status)}
    metadata = {"name": name, "namespace": "default", "labels": labels, "annotations": annotations}
    spec = statefulset(name)["spec"]["template"]["spec"]
    await server.kube.create(PODS, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    seen = {
        "phase": "Running",
        "conditions": [{"type": "Ready", "status": "True"}],
        "containerStatuses": [{"name": "postgres", "ready": True, "state": {"running": {}}, "image": "x",
                               "imageID": "", "restartCount": 0}],
    }  # fmt: skip
    await server.kube.patch(PODS.at("default", name), {"status": seen}, subresource="status")


async def test_roles_lags_and_the_superuser_need_no_configuration(server: Server) -> None:
    await server.kube.create(STATEFUL_SETS, statefulset("acid-a"))
    leader = {"role": "primary", "state": "running", "timeline": 3, "xlog_location": 5000, "version": "4.1.1"}
    replica = {"role": "replica", "state": "running", "replication_state": "streaming", "timeline": 3}
    await make_pod(server, "acid-a-0", replica | {"xlog_location": 4500, "pending_restart": True})
    await make_pod(server, "acid-a-1", leader)
    await make_pod(server, "acid-a-pooler-xyz", {}, LABELS)
    members = await read_members(Session(server.kube, "default"), "acid-a")
    assert isinstance(members.view, Unknown)
    assert members.superuser == "admin"
    first, second = members.rows
    assert (first.name, first.role, first.state, first.timeline, first.lag) == (
        *("acid-a-0", "replica", "streaming", 3),
        500,
    )
    assert (first.pending_restart, first.healthy) == (True, True)
    assert (second.role, second.lag, second.patroni, second.leads) == ("leader", 0, "4.1.1", True)
    assert choose(members, "") == "acid-a-1"
    assert choose(members, "0") == "acid-a-0"
    with pytest.raises(PgherdError, match="acid-a-0, acid-a-1"):
        choose(members, "7")


async def test_the_last_report_of_a_lost_primary_does_not_make_it_the_leader(server: Server) -> None:
    await server.kube.create(STATEFUL_SETS, statefulset("acid-a"))
    await make_pod(server, "acid-a-0", {"role": "primary", "state": "running", "timeline": 1})
    await make_pod(server, "acid-a-1", {"role": "primary", "state": "running", "timeline": 2})
    members = await read_members(Session(server.kube, "default"), "acid-a")
    assert [(row.leads, row.healthy, row.trouble) for row in members.rows] == [
        (False, False, "no report since it led"),
        (True, True, ""),
    ]
    assert choose(members, "") == "acid-a-1"


async def test_members_are_found_while_their_statefulset_is_replaced(server: Server) -> None:
    session = Session(server.kube, "default")
    metadata = {"name": "acid-a", "namespace": "default", "labels": {**LABELS, "spilo-role": "master"}}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"ports": [{"port": 5432}]}}
    await server.kube.create(SERVICES, service)
    assert await read_members(session, "acid-a") == NO_MEMBERS
    await make_pod(server, "acid-a-0", {"role": "replica", "state": "running"})
    await make_pod(server, "acid-a-1", {"role": "primary", "state": "running"})
    members = await read_members(session, "acid-a")
    assert [(row.name, row.leads) for row in members.rows] == [("acid-a-0", False), ("acid-a-1", True)]
    assert (members.labels, members.superuser) == ({"cluster-name": "acid-a"}, "admin")


async def test_the_fullest_disk_is_shown(server: Server) -> None:
    await server.kube.create(STATEFUL_SETS, statefulset("acid-a"))
    await make_pod(server, "acid-a-0", {"state": "running", "tags": {DATA.tag: {"size": 10240, "used": 12}}})
    await make_pod(server, "acid-a-1", {"state": "running", "tags": {DATA.tag: {"size": 5120, "used": 31}}})
    await make_pod(server, "acid-a-2", {"state": "running"})
    members = await read_members(Session(server.kube, "default"), "acid-a")
    assert fullest({row.name: row.disk for row in members.rows}) == "31 % of 5.0 GiB used on acid-a-1"
    assert fullest({row.name: row.wal_disk for row in members.rows}) == ""


async def test_a_failed_start_counts_only_while_the_member_tries_to_start(server: Server) -> None:
    await server.kube.create(STATEFUL_SETS, statefulset("acid-a"))
    tags = {"start_failed": "no library"}
    await make_pod(server, "acid-a-0", {"state": "start failed", "tags": tags})
    await make_pod(server, "acid-a-1", {"state": "stopped", "tags": tags})
    await make_pod(server, "acid-a-2", {"state": "starting"})
    members = await read_members(Session(server.kube, "default"), "acid-a")
    assert [row.fails_to_start for row in members.rows] == [True, False, False]


async def test_unreported_values_stay_unknown(server: Server) -> None:
    session = Session(server.kube, "default")
    assert (await read_members(session, "acid-a")).rows == ()
    await server.kube.create(STATEFUL_SETS, statefulset("acid-a"))
    await make_pod(server, "acid-a-0", {"role": "replica", "state": "running", "xlog_location": 4500})
    (only,) = (await read_members(session, "acid-a")).rows
    assert only.lag is None, "without a leader there is nothing to lag behind"
    assert (await read_members(session, "acid-a")).leader is None


@pytest.mark.parametrize(
    ("size", "text"), [(None, "-"), (0, "0 B"), (1023, "1023 B"), (16 << 20, "16.0 MiB"), (3 << 40, "3.0 TiB")]
)
def test_bytes_are_formatted_with_units(size: int | None, text: str) -> None:
    assert readable(size) == text


@pytest.mark.system
async def test_a_failover_warns_of_the_slot_that_it_gives_up(server: Server) -> None:
    await server.kube.create(POSTGRESQLS, minimal_manifest("default", "acid-a", {"teamId": "acid"}))
    await server.kube.create(STATEFUL_SETS, statefulset("acid-a"))
    await make_pod(server, "acid-a-1", {"role": "replica", "state": "running", "timeline": 3})
    slots = {"type": "ReplicationSlots", "status": "False", "reason": "SlotNotCopied", "message": "no copy of feed"}
    ref = POSTGRESQLS.whole().at("default", "acid-a")
    await server.kube.patch(ref, {"status": {"conditions": [slots]}}, subresource="status")
    ended = await server.pgherd("failover", "acid-a", "--to", "1", "--yes", "--no-wait")
    assert (ended.code, "no copy of feed" in ended.err) == (0, True), ended.err
