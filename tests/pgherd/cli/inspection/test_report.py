"""The bundle of ``pgherd report`` contains no secrets."""

from __future__ import annotations

import base64
import json
import tarfile
from pathlib import Path

import pytest
import yaml

from pgherd.cli.inspection.report import report
from pgherd.errors import PgherdError
from pgherd.kube.resources import CONFIG_MAPS, POSTGRESQLS, SECRETS
from tests.pgherd.cli.servers import ROOT, Server

NAME = "acid-minimal-cluster"
PASSWORD, KEY = "Tr0ub4dor'&3", "a-key-of-the-object-store"
JWT, BIND = "signs-the-tokens", "binds-to-ldap"


@pytest.fixture
async def files(server: Server, tmp_path: Path) -> dict[str, str]:
    """The bundle of a cluster with a key in its variables and its password in an annotation."""
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"] |= {"namespace": "default", "annotations": {"note": f"log in with {PASSWORD}"}}
    manifest["spec"]["env"] = [{"name": "AWS_SECRET_ACCESS_KEY", "value": KEY}]
    manifest["spec"]["userOptions"] = {"zalando": {"settings": {"app.jwt": JWT, "work_mem": "77MB"}}}
    rules = {"pg_hba": [f'host all all all ldap ldapbindpasswd="it {BIND}"', f"host all all all md5 # {BIND}"]}
    manifest["spec"]["patroni"] = rules
    await server.kube.create(POSTGRESQLS, manifest)
    stored: dict[str, object] = {"name": f"{NAME}-config", "namespace": "default", "labels": {"cluster-name": NAME}}
    stored["annotations"] = {"config": json.dumps(rules), "step": f"set app.jwt to {JWT}"}
    await server.kube.create(CONFIG_MAPS, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": stored})
    metadata = {"name": f"postgres.{NAME}", "namespace": "default", "labels": {"cluster-name": NAME}}
    data = {"username": "postgres", "password": PASSWORD}
    encoded = {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}
    await server.kube.create(SECRETS, {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": encoded})
    await report(server.invocation, NAME, str(tmp_path / "bundle.tar.gz"))
    with tarfile.open(tmp_path / "bundle.tar.gz") as archive:
        parts = {member.name.removeprefix("bundle/"): archive.extractfile(member) for member in archive.getmembers()}
        return {name: part.read().decode() for name, part in parts.items() if part is not None}


async def test_no_file_has_a_secret(files: dict[str, str]) -> None:
    assert {"about.txt", "postgresql.yaml", "status.json", "plan.json", f"objects/Secret-postgres.{NAME}.yaml"} <= set(
        files
    )
    everything = "\n".join(files.values())
    for secret in (PASSWORD, KEY, JWT, BIND):
        assert secret not in everything
        assert base64.b64encode(secret.encode()).decode() not in everything
    assert "log in with ********" in files["postgresql.yaml"]
    assert NAME in files["postgresql.yaml"]
    assert "work_mem: 77MB" in files["postgresql.yaml"]
    assert "host all all all ldap" in files[f"objects/ConfigMap-{NAME}-config.yaml"]


async def test_nothing_is_overwritten(server: Server, files: dict[str, str], tmp_path: Path) -> None:
    with pytest.raises(PgherdError, match="--file"):
        await report(server.invocation, NAME, str(tmp_path / "bundle.tar.gz"))
