"""A copy reads its source's archive wherever that is, and archives elsewhere. Listings name whose an archive is."""

from __future__ import annotations

import subprocess
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from pgherd.client.recovery.location import SCRIPT, Location
from pgherd.client.recovery.restore import beside, restore_manifest
from pgherd_instance.config import wal_environment
from pgherd_instance.config.environment import parse
from pgherd_instance.config.wal_environment import CLONE, OWN
from tests.pgherd_instance.environments import common

NOW = datetime(2026, 12, 17, tzinfo=UTC)
UID = "b0a32f54-1fa2-449e-992e-4808cc1bcd17"
OPERATOR = {"WAL_S3_BUCKET": "all", "WAL_BUCKET_SCOPE_PREFIX": "", "WAL_BUCKET_SCOPE_SUFFIX": f"/{UID}"}


def source(**env: str) -> dict[str, Any]:
    metadata = {"name": "acid-shop", "namespace": "prod", "uid": UID}
    spec = {"env": [{"name": name, "value": value} for name, value in env.items()]}
    return {"apiVersion": "acid.zalan.do/v1", "kind": "postgresql", "metadata": metadata, "spec": spec}


def archive(name: str, variables: dict[str, str], which: str) -> dict[str, str]:
    return dict(wal_environment.variables(parse({**common(name, "prod", "10.0.0.1", "18"), **variables}), which, "18"))


def prefix(variables: dict[str, str]) -> str:
    (value,) = (value for name, value in variables.items() if name.endswith("_PREFIX"))
    return value.removesuffix("/18").rstrip("/")


@pytest.mark.parametrize(
    "given",
    [
        OPERATOR,
        {**OPERATOR, "WALG_S3_PREFIX": "s3://team/shop"},
        {**OPERATOR, "WALE_S3_PREFIX": "s3://team/spilo/acid-shop/wal/18"},
        {**OPERATOR, "WAL_BUCKET_SCOPE_SUFFIX": ""},
        {**OPERATOR, "WAL_BUCKET_SCOPE_PREFIX": "team-"},
        {"WALG_S3_PREFIX": "s3://team"},
        {"WALG_GS_PREFIX": "gs://team/shop/"},
        {"WALG_AZ_PREFIX": "azure://team/shop"},
        {"WALG_FILE_PREFIX": "/mnt/shop"},
        {"WAL_GS_BUCKET": "team"},
    ],
    ids=str,
)
def test_a_copy_reads_the_archive_of_its_source_and_writes_to_another(given: dict[str, str], tmp_path: Path) -> None:
    """The variables are not in the manifest, as if they came from the environment ConfigMap or Secret."""
    given = {**given, "WALG_LIBSODIUM_KEY": "a key"}
    used = archive("acid-shop", given, OWN)
    wal_environment.write(tmp_path / "run/etc/wal-e.d/env", used)
    pod = {**given, "PGHERD_POD_ROOT": str(tmp_path), "PATH": "/usr/bin:/bin"}
    said = subprocess.run(["sh", "-c", SCRIPT], env=pod, capture_output=True, text=True, check=True).stdout
    assert "a key" not in said

    stale = source(CLONE_WALG_S3_PREFIX="s3://its/own/source")
    spec = restore_manifest(stale, NOW, "acid-then", Location.of_script(said))["spec"]
    env = {entry["name"]: entry["value"] for entry in spec.get("env", ())}
    copy = {name: value.replace("$(POD_NAMESPACE)-$(SCOPE)", "prod-acid-then") for name, value in (given | env).items()}
    copy["CLONE_SCOPE"] = "acid-shop"
    path = spec["clone"].get("s3_wal_path")
    copy |= {"CLONE_WALE_S3_PREFIX": path} if path else {"CLONE_WAL_S3_BUCKET": "all"}
    read = archive("acid-then", copy, CLONE)
    assert (prefix(read), read["WALG_LIBSODIUM_KEY"]) == (prefix(used), "a key")
    assert prefix(archive("acid-then", copy, OWN)) != prefix(used)


def test_the_manifest_decides_if_no_pod_reports_the_location() -> None:
    fixed = source(WALG_S3_PREFIX="s3://team/shop")
    own = [{"name": "WALG_S3_PREFIX", "value": "s3://team/shop-$(POD_NAMESPACE)-$(SCOPE)"}]
    spec = restore_manifest(fixed, NOW, "acid-then")["spec"]
    assert (spec["clone"]["s3_wal_path"], spec["env"]) == ("s3://team/shop", own)
    assert beside(fixed, "acid-then")["spec"]["env"] == own


def test_a_restore_from_the_second_store_uses_its_address_and_the_keys_and_has_no_copy() -> None:
    original = source(WALG_LIBSODIUM_KEY="key", COPY_AZURE_ENVIRONMENT_NAME="AzureChinaCloud")
    original["spec"]["backup"] = {"copy": {"destination": "azure://far", "storageAccount": "far", "secretName": "far"}}
    second = Location("WALG_AZ_PREFIX", f"azure://far/spilo/acid-shop/{UID}/wal/18", fixed=False)
    spec = restore_manifest(original, NOW, "acid-then", Location("", "", fixed=False, second=second))["spec"]
    assert not spec["backup"]
    given = {entry["name"]: entry.get("value", "from the Secret") for entry in spec["env"]}
    of_operator = {"CLONE_SCOPE": "acid-shop", "CLONE_AZURE_STORAGE_ACCOUNT": "near", "AZURE_STORAGE_SAS_TOKEN": "near"}
    read = archive("acid-then", {**OPERATOR, **given, **of_operator}, CLONE)
    assert prefix(read) == second.of_all_versions
    assert (read["AZURE_STORAGE_ACCOUNT"], read["AZURE_STORAGE_SAS_TOKEN"]) == ("far", "from the Secret")
    assert (read["WALG_LIBSODIUM_KEY"], read["AZURE_ENVIRONMENT_NAME"]) == ("key", "AzureChinaCloud")
    later = beside({**original, "spec": spec}, "acid-later")["spec"]["env"]
    assert not [entry for entry in later if entry["name"].startswith("CLONE_")]
