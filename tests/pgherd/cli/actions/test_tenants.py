"""The offline commands know ``PostgresDatabase``, and a promotion says what its objects must do."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from pgherd.cli.actions.tenants import tell_tenants, tenant_warning
from pgherd.cli.changes.validate import examine
from pgherd.client.recovery.restore import beside
from pgherd.fields.explanation import explain
from pgherd.kube.resources import POSTGRES_DATABASES, POSTGRESQLS
from tests.pgherd.cli.servers import Server
from tests.pgherd.plan.demo_context import MANIFEST
from tests.support.kube.tenant_objects import database_request

VALID = database_request("wiki/main", "default/acid-demo")


@pytest.mark.parametrize(
    ("manifest", "faults"),
    [
        (VALID, []),
        (VALID | {"apiVersion": "other.example/v1", "spec": {}}, []),
        (VALID | {"kind": "PostgresOperation"}, []),
        (VALID | {"kind": "PostgresDatabse"}, ["error kind"]),
        (VALID | {"apiVersion": "acid.zalan.do/v1"}, ["error apiVersion"]),
        (VALID | {"spec": {"cluster": "acid-demo"}}, ["error spec.cluster"]),
        (database_request("wiki/main", "a/b", secretKeys={"URL": "url"}), ["error spec.secretKeys.URL"]),
        (database_request("wiki/main", "a/b", initSql=[]), ["warning spec.initSql"]),
        (database_request("pg/main", "a/b"), ["warning metadata.name"]),
    ],
)
def test_validate(manifest: dict[str, Any], faults: list[str], tmp_path: Path) -> None:
    file = tmp_path / "chart.yaml"
    file.write_text(f"{json.dumps(VALID)}\n---\n{json.dumps(manifest)}")
    assert [f"{one.severity} {one.fault.path}" for one in examine([str(file)]).faults] == faults


def test_explain() -> None:
    assert "NAME-postgres" in explain("pgdb.spec.secretName").description


def test_a_copy_serves_no_tenant() -> None:
    assert "tenants" not in beside({**MANIFEST, "spec": {"tenants": {"namespaces": ["*"]}}}, "acid-copy")["spec"]


async def test_a_promotion_names_the_edit_of_each_tenant(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    for name, spec in (("acid-a", {"tenants": {"namespaces": ["*"]}}), ("acid-b", {})):
        metadata = {"name": name, "namespace": "default"}
        await server.kube.create(POSTGRESQLS, {**MANIFEST, "metadata": metadata, "spec": MANIFEST["spec"] | spec})
    states = {"behind": "Held", "moved": "Held", "elsewhere": "Missing", "deleted": "Released"}
    listed = [{"namespace": "default", "name": name, "database": name, "state": states[name]} for name in states]
    await server.kube.patch(POSTGRESQLS.at("default", "acid-a"), {"status": {"tenants": listed}}, subresource="status")
    for name, cluster in (("behind", "acid-a"), ("moved", "acid-b")):
        await server.kube.create(POSTGRES_DATABASES, database_request(f"default/{name}", f"default/{cluster}"))

    async with server.invocation.session() as session:
        assert "spec.cluster" in await tenant_warning(session, "acid-a")
        assert not await tenant_warning(session, "acid-b")
        await tell_tenants(server.invocation, session, "acid-b", "")
        assert not capsys.readouterr().out
        await tell_tenants(server.invocation, session, "acid-b", "acid-a.default.svc")
    kubectl = f"kubectl --kubeconfig={server.kubeconfig}"
    patch = '{"spec":{"cluster":{"namespace":"default","name":"acid-b"}}}'
    assert capsys.readouterr().out.splitlines() == [
        "first, copy spec.tenants of its previous source to default/acid-b",
        "tenants cannot write until their spec.cluster changes. Change it in their charts, or run:",
        f"  {kubectl} -n default patch postgresdatabase behind --type merge -p '{patch}'",
        "then restart their pods, because each Secret gets a new host",
        "apply these PostgresDatabase objects here, with spec.cluster default/acid-b: default/elsewhere",
    ]
