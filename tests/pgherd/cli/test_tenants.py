"""The offline commands know ``PostgresDatabase``."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from pgherd.cli.validate import examine
from pgherd.client.recovery.restore import beside
from pgherd.fields.explanation import explain
from tests.pgherd.plan.demo_context import MANIFEST
from tests.support.kube.tenant_objects import database_request

VALID = database_request("wiki/main", "default/acid-demo")


@pytest.mark.parametrize(
    ("manifest", "findings"),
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
def test_validate(manifest: dict[str, Any], findings: list[str], tmp_path: Path) -> None:
    file = tmp_path / "chart.yaml"
    file.write_text(f"{json.dumps(VALID)}\n---\n{json.dumps(manifest)}")
    assert [f"{one.severity} {one.fault.path}" for one in examine([str(file)]).findings] == findings


def test_explain() -> None:
    assert "NAME-postgres" in explain("pgdb.spec.secretName").description


def test_a_copy_serves_no_tenant() -> None:
    assert "tenants" not in beside({**MANIFEST, "spec": {"tenants": {"namespaces": ["*"]}}}, "acid-copy")["spec"]
