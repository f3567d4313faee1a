"""``pgherd set`` and related commands patch only the version that they previewed."""

from __future__ import annotations

import asyncio

import pytest
import yaml

from localkube.cluster import Cluster
from pgherd.cli.actions.promote import RoleOptions, exchange
from pgherd.cli.changes.set_fields import ChangeOptions, change, sleep
from pgherd.client.manifests.apply import change as send
from pgherd.errors import Conflict, PgherdError
from pgherd.kube.call import Call
from pgherd.kube.resources import POSTGRESQLS
from tests.pgherd.cli.servers import ROOT, Server

pytestmark = pytest.mark.system

NAME = "acid-minimal-cluster"
CLUSTER = POSTGRESQLS.whole().at("default", NAME)
YES = ChangeOptions(yes=True)


@pytest.fixture(autouse=True)
async def _cluster(server: Server) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    await server.kube.create(POSTGRESQLS, manifest)


async def test_only_the_named_field_changes(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    before = (await server.kube.get(CLUSTER))["spec"]
    request = {"spec": {"volume": {"size": "2Gi"}}}
    await change(server.invocation, NAME, request, ChangeOptions(dry_run=True))
    assert (await server.kube.get(CLUSTER))["spec"] == before
    preview, notes = capsys.readouterr()
    assert f"without --dry-run, this changes the manifest of default/{NAME}" in notes
    assert f"default/{NAME}: set volume.size to 2Gi" in preview
    assert f"create StatefulSet/{NAME}" in preview
    await change(server.invocation, NAME, request, YES)
    assert (await server.kube.get(CLUSTER))["spec"] == {**before, "volume": {"size": "2Gi"}}


async def test_a_field_that_helm_applies_gets_a_warning(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    chart = {"apiVersion": "acid.zalan.do/v1", "kind": "postgresql", "metadata": {"name": NAME}}
    chart |= {"spec": {"volume": {"size": "2Gi"}}}
    helm = {"fieldManager": "helm", "force": "true"}
    await server.kube.connection.fetch(
        Call("PATCH", CLUSTER.path, "apply", helm, chart, "application/apply-patch+yaml")
    )
    await change(server.invocation, NAME, {"spec": {"volume": {"storageClass": "fast"}}}, ChangeOptions(dry_run=True))
    assert "Helm" not in capsys.readouterr().err
    await change(server.invocation, NAME, {"spec": {"volume": {"size": "3Gi"}}}, YES)
    assert "Helm (helm) will undo this change" in capsys.readouterr().err


async def test_an_unusable_value_is_not_sent(server: Server) -> None:
    before = await server.kube.get(CLUSTER)
    with pytest.raises(PgherdError, match=r"maintenanceWindows\[0\]"):
        await change(server.invocation, NAME, {"spec": {"maintenanceWindows": ["at night"]}}, YES)
    assert await server.kube.get(CLUSTER) == before


async def test_faults_match_validate_and_unchanged_values_are_reported(
    server: Server, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(PgherdError, match=r"spec\.volume\.size: is not an amount.*for example 512Mi"):
        await change(server.invocation, NAME, {"spec": {"volume": {"size": "2GB"}}}, YES)
    await change(server.invocation, NAME, {"spec": {"numberOfInstances": 2}}, YES)
    assert capsys.readouterr().out == f"postgresql default/{NAME} already has these values\n"


async def test_a_cluster_that_changed_since_the_forecast_is_left_alone(server: Server) -> None:
    seen = await server.kube.get(CLUSTER)
    await send(server.kube, CLUSTER, {"spec": {"numberOfInstances": 3}}, seen)
    with pytest.raises(PgherdError, match="changed meanwhile"):
        await send(server.kube, CLUSTER, {"spec": {"numberOfInstances": 1}}, seen)
    assert (await server.kube.get(CLUSTER))["spec"]["numberOfInstances"] == 3


async def test_a_status_change_since_the_forecast_is_ignored(server: Server) -> None:
    seen = await server.kube.get(CLUSTER)
    await server.kube.patch(CLUSTER, {"status": {"PostgresClusterStatus": "Running"}}, subresource="status")
    assert (await server.kube.get(CLUSTER))["metadata"]["resourceVersion"] != seen["metadata"]["resourceVersion"]
    await send(server.kube, CLUSTER, {"spec": {"numberOfInstances": 3}}, seen)
    assert (await server.kube.get(CLUSTER))["spec"]["numberOfInstances"] == 3


async def test_the_stop_of_a_source_since_the_forecast_is_ignored(server: Server) -> None:
    seen = await server.kube.get(CLUSTER)
    await server.kube.patch(CLUSTER, {"metadata": {"annotations": {"pgherd.io/source-hibernated-at": "83886120"}}})
    await send(server.kube, CLUSTER, {"spec": {"hibernated": True}}, seen)
    await server.kube.patch(CLUSTER, {"spec": {"hibernated": None}})
    seen = await server.kube.get(CLUSTER)
    await server.kube.patch(CLUSTER, {"metadata": {"annotations": {"pgherd.io/check": "skip"}}})
    with pytest.raises(PgherdError, match="changed meanwhile"):
        await send(server.kube, CLUSTER, {"spec": {"hibernated": True}}, seen)


async def test_a_refusal_that_is_not_about_the_version_is_reported_and_not_retried(
    server: Server, cluster: Cluster
) -> None:
    """A webhook may answer this way, and so may a kind whose storage refuses a change with 409."""
    cluster.faults.add("status", verb="patch", name=NAME, code=409, message="quota is used up", times=0)
    with pytest.raises(Conflict, match="quota is used up"):
        async with asyncio.timeout(30):
            await send(server.kube, CLUSTER, {"spec": {"numberOfInstances": 3}}, await server.kube.get(CLUSTER))


async def test_sleep_and_wake_are_reported_once(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    before = (await server.kube.get(CLUSTER))["spec"]
    await sleep(server.invocation, NAME, YES, asleep=True)
    assert (await server.kube.get(CLUSTER))["spec"] == {**before, "hibernated": True}
    assert f"pgherd wake {NAME}" in capsys.readouterr().out
    await sleep(server.invocation, NAME, YES, asleep=True)
    assert capsys.readouterr().out == f"postgresql default/{NAME} is already hibernated\n"
    assert f"is hibernated. To fix: pgherd wake {NAME}" in (await server.pgherd("psql", NAME, "-c", "SELECT 1")).err
    await sleep(server.invocation, NAME, YES, asleep=False)
    assert (await server.kube.get(CLUSTER))["spec"] == before


async def test_writes_do_not_go_to_the_standby_of_another_cluster_of_that_name(server: Server) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    spec = {**manifest["spec"], "standby": {"standby_host": f"{NAME}.production"}}
    await server.kube.create(
        POSTGRESQLS, {**manifest, "metadata": {"name": "acid-b", "namespace": "default"}, "spec": spec}
    )
    with pytest.raises(PgherdError, match="acid-b is not a standby cluster of"):
        await exchange(server.invocation, NAME, "acid-b", RoleOptions(yes=True))
    assert "standby" not in (await server.kube.get(CLUSTER))["spec"]


async def test_dropping_a_tenant_needs_a_confirmation(server, capsys):
    released = {"namespace": "wiki", "name": "main", "database": "wiki_main", "state": "Released"}
    await server.kube.patch(CLUSTER, {"spec": {"tenants": {"namespaces": ["wiki"]}}})
    await server.kube.patch(CLUSTER, {"status": {"tenants": [released]}}, subresource="status")
    removal = {"databases": "drop", "destroyDataOf": ["wiki_main"]}
    with pytest.raises(PgherdError, match="--yes"):
        await change(server.invocation, NAME, {"spec": {"removal": removal}}, ChangeOptions())
    assert "data is removed (1)" in capsys.readouterr().out
    assert "removal" not in (await server.kube.get(CLUSTER))["spec"]


async def test_a_dangerous_parameter_is_not_forecast_as_harmless(server, capsys):
    patch = {"spec": {"postgresql": {"parameters": {"synchronous_standby_names": "absent"}}}}
    await change(server.invocation, NAME, patch, ChangeOptions(dry_run=True))
    assert "but read the warnings below" in capsys.readouterr().out
