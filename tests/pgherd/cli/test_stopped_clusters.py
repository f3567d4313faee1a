"""Commands for clusters that are stopped or deleted, and for their archives."""

from __future__ import annotations

import base64
import json
from typing import Any

import pytest

from pgherd.client.recovery.archive_deletion import require_unused
from pgherd.client.recovery.archive_pod import minimal_manifest
from pgherd.client.recovery.deleted import described
from pgherd.errors import PgherdError
from pgherd.kube.resources import CONFIG_MAPS, POSTGRESQLS, SECRETS
from tests.pgherd.cli.servers import Server

pytestmark = pytest.mark.system

UID = "aaaaaaaa-0000-0000-0000-000000000000"
PATH = f"s3://all/spilo/acid-shop/{UID}/wal"
STORED = {
    "name": "acid-shop",
    "uid": UID,
    "location": {"variable": "WALG_S3_PREFIX", "prefix": PATH, "fixed": False},
    "owner": {"namespace": "prod", "name": "acid-shop"},
    "description": None,
    "versions": [],
    "problem": "",
}
VARIABLE = "STANDBY_WALG_S3_PREFIX"
SOURCE = {"name": "source", "key": VARIABLE}


async def create(server: Server, name: str, **spec: Any) -> None:
    await server.kube.create(POSTGRESQLS, minimal_manifest("default", name, {"teamId": "acid", **spec}))


async def test_a_fleet_goes_on_after_a_hibernated_cluster(server: Server) -> None:
    await create(server, "acid-a", hibernated=True)
    await create(server, "acid-b")
    status = {"conditions": [{"type": "Ready", "status": "False", "reason": "Hibernated"}]}
    await server.kube.patch(POSTGRESQLS.whole().at("default", "acid-a"), {"status": status}, subresource="status")

    async def requested(*words: str) -> list[str]:
        ended = await server.pgherd(*words, "-A", "--yes", "--no-wait", "-o", "json")
        assert ended.code == 0, ended.err
        return [one["cluster"] for one in json.loads(ended.out) if one["operation"]]

    assert await requested("restart") == ["acid-b"]
    assert await requested("backup", "--keep") == ["acid-a", "acid-b"]


async def test_a_restore_says_that_the_deletion_has_not_ended(server: Server) -> None:
    await create(server, "acid-a")
    ref = POSTGRESQLS.whole().at("default", "acid-a")
    await server.kube.patch(ref, {"metadata": {"finalizers": ["example.org/keep"]}})
    await server.kube.delete(ref)
    ended = await server.pgherd("restore", "acid-a", "--at", "latest", "--yes")
    assert (ended.code, "is still being deleted" in ended.err) == (1, True), ended.err


@pytest.mark.parametrize(
    "spec",
    [
        {"env": [{"name": VARIABLE, "valueFrom": {"configMapKeyRef": SOURCE}}]},
        {"env": [{"name": VARIABLE, "valueFrom": {"secretKeyRef": SOURCE}}]},
        {"envFrom": [{"configMapRef": {"name": "source"}}]},
        {"envFrom": [{"secretRef": {"name": "source"}}]},
    ],
)
async def test_an_archive_is_in_use_if_a_referenced_value_names_it(server: Server, spec: dict[str, Any]) -> None:
    await create(server, "acid-follower", **spec)
    archive, source = described(STORED), {"apiVersion": "v1", "metadata": {"namespace": "default", "name": "source"}}
    async with server.invocation.session() as session:
        await require_unused(session, archive)
        await server.kube.create(CONFIG_MAPS, {**source, "kind": "ConfigMap", "data": {VARIABLE: PATH}})
        encoded = base64.b64encode(PATH.encode()).decode()
        await server.kube.create(SECRETS, {**source, "kind": "Secret", "data": {VARIABLE: encoded}})
        with pytest.raises(PgherdError, match="default/acid-follower follows it"):
            await require_unused(session, archive)
