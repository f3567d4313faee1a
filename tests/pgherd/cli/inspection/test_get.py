from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta

import pytest
import yaml

from pgherd.client.objects import age, at_path
from pgherd.kube.resources import POSTGRESQLS
from tests.pgherd.cli.servers import ROOT, Server


@pytest.mark.parametrize(
    ("delta", "text"),
    [
        (timedelta(seconds=45), "45s"),
        (timedelta(minutes=5, seconds=3), "5m3s"),
        (timedelta(minutes=30, seconds=3), "30m"),
        (timedelta(hours=3, minutes=12, seconds=1), "3h12m"),
        (timedelta(hours=20, seconds=1), "20h"),
        (timedelta(days=5, hours=2, seconds=1), "5d2h"),
        (timedelta(days=400, seconds=1), "400d"),
    ],
)
def test_ages_are_written_as_kubectl_writes_them(delta: timedelta, text: str) -> None:
    assert age((datetime.now(UTC) - delta).isoformat()) == text


def test_a_missing_path_gives_none() -> None:
    assert at_path({"a": {"b": 1}}, ".a.b") == 1
    assert at_path({"a": "text"}, ".a.b.c") is None


@pytest.mark.system
async def test_the_columns_are_those_of_the_definition(server: Server) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    await server.kube.create(POSTGRESQLS, manifest)
    status = {"PostgresClusterStatus": "Running", "conditions": []}
    await server.kube.patch(POSTGRESQLS.at("default", "acid-minimal-cluster"), {"status": status}, subresource="status")
    done = await server.pgherd("get")
    header, row = done.out.splitlines()
    desired = ["NAME", "TEAM", "VERSION", "PODS", "VOLUME", "CPU-REQUEST", "MEMORY-REQUEST", "AGE", "STATUS"]
    assert header.split() == [*desired, "READY", "READY-MEMBERS", "PRIMARY", "RUNNING-VERSION"]
    cells = row.split()
    assert cells[:5] == ["acid-minimal-cluster", "acid", "18", "2", "1Gi"]
    assert cells[-1] == "Running"
    assert row.index("Running") == header.index("STATUS")
    assert "\x1b" not in done.out
    asleep = {"conditions": [{"type": "Ready", "status": "False", "reason": "Hibernated"}]}
    await server.kube.patch(POSTGRESQLS.at("default", "acid-minimal-cluster"), {"status": asleep}, subresource="status")
    assert (await server.pgherd("get")).out.split()[-2:] == ["Hibernated", "False"]
    listed = yaml.safe_load((await server.pgherd("get", "-o", "yaml")).out)
    assert [one["metadata"]["name"] for one in listed["items"]] == ["acid-minimal-cluster"]
    empty = await server.pgherd("get", "-n", "nowhere")
    assert (empty.code, empty.out, empty.err) == (0, "", "no clusters in namespace nowhere\n")
    missing = await server.pgherd("status", "none")
    assert missing.code == 1
    assert missing.err.startswith("pgherd: postgresql default/none does not exist")
    assert "there is acid-minimal-cluster in this namespace" in missing.err
    assert (await server.pgherd("get", "none")).err == missing.err
    elsewhere = await server.pgherd("-n", "nowhere", "status", "default/acid-minimal-cluster")
    assert (elsewhere.code, "namespace default conflicts" in elsewhere.err) == (64, True)
    with_namespace = await server.pgherd("status", "default/acid-minimal-cluster")
    assert with_namespace.out.startswith("postgresql default/acid-minimal-cluster\n")


@pytest.mark.system
async def test_a_deleted_cluster_names_its_finalizers(server: Server) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"] = {"name": "acid-kept", "namespace": "default", "finalizers": ["example.com/billing"]}
    await server.kube.create(POSTGRESQLS, manifest)
    cluster = POSTGRESQLS.at("default", "acid-kept")
    await server.kube.delete(cluster)

    listed, status = await server.pgherd("get"), await server.pgherd("status", "acid-kept")
    await server.kube.patch(cluster, {"metadata": {"finalizers": None}})

    assert listed.err.startswith("acid-kept: deleted ")
    for text in (listed.err, status.out):
        assert "ago, but kept by its finalizers: example.com/billing" in text


@pytest.mark.system
async def test_delete_without_a_terminal_needs_yes(server: Server) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    await server.kube.create(POSTGRESQLS, manifest)
    refused = await server.pgherd("delete", "acid-minimal-cluster")
    assert refused.code == 1
    assert f"on {server.kube.connection.server}" in refused.err
    assert "--yes" in refused.err
    previewed = await server.pgherd("delete", "acid-minimal-cluster", "--dry-run")
    assert (previewed.code, previewed.out) == (0, "It has no volumes.\n")
    assert len(await server.kube.list(POSTGRESQLS)) == 1
    done = await server.pgherd("delete", "acid-minimal-cluster", "--yes")
    assert (done.code, done.out) == (0, "postgresqls.acid.zalan.do/acid-minimal-cluster deleted\n")
    assert await server.kube.list(POSTGRESQLS) == []


@pytest.mark.system
async def test_delete_advises_a_restore_that_includes_the_last_commits(server: Server) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    await server.kube.create(POSTGRESQLS, manifest)
    cluster = POSTGRESQLS.at("default", "acid-minimal-cluster")
    status = {"conditions": [{"type": "Archiving", "status": "True", "reason": "Archived"}]}
    await server.kube.patch(cluster, {"status": status}, subresource="status")
    uid = (await server.kube.get(cluster)).metadata.uid
    done = await server.pgherd("delete", cluster.name, "--yes")
    advice = yaml.safe_load(done.out.partition("spec.clone:")[2])
    assert advice == {"cluster": cluster.name, "uid": uid, "timestamp": "latest"}, done.err


@pytest.mark.system
async def test_an_unreachable_server_exits_with_code_3_and_a_fix(server: Server) -> None:
    server.home.mkdir()
    config = yaml.safe_load(server.kubeconfig.read_text())
    config["clusters"][0]["cluster"]["server"] = "http://127.0.0.1:1"
    server.kubeconfig.write_text(yaml.safe_dump(config))
    done = await server.pgherd("get")
    assert done.code == 3
    assert "no answer from http://127.0.0.1:1" in done.err


@pytest.mark.system
async def test_a_problem_and_an_unread_version_in_another_namespace_are_named(server, monkeypatch):
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"] = {"namespace": "default", "name": "acid-shop"}
    await server.kube.create(POSTGRESQLS, manifest)
    message = "failover is off. To fix: pgherd resume acid-shop"
    paused = {"type": "Paused", "status": "True", "reason": "PatroniPaused", "message": message}
    status = {"PostgresClusterStatus": "Running", "conditions": [paused]}
    await server.kube.patch(POSTGRESQLS.at("default", "acid-shop"), {"status": status}, subresource="status")

    doctor = ("doctor", "--no-machine", "-n", "other")
    assert "only other is checked" in (await server.pgherd(*doctor)).out
    assert "version of acid-shop in default warning unknown" in " ".join(
        (await server.pgherd(*doctor, "-A")).out.split()
    )

    assert (await server.pgherd("get", "-A")).err == ""
    monkeypatch.setenv("FORCE_COLOR", "1")
    assert f"default/acid-shop: {message} -n default" in (await server.pgherd("get", "-A", "-n", "other")).err
    assert f"acid-shop: {message} -n default" in (await server.pgherd("get", "-n", "default")).err


@pytest.mark.system
async def test_doctor_checks_this_machine_only_on_request_if_another_cluster_answers(server):
    assert yaml.safe_load((await server.pgherd("doctor", "-o", "yaml")).out)["machine"] is None
    asked = await server.pgherd("doctor", "--machine", "-o", "yaml")
    assert [part for part, checks in yaml.safe_load(asked.out).items() if checks] == ["machine", "cluster"]


@pytest.mark.system
async def test_the_audit_shows_the_status_and_keeps_the_unknown(server: Server) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    for name in ("acid-read", "acid-new"):
        await server.kube.create(POSTGRESQLS, {**manifest, "metadata": {"namespace": "default", "name": name}})
    audit = {
        "versions": ["18.1"],
        "lastBackup": "2026-03-02T01:00:09Z",
        "undeclaredSuperusers": ["a\x1b[2Jb"],
        "disk": {"usedBytes": 2**29, "requestedBytes": 2**30},
        "unknown": ["memory"],
    }
    await server.kube.patch(POSTGRESQLS.at("default", "acid-read"), {"status": {"audit": audit}}, subresource="status")
    header, new, read = (line.split() for line in (await server.pgherd("get", "--audit")).out.splitlines())
    assert "WAL-DISK" not in header
    assert new == ["acid-new", *["unknown"] * (len(header) - 1)]
    assert [*read[:2], *read[-3:]] == ["acid-read", "18.1", r"a\x1b[2Jb", "512Mi/1Gi", "unknown"]
    one = json.loads((await server.pgherd("get", "--audit", "acid-read", "-o", "json")).out)
    assert one == one | audit | {"name": "acid-read", "lastProof": None}
    assert json.loads((await server.pgherd("get", "--audit", "-A", "-o", "json")).out)[1] == one
    assert (await server.pgherd("get", "--audit", "-l", "stage=none", "-o", "json")).out == "[]\n"
