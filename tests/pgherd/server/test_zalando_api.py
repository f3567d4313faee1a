"""The Zalando HTTP API on running operators: response shapes, secrets, and which of two operators answers."""

from __future__ import annotations

import json
import logging
from typing import Any
from unittest.mock import Mock

import pytest
from aiohttp.test_utils import make_mocked_request
from aiohttp.web_request import BaseRequest

from pgherd.api.configuration.crd_form import default_configuration
from pgherd.api.duration import parse_duration
from pgherd.controllers.current import CLUSTER
from pgherd.facts.key import Key
from pgherd.facts.redaction import HIDDEN, redacted
from pgherd.facts.secret import Secret
from pgherd.server.zalando_api.configuration import is_loopback, may_read_all, open_part
from pgherd.server.zalando_api.log_lines import KEPT, LogLines
from pgherd.server.zalando_api.times import go_duration
from tests.pgherd.server.conftest import NAMESPACE, RESOURCES, Operator, World
from tests.support.host.polling import until

CONFIDENTIAL = "pAssw0rd-to-hide"
"""Appears in every field of the manifest and the configuration that may hold a secret."""
PAGE = f"/clusters/{NAMESPACE}/acid-a"


async def answer(operator: Operator, path: str) -> Any:
    """Return the response, which must not be an error."""
    status, content = await operator.ask(path)
    assert status == 200, content
    return content


async def idle(operator: Operator) -> bool:
    return await operator.ask("/workers/all/status/") == (200, {"0": "idle", "1": "idle"})


def prepare(world: World) -> None:
    world.configure(
        workers=2,
        logical_backup={"logical_backup_s3_secret_access_key": CONFIDENTIAL},
        kubernetes={"infrastructure_roles_secret_name": "roles"},
    )
    encoded = {"user1": "c3Bvb24=", "password1": "cEFzc3cwcmQtb2Ytbm9ib2R5"}
    world.cluster.api.create("secrets", {"metadata": {"name": "roles", "namespace": NAMESPACE}, "data": encoded})
    world.create_cluster(
        "acid-a",
        numberOfInstances=0,
        databases={"shop": "app", "books": "app"},
        env=[{"name": "HARMLESS", "value": CONFIDENTIAL}],
    )


@pytest.mark.system
async def test_every_page_has_its_shape_and_shows_no_secret_whichever_operator_is_asked(world: World) -> None:
    prepare(world)
    async with world.serving() as leader, world.serving() as standby:
        await until(lambda: idle(leader) if leader.url else False, "the cluster is made")
        assert await idle(standby)
        assert "acid-a" in leader.said
        assert "acid-a" not in standby.said
        await check_late_news(world, leader)
        for operator in (leader, standby):
            assert await answer(operator, "/clusters") == await answer(operator, "/clusters/") == {"acid": ["acid-a"]}
            assert await answer(operator, "/clusters/ACID/") == ["acid-a"]
            assert await answer(operator, "/databases/") == {"acid-a": ["books", "shop"]}
            status = await answer(operator, "/status/")
            assert (status["Clusters"], status["WorkerQueueSize"]) == (1, {"0": 0, "1": 0})
            assert isinstance(status["LastSyncTime"], int)
            await check_cluster(operator)
            await check_workers(operator)
            await check_configuration(operator)
            for path in (
                "/clusters/unknown",
                "/clusters/x/y",
                "/clusters/x/y/z",
                "/workers/2/logs",
                "/workers",
                "/status/x",
            ):
                code, error = await operator.ask(path)
                assert code == 500, path
                assert error["error"]


async def check_late_news(world: World, operator: Operator) -> None:
    """Check a change that the operator sees only after the request."""
    world.cluster.faults.add("delay-events", resource="postgresqls.acid.zalan.do", seconds=2, times=0)
    world.cluster.api.patch(RESOURCES, NAMESPACE, "acid-a", {"spec": {"users": {"another": []}}})
    await until(lambda: idle(operator), "the change is done")
    assert [
        secret for secret in world.cluster.api.list("secrets", NAMESPACE) if "another" in secret["metadata"]["name"]
    ]
    world.cluster.faults.clear()
    (change,) = await answer(operator, f"{PAGE}/history/")
    assert change["Diff"] == ["spec.users.another: + []"]
    assert change["EventTime"] <= change["ProcessTime"]


async def check_cluster(operator: Operator) -> None:
    cluster = await answer(operator, PAGE)
    assert (cluster["Team"], cluster["Namespace"], cluster["Cluster"]) == ("acid", NAMESPACE, "acid-a")
    assert cluster["Status"] == {"PostgresClusterStatus": "Running"}
    assert cluster["MasterService"]["spec"]["ports"][0]["port"] == 5432
    assert cluster["ReplicaService"]["metadata"]["name"] == "acid-a-repl"
    assert cluster["StatefulSet"]["spec"]["replicas"] == 0
    assert cluster["MasterEndpoint"] is None
    assert cluster["Error"] == {}
    assert cluster["CurrentProcess"]["Name"] == ""
    assert cluster["Spec"]["env"] == [{"name": "HARMLESS", "value": HIDDEN}]
    assert CONFIDENTIAL not in json.dumps(cluster)


async def check_workers(operator: Operator) -> None:
    number = (await answer(operator, PAGE))["Worker"]
    of_cluster = await answer(operator, f"{PAGE}/logs/")
    of_worker = await answer(operator, f"/workers/{number}/logs")
    assert [line["Message"] for line in of_cluster] == [line["Message"] for line in of_worker]
    assert any("create Service" in line["Message"] for line in of_cluster), of_cluster
    assert {line["Worker"] for line in of_cluster} == {number}
    assert {line["ClusterName"] for line in of_worker} == {f"{NAMESPACE}/acid-a"}
    assert await answer(operator, f"/workers/{1 - number}/logs") == []
    assert await answer(operator, "/workers/all/queue") == {
        "0": {"Keys": [], "List": []},
        "1": {"Keys": [], "List": []},
    }
    for which in (number, 17):
        assert await answer(operator, f"/workers/{which}/status") == "idle"


async def check_configuration(operator: Operator) -> None:
    config = await answer(operator, "/config")
    role = config["controller"]["InfrastructureRoles"]["spoon"]
    assert (role["Name"], role["Password"], role["Origin"], role["Flags"]) == ("spoon", HIDDEN, 2, None)
    assert config["operator"]["WatchedNamespace"] == "*"
    assert config["operator"]["ResyncPeriod"] == "30m0s"
    assert config["operator"]["LogicalBackupS3SecretAccessKey"] == HIDDEN
    assert CONFIDENTIAL not in json.dumps(config)


@pytest.mark.parametrize(
    ("address", "own"),
    [("127.0.0.1", True), ("::1", True), ("::ffff:127.0.0.1", True), ("10.0.0.7", False), ("::ffff:10.0.0.7", False)],
)
def test_only_the_pod_itself_is_loopback(address: str, own: bool) -> None:
    assert is_loopback(address) is own
    assert not is_loopback(None)


def request(address: str, token: str = "", to: str = "127.0.0.1") -> BaseRequest:
    transport, ends = Mock(), {"peername": (address, 1), "sockname": (to, 8080)}
    transport.get_extra_info = lambda name, default=None: ends.get(name, default)
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    return make_mocked_request("GET", "/config/", headers, transport=transport)


def test_the_token_opens_the_configuration_and_an_absent_one_opens_nothing() -> None:
    token = Secret("right")
    assert may_read_all(request("127.0.0.1"), token)
    assert not may_read_all(request("127.0.0.6"), token)
    assert not may_read_all(request("127.0.0.1", to="10.0.0.8"), token)
    assert may_read_all(request("10.0.0.7", "right"), token)
    assert not may_read_all(request("10.0.0.7", "wrong"), token)
    assert not may_read_all(request("10.0.0.7"), token)
    assert not may_read_all(request("10.0.0.7", " "), Secret(""))


def test_only_the_endpoints_of_the_web_interface_are_open() -> None:
    assert open_part(default_configuration()) == {"controller": {}, "operator": {"WatchedNamespace": ""}}


def test_every_place_of_a_secret_is_hidden_and_the_shape_stays() -> None:
    container = {
        "name": "postgres",
        "args": ["--password", "x"],
        "env": [{"name": "A", "value": "x"}, {"name": "B", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}],
    }
    spec = {"clone": {"cluster": "old", "s3_secret_access_key": "x"}, "containers": [container], "empty": {"env": None}}
    annotations = {"kubectl.kubernetes.io/last-applied-configuration": "x", "team": "acid"}
    assert redacted({"metadata": {"annotations": annotations}, "spec": spec}) == {
        "metadata": {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": HIDDEN, "team": "acid"}},
        "spec": {
            "clone": {"cluster": "old", "s3_secret_access_key": HIDDEN},
            "containers": [
                {
                    "name": "postgres",
                    "args": [HIDDEN, HIDDEN],
                    "env": [{"name": "A", "value": HIDDEN}, container["env"][1]],
                }
            ],
            "empty": {"env": None},
        },
    }


@pytest.mark.parametrize(
    ("duration", "text"), [("90m", "1h30m0s"), ("1h", "1h0m0s"), ("30m", "30m0s"), ("4s", "4s"), ("61500ms", "1m1.5s")]
)
def test_durations_read_as_in_go(duration: str, text: str) -> None:
    assert go_duration(parse_duration(duration)) == text


def test_a_noisy_cluster_leaves_room_for_the_others_and_memory_is_bounded() -> None:
    quiet, loud = Key("herd", "quiet"), Key("herd", "loud")
    logger = logging.getLogger("pgherd.test")
    with LogLines() as lines:
        logger.error("before any cluster")
        for key, count in ((quiet, 3), (loud, KEPT - 3)):
            CLUSTER.set(key)
            for number in range(count):
                logger.error("line %d", number)
        assert [line.message for line in lines.of([quiet], 2)] == ["line 1", "line 2"]
        assert lines.of([quiet], 0) == []
        logger.error("one more")
        assert [line.message for line in lines.of([quiet], 100)] == ["line 1", "line 2"]
    logger.error("after")
    assert lines.of([loud], 1)[0].message == "one more"
