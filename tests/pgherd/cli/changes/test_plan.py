"""``pgherd plan`` without an operator: steps, differences and warnings, without secrets."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.cli.actions.operations import OperationRequest, ask
from pgherd.cli.changes.apply import ApplyOptions, apply
from pgherd.cli.changes.now import run_pending
from pgherd.cli.changes.plan import PlanOptions, show
from pgherd.cli.changes.plan_files import preview
from pgherd.cli.changes.set_fields import ChangeOptions
from pgherd.cli.output import Format
from pgherd.client.views.preview import preview_cluster
from pgherd.errors import PgherdError
from pgherd.kube.resources import (
    NAMESPACES,
    OPERATOR_CONFIGURATIONS,
    POSTGRES_OPERATIONS,
    POSTGRESQLS,
    SECRETS,
    SERVICES,
)
from pgjobs.keys import MAINTENANCE_UNTIL
from pgjobs.values import parse_time
from tests.pgherd.cli.servers import ROOT, Server

pytestmark = pytest.mark.system

NAME = "acid-minimal-cluster"


async def make_cluster(server: Server) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    await server.kube.create(POSTGRESQLS, manifest)


async def make_configuration(server: Server, name: str, namespace: str = "default", **options: Any) -> None:
    await server.kube.create(
        OPERATOR_CONFIGURATIONS.whole(),
        {
            "apiVersion": "acid.zalan.do/v1",
            "kind": "OperatorConfiguration",
            "metadata": {"name": name, "namespace": namespace},
            "configuration": options,
        },
    )


async def test_a_new_cluster_is_planned_in_order_and_nothing_is_created(
    server: Server, capsys: pytest.CaptureFixture[str]
) -> None:
    await make_cluster(server)
    await show(server.invocation, NAME, PlanOptions(form=Format.JSON))
    plan = json.loads(capsys.readouterr().out)
    steps = [step["step"] for step in plan["steps"]]
    assert [step["number"] for step in plan["steps"]] == list(range(1, len(steps) + 1))
    assert steps.index(f"create Service/{NAME}") < steps.index(f"create StatefulSet/{NAME}")
    assert f"create Secret/zalando.{NAME}.credentials.postgresql.acid.zalan.do" in steps
    assert {step["reason"] for step in plan["steps"] if step["step"].startswith("create Service/")} == {
        "it does not exist"
    }
    assert plan["configuration"].startswith("built-in defaults")
    assert await server.kube.list(SERVICES) == []
    assert await server.kube.list(SECRETS) == []


async def test_a_change_to_an_existing_object_is_shown_field_by_field(
    server: Server, capsys: pytest.CaptureFixture[str]
) -> None:
    await make_cluster(server)
    ahead = (await preview_cluster(await _session(server), NAME, "")).planned
    for step in ahead.plan.steps:
        manifest = getattr(step, "manifest", {})
        if manifest.get("kind") == "Service" and manifest["metadata"]["name"] == NAME:
            await server.kube.apply(SERVICES, manifest)
        if manifest.get("kind") == "Secret" and manifest["metadata"]["name"].startswith("zalando"):
            await server.kube.create(SECRETS, manifest)
    await server.kube.patch(SERVICES.at("default", NAME), {"metadata": {"labels": {"team": "another"}}})
    await show(server.invocation, NAME, PlanOptions(reasons=True))
    told = capsys.readouterr().out
    assert f"apply Service/{NAME}" in told
    assert "because a field that pgherd owns was changed externally" in told
    assert 'metadata.labels.team: "another" → "acid"' in told
    live = await server.kube.get(SERVICES.at("default", NAME))
    assert live.metadata.labels["team"] == "another", "a plan changes nothing"


async def test_now_is_recorded_on_the_cluster_with_its_expiry(server: Server) -> None:
    await make_cluster(server)
    await run_pending(server.invocation, NAME, ChangeOptions(yes=True, dry_run=True))
    before = await server.kube.get(POSTGRESQLS.at("default", NAME))
    assert MAINTENANCE_UNTIL not in before.metadata.annotations
    await run_pending(server.invocation, NAME, ChangeOptions(yes=True))
    after = await server.kube.get(POSTGRESQLS.at("default", NAME))
    until = parse_time(after.metadata.annotations[MAINTENANCE_UNTIL])
    assert until is not None
    assert timedelta(minutes=50) < until - datetime.now(UTC) <= timedelta(hours=1)


async def test_the_next_apply_is_another_change(server: Server) -> None:
    """``--now`` does not carry over to the next apply."""
    file = str(ROOT / "examples/minimal.yaml")
    for now in (True, False):
        await apply(server.invocation, [file], ApplyOptions(yes=True, now=now))
        cluster = await server.kube.get(POSTGRESQLS.at("default", NAME))
        assert (MAINTENANCE_UNTIL in cluster.metadata.annotations) is now


async def test_no_password_is_shown(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    await make_cluster(server)
    result = await preview_cluster(await _session(server), NAME, "")
    assert result.planned.context is not None
    passwords = [one.password.reveal() for one in result.planned.context.credentials.values()]
    assert len(passwords) == 4
    for form in Format:
        await show(server.invocation, NAME, PlanOptions(reasons=True, form=form))
    told = capsys.readouterr().out + repr(result)
    assert not [password for password in passwords if password in told]
    assert "password" not in told.lower() or "with a password" in told


async def test_the_configuration_is_found_or_must_be_named(server: Server) -> None:
    await make_cluster(server)
    session = await _session(server)
    await make_configuration(server, "first", docker_image="one:1")
    result = await preview_cluster(session, NAME, "")
    assert result.configuration == "OperatorConfiguration default/first"
    assert result.planned.context is not None
    assert result.planned.context.config.docker_image == "one:1"
    await server.kube.create(NAMESPACES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "other"}})
    await make_configuration(server, "another-operators", "other", docker_image="other:1")
    assert (await preview_cluster(session, NAME, "")).configuration == "OperatorConfiguration default/first"
    await make_configuration(server, "second", docker_image="two:2")
    with pytest.raises(PgherdError, match=r"default/first, default/second.*--configuration"):
        await preview_cluster(session, NAME, "")
    result = await preview_cluster(session, NAME, "default/second")
    assert result.planned.context is not None
    assert result.planned.context.config.docker_image == "two:2"


async def test_an_unknown_cluster_is_reported_with_the_existing_ones(server: Server) -> None:
    await make_cluster(server)
    with pytest.raises(PgherdError, match=rf"default/other does not exist.*there is {NAME}"):
        await show(server.invocation, "other", PlanOptions())


async def _session(server: Server) -> Any:
    from pgherd.client.session import Session

    return Session(server.kube, "default")


async def test_an_operation_is_previewed_and_not_requested(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    await make_cluster(server)
    await ask(server.invocation, NAME, OperationRequest("Switchover", dry_run=True))
    assert capsys.readouterr().out == (
        f"switch over from {NAME}-0 to {NAME}-1   [switchover]\noutcome: {NAME}-1 is the leader\n"
    )
    assert await server.kube.list(POSTGRES_OPERATIONS) == []


async def test_an_edited_manifest_is_previewed_and_not_stored(
    server: Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    await make_cluster(server)
    stored = (await server.kube.get(POSTGRESQLS.whole().at("default", NAME)))["spec"]
    manifest = {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "postgresql",
        "metadata": {"name": NAME},
        "spec": {**stored, "users": {"later": []}},
    }
    (tmp_path / "edited.yaml").write_text(yaml.safe_dump(manifest))
    assert await preview(server.invocation, "", [str(tmp_path / "edited.yaml")], PlanOptions(form=Format.JSON))
    steps = [step["step"] for step in json.loads(capsys.readouterr().out)["steps"]]
    assert "create role/later LOGIN with a password" in steps
    assert (await server.kube.get(POSTGRESQLS.whole().at("default", NAME)))["spec"] == stored


async def test_faults_are_named_before_anything_is_previewed(server: Server, tmp_path: Path) -> None:
    await make_cluster(server)
    file = tmp_path / "edited.yaml"
    file.write_text((ROOT / "examples/minimal.yaml").read_text().replace("size: 1Gi", "size: 1Gii"))
    line = 1 + file.read_text().splitlines().index("    size: 1Gii")
    with pytest.raises(PgherdError, match=rf"edited.yaml:{line}: spec.volume.size: is not an amount"):
        await preview(server.invocation, NAME, [str(file)], PlanOptions())


async def test_a_manifest_that_the_operator_would_refuse_is_an_error(
    server: Server, capsys: pytest.CaptureFixture[str]
) -> None:
    """The error depends on the cluster's configuration, and a pipeline relies on the exit code."""
    await make_configuration(server, "one", enable_team_id_clustername_prefix=True, min_instances=3)
    other_team = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text().replace("teamId: acid", "teamId: other"))
    (server.kubeconfig.parent / "a.yaml").write_text(yaml.safe_dump(other_team))
    with pytest.raises(PgherdError, match=f"would refuse default/{NAME}"):
        await preview(server.invocation, "", [str(server.kubeconfig.parent / "a.yaml")], PlanOptions())
    assert "error " in capsys.readouterr().out


async def test_a_plan_with_an_error_does_not_call_itself_harmless(server, capsys):
    await make_configuration(server, "one", kubernetes={"pod_environment_configmap": "default/absent"})
    await make_cluster(server)
    await show(server.invocation, NAME, PlanOptions())
    printed = capsys.readouterr().out
    assert "the plan is incomplete because of the errors below" in printed
    assert "clients notice nothing" not in printed


async def test_warnings_about_the_manifest_are_set_apart_from_the_steps(
    server: Server, capsys: pytest.CaptureFixture[str]
) -> None:
    await make_cluster(server)
    await server.kube.patch(POSTGRESQLS.at("default", NAME), {"spec": {"useLoadBalancer": True}})
    await show(server.invocation, NAME, PlanOptions())
    steps, warnings = capsys.readouterr().out.split("\n\nWarnings about the manifest:\n")
    assert f"create StatefulSet/{NAME}" in steps
    assert "useLoadBalancer" not in steps
    assert "useLoadBalancer" in warnings
