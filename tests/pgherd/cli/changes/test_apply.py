"""``pgherd apply`` reports errors with their lines before it sends anything."""

from __future__ import annotations

import asyncio
import os
import sys
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from pgherd.cli.changes.apply import ApplyOptions, apply, check
from pgherd.cli.changes.plan import PlanOptions
from pgherd.cli.changes.plan_files import preview
from pgherd.client.manifests.apply import without_emptied
from pgherd.client.manifests.line_numbers import documents
from pgherd.errors import Fault, ManifestError, PgherdError
from pgherd.kube.resources import NAMESPACES, OPERATOR_CONFIGURATIONS, POSTGRESQLS
from tests.pgherd.cli.servers import ROOT, Server

EXAMPLE = (ROOT / "examples/minimal.yaml").read_text()


def faults(text: str) -> list[tuple[int, Fault]]:
    (document,) = documents(text, "file")
    return [(document.line(fault.path), fault) for fault in check(document).faults]


def test_the_example_is_valid() -> None:
    (document,) = documents(EXAMPLE, "file")
    assert check(document).faults == ()


@pytest.mark.parametrize(
    ("old", "new", "line", "path", "value"),
    [
        ('version: "18"', 'version: "9"', 21, "spec.postgresql.version", '"9"'),
        ('version: "18"', "version: 18", 21, "spec.postgresql.version", "18"),
        ("numberOfInstances: 2", "numberOfInstances: two", 10, "spec.numberOfInstances", '"two"'),
        ("size: 1Gi", "size: lots", 9, "spec.volume.size", '"lots"'),
        ("    - superuser", "    - almighty", 13, "spec.users.zalando[0]", '"almighty"'),
    ],
)
def test_a_wrong_value_is_named_with_line_path_and_fix(old: str, new: str, line: int, path: str, value: str) -> None:
    assert old in EXAMPLE
    ((found, fault),) = faults(EXAMPLE.replace(old, new))
    assert (found, fault.path, fault.value) == (line, path, value)
    assert fault.fix


def test_a_missing_field_is_reported_at_its_parent() -> None:
    ((line, fault),) = faults(EXAMPLE.replace("  volume:\n    size: 1Gi\n", ""))
    assert (line, fault.path, fault.problem) == (6, "spec.volume", "is required")


def test_an_unknown_key_is_a_warning_with_a_suggestion() -> None:
    (document,) = documents(EXAMPLE.replace("numberOfInstances", "numberOfInstance"), "file")
    (fault,) = check(document).warnings
    assert (fault.path, fault.fix) == ("spec.numberOfInstance", "did you mean numberOfInstances?")


def test_a_section_that_is_emptied_is_left_out() -> None:
    """An API server would store null and refuse it. A section that was already empty, like ``emptyDir``, stays."""
    previous = {"spec": {"parameters": {"work_mem": "7MB"}, "volume": {"emptyDir": {}}, "env": [{"a": {"b": 1}}]}}
    requested = {"spec": {"parameters": {}, "volume": {"emptyDir": {}}, "env": [{"a": {}}], "new": {}}}
    assert without_emptied(requested, previous) == {
        "spec": {"volume": {"emptyDir": {}}, "env": [{"a": {}}], "new": {}},
    }


@pytest.mark.system
async def test_created_then_unchanged_then_configured(
    server: Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "a.yaml"
    for text, desired in (
        (EXAMPLE, "created"),
        (EXAMPLE, "unchanged"),
        (EXAMPLE.replace("numberOfInstances: 2", "numberOfInstances: 3"), "configured"),
    ):
        file.write_text(text)
        await apply(server.invocation, [str(file)], ApplyOptions())
        assert capsys.readouterr().out == f"postgresqls.acid.zalan.do/acid-minimal-cluster {desired}\n"
    live = await server.kube.get(POSTGRESQLS.whole().at("default", "acid-minimal-cluster"))
    assert live["spec"]["numberOfInstances"] == 3
    assert {entry["manager"] for entry in live["metadata"]["managedFields"]} == {"pgherd-cli"}


@pytest.mark.system
async def test_a_saved_cluster_can_be_applied_after_its_deletion(server: Server, tmp_path: Path) -> None:
    """``kubectl get -o yaml`` and ``pgherd get -o yaml`` print one object or a List."""
    file = tmp_path / "a.yaml"
    file.write_text(f"{EXAMPLE}---\n{EXAMPLE.replace('acid-minimal-cluster', 'acid-b')}")
    await apply(server.invocation, [str(file)], ApplyOptions())
    for names in (["acid-b"], []):
        saved = await server.pgherd("get", *names, "-o", "yaml")
        whole = [await server.kube.get(POSTGRESQLS.whole().at("default", name)) for name in names or ["acid-b"]]
        for name in names or ["acid-b", "acid-minimal-cluster"]:
            await server.kube.delete(POSTGRESQLS.at("default", name))
        for text in (saved.out, yaml.safe_dump({"apiVersion": "v1", "kind": "List", "items": whole})):
            assert "resourceVersion" in text
            file.write_text(text)
            ended = await server.pgherd("apply", "-f", str(file))
            assert (ended.code, ended.err) == (0, "")
        assert {one.metadata.name for one in await server.kube.list(POSTGRESQLS)} == {"acid-minimal-cluster", "acid-b"}
    assert await preview(server.invocation, "acid-b", [str(file)], PlanOptions())


@pytest.mark.system
async def test_an_object_without_a_name_cannot_be_sent_anyway(server: Server, tmp_path: Path) -> None:
    file = tmp_path / "a.yaml"
    file.write_text("apiVersion: acid.zalan.do/v1\nkind: postgresql\nspec: {}\n")
    with pytest.raises(PgherdError, match=r"nothing was sent\. Fix the errors above$"):
        await apply(server.invocation, [str(file)], ApplyOptions(anyway=True))


@pytest.mark.system
async def test_a_namespace_mismatch_between_file_and_command_changes_nothing(server: Server, tmp_path: Path) -> None:
    file = tmp_path / "a.yaml"
    elsewhere = EXAMPLE.replace("name: acid-minimal-cluster", "name: acid-b\n  namespace: production")
    assert elsewhere != EXAMPLE
    file.write_text(f"{EXAMPLE}---\n{elsewhere}")
    staging = replace(server.invocation, namespace="default")
    with pytest.raises(PgherdError, match="namespace production conflicts with --namespace default"):
        await apply(staging, [str(file)], ApplyOptions())
    with pytest.raises(PgherdError, match="namespace production conflicts"):
        await preview(staging, "acid-b", [str(file)], PlanOptions())
    assert await server.kube.list(POSTGRESQLS) == []


@pytest.mark.system
async def test_nothing_is_sent_from_a_file_with_a_fault(
    server: Server, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "a.yaml"
    file.write_text(f"{EXAMPLE}---\n{EXAMPLE.replace('1Gi', 'lots').replace('acid-minimal-cluster', 'acid-b')}")
    with pytest.raises(PgherdError, match="nothing was sent"):
        await apply(server.invocation, [str(file)], ApplyOptions())
    assert f"{file}:31: spec.volume.size: " in capsys.readouterr().err
    assert await server.kube.list(POSTGRESQLS) == []


@pytest.mark.system
async def test_a_refusal_shows_the_servers_message(server: Server, tmp_path: Path) -> None:
    file = tmp_path / "a.yaml"
    file.write_text(EXAMPLE.replace('"18"', '"9"'))
    with pytest.raises(PgherdError, match=r"refused.*spec\.postgresql\.version"):
        await apply(server.invocation, [str(file)], ApplyOptions(anyway=True))


@pytest.mark.system
async def test_fields_of_other_managers_are_not_taken_silently(server: Server, tmp_path: Path) -> None:
    file = tmp_path / "a.yaml"
    file.write_text(EXAMPLE)
    await apply(server.invocation, [str(file)], ApplyOptions())
    await server.kube.patch(POSTGRESQLS.at("default", "acid-minimal-cluster"), {"spec": {"numberOfInstances": 5}})
    with pytest.raises(PgherdError, match=r"undo it: spec.numberOfInstances: 5 → 2\. .*--force-conflicts"):
        await apply(server.invocation, [str(file)], ApplyOptions())
    await apply(server.invocation, [str(file)], ApplyOptions(force_conflicts=True))
    live = await server.kube.get(POSTGRESQLS.whole().at("default", "acid-minimal-cluster"))
    assert live["spec"]["numberOfInstances"] == 2


@pytest.mark.system
async def test_a_dry_run_changes_nothing(server: Server, tmp_path: Path) -> None:
    file = tmp_path / "a.yaml"
    file.write_text(EXAMPLE)
    await apply(server.invocation, [str(file)], ApplyOptions(dry_run=True))
    assert await server.kube.list(POSTGRESQLS) == []


@pytest.mark.system
async def test_empty_and_missing_files(server: Server, tmp_path: Path) -> None:
    empty = tmp_path / "empty.yaml"
    empty.write_text("# nothing\n")
    with pytest.raises(PgherdError, match="contains no object"):
        await apply(server.invocation, [str(empty)], ApplyOptions())
    with pytest.raises(PgherdError, match=r"none\.yaml: No such file"):
        await apply(server.invocation, [str(tmp_path / "none.yaml")], ApplyOptions())
    broken = tmp_path / "broken.yaml"
    broken.write_text("spec: {\n")
    with pytest.raises(ManifestError, match="line 2, column 1"):
        await apply(server.invocation, [str(broken)], ApplyOptions())


@pytest.mark.system
async def test_a_change_without_a_preview_needs_confirmation_on_a_terminal(server: Server, tmp_path: Path) -> None:
    """With several operators no forecast is possible, and each change would be sent without confirmation."""
    file = tmp_path / "a.yaml"
    file.write_text(EXAMPLE)
    await apply(server.invocation, [str(file)], ApplyOptions())
    for namespace in ("one", "two"):
        metadata = {"name": "operator", "namespace": namespace}
        await server.kube.create(NAMESPACES, {"metadata": {"name": namespace}})
        await server.kube.create(OPERATOR_CONFIGURATIONS.whole(), {"metadata": metadata, "configuration": {}})
    file.write_text(EXAMPLE.replace("numberOfInstances: 2", "numberOfInstances: 1"))
    person, terminal = os.openpty()
    os.write(person, b"n\n")
    environment = {**os.environ, "PGHERD_HOME": str(server.home), "KUBECONFIG": str(server.kubeconfig)}
    command = [sys.executable, "-m", "pgherd.cli", "apply", "-f", str(file)]
    process = await asyncio.create_subprocess_exec(
        *command, stdin=terminal, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE, env=environment
    )
    _, errors = await process.communicate()
    os.close(terminal)
    os.close(person)
    assert f"Apply it to default/acid-minimal-cluster on {server.kube.server}?" in errors.decode()
    assert process.returncode == 1
    live = await server.kube.get(POSTGRESQLS.whole().at("default", "acid-minimal-cluster"))
    assert live["spec"]["numberOfInstances"] == 2


@pytest.mark.system
async def test_an_existing_cluster_keeps_settings_that_are_invalid_for_a_new_one(
    server: Server, tmp_path: Path
) -> None:
    """Otherwise a manifest that was valid at creation could no longer update its running cluster."""
    file, name = tmp_path / "a.yaml", "ferry-" + "x" * 48
    text = EXAMPLE.replace("acid-minimal-cluster", name).replace(
        'version: "18"', 'version: "18"\n    parameters: {ssl: "off"}'
    )
    file.write_text(text)
    with pytest.raises(PgherdError, match="nothing was sent"):
        await apply(server.invocation, [str(file)], ApplyOptions())
    await apply(server.invocation, [str(file)], ApplyOptions(anyway=True))
    file.write_text(text.replace("numberOfInstances: 2", "numberOfInstances: 3"))
    await apply(server.invocation, [str(file)], ApplyOptions())
    assert (await server.kube.get(POSTGRESQLS.whole().at("default", name)))["spec"]["numberOfInstances"] == 3
    file.write_text(text.replace('{ssl: "off"}', '{ssl: "off", max_wal_size: "20MB"}'))
    with pytest.raises(PgherdError, match="nothing was sent"):
        await apply(server.invocation, [str(file)], ApplyOptions())
