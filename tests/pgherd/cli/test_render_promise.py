"""Every documented manifest of the Zalando operator renders completely.

The specification's worked examples (spec objects 17 to 19) are rendered from files. The manifests that it only
describes are listed here with all their objects (spec objects 1.1).
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml
from typer.testing import CliRunner

from pgherd.api.configuration.options import all_options
from pgherd.cli.application import app
from tests.pgherd.api.manifests import full, minimal
from tests.pgherd.desired.contexts import SAMPLE
from tests.pgherd.desired.golden.files import BEYOND, ROOT, identity, load, objects
from tests.pgherd.desired.golden.normalise import normalised

SHARED = {"ServiceAccount/postgres-pod", "RoleBinding/postgres-pod"}
CREDENTIALS = "credentials.postgresql.acid.zalan.do"
CONFIGURATIONS: dict[str, dict[str, Any]] = {
    "a": {},
    "b": load("b", "configuration.yaml"),
    "c": {"kubernetes_use_configmaps": False},
}
IN_THE_CLUSTER_ONLY = {"USE_WALG_BACKUP", "AWS_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"}
"""Variables of example B that come from the ConfigMap and the Secret in its configuration."""


def rendered(folder: Path, manifest: dict[str, Any], **options: Any) -> dict[str, dict[str, Any]]:
    """The rendered objects by ``Kind/name``; ``options`` are those of the configuration by leaf key."""
    sections: dict[str, Any] = {}
    paths = {option.key: option for option in all_options().values()}
    for key, value in options.items():
        section = paths[key].section
        (sections.setdefault(section, {}) if section else sections)[key] = value
    configuration = {"apiVersion": "acid.zalan.do/v1", "kind": "OperatorConfiguration", "metadata": {"name": "c"}}
    (folder / "operator.yaml").write_text(yaml.safe_dump({**configuration, "configuration": sections}))
    (folder / "cluster.yaml").write_text(yaml.safe_dump(manifest))
    words = ["render", "-f", str(folder / "cluster.yaml"), "--config", str(folder / "operator.yaml")]
    result = CliRunner().invoke(app, words)
    assert result.exit_code == 0, (result.output, result.exception)
    return {identity(one): one for one in yaml.safe_load_all(result.stdout)}


@pytest.mark.parametrize("example", CONFIGURATIONS)
def test_worked_example_as_a_file(tmp_path: Path, example: str) -> None:
    manifest = load(example, "input.yaml")
    # A new pooler has the Zalando operator's sizes only in transaction mode, and drops options only on request.
    manifest["spec"].get("connectionPooler", {}).update(mode="transaction", startupOptions="warn")
    seen = rendered(tmp_path, manifest, **{**SAMPLE, **CONFIGURATIONS[example]})
    expected = yaml.safe_load(yaml.safe_dump(objects(example)).replace("value: session", "value: transaction"))
    assert set(seen) == {*expected, *SHARED, *BEYOND[example]}
    for name, desired in expected.items():
        assert comparable(seen[name]) == comparable(desired), name


def comparable(manifest: dict[str, Any]) -> dict[str, Any]:
    """Remove the parts that only a cluster knows: passwords, the resource's UID and the content of named objects."""
    content = {**manifest.get("data", {}), **manifest.get("stringData", {})}
    if manifest["kind"] == "Secret":
        manifest = {key: value for key, value in manifest.items() if key not in ("data", "stringData")}
    plain = normalised(manifest)
    plain.get("metadata", {}).pop("ownerReferences", None)
    _without_cluster(plain)
    return {**plain, "keys": sorted(content)}


def _without_cluster(value: Any) -> None:
    if isinstance(value, list):
        for one in value:
            _without_cluster(one)
    elif isinstance(value, dict):
        if isinstance(value.get("env"), list):
            value["env"] = [
                {**entry, "value": ""} if str(entry.get("name")).endswith("_SCOPE_SUFFIX") else entry
                for entry in value["env"]
                if entry.get("name") not in IN_THE_CLUSTER_ONLY
            ]
        for one in value.values():
            _without_cluster(one)


def named(cluster: str, *secrets: str, more: tuple[str, ...] = ()) -> set[str]:
    """The objects of every cluster, the Secrets of its further roles, and more."""
    return {
        *SHARED,
        f"Service/{cluster}",
        f"Service/{cluster}-repl",
        f"StatefulSet/{cluster}",
        f"PodDisruptionBudget/postgres-{cluster}-pdb",
        f"PodDisruptionBudget/postgres-{cluster}-critical-op-pdb",
        *(f"Secret/{role}.{cluster}.{CREDENTIALS}" for role in ("postgres", "standby", *secrets)),
        *more,
    }


def pooler(cluster: str) -> tuple[str, ...]:
    return (f"Deployment/{cluster}", f"Service/{cluster}", f"Secret/{cluster}-u", f"PodDisruptionBudget/{cluster}")


def lowest() -> dict[str, Any]:
    """The Zalando operator's smallest manifest with the lowest version."""
    manifest = minimal()
    manifest["spec"]["postgresql"]["version"] = "14"
    return manifest


MINIMAL_SECRETS = ("zalando", "foo-user")
DOCUMENTED: dict[str, tuple[dict[str, Any], set[str]]] = {
    "minimal": (minimal(), named("acid-minimal-cluster", *MINIMAL_SECRETS)),
    "lowest version": (lowest(), named("acid-minimal-cluster", *MINIMAL_SECRETS)),
    "clone of a live cluster": (
        minimal(clone={"cluster": "acid-batman"}),
        named("acid-minimal-cluster", *MINIMAL_SECRETS),
    ),
    "clone at a time": (
        minimal(
            clone={
                "cluster": "acid-batman",
                "timestamp": "2026-12-19T12:40:33+01:00",
                "uid": "efd12e58-5786-11e8-b5a7-06148230260c",
            }
        ),
        named("acid-minimal-cluster", *MINIMAL_SECRETS),
    ),
    "standby of a host": (
        minimal(standby={"standby_host": "acid-source.default", "standby_port": "5432"}, numberOfInstances=1),
        named("acid-minimal-cluster", *MINIMAL_SECRETS),
    ),
    "standby of an archive": (
        minimal(standby={"s3_wal_path": "s3://bucket/spilo/acid-source/uid/wal/17"}, numberOfInstances=1),
        named("acid-minimal-cluster", *MINIMAL_SECRETS),
    ),
    "pooler": (
        minimal(enableConnectionPooler=True),
        named("acid-minimal-cluster", *MINIMAL_SECRETS, "pooler", more=pooler("acid-minimal-cluster-pooler")),
    ),
    "streams": (
        minimal(
            streams=[
                {"applicationId": "app", "database": "foo", "tables": {"data.t": {"eventType": "e"}}},
                {"applicationId": "app", "database": "foo", "tables": {"u": {"eventType": "e"}}},
                {"applicationId": "other", "database": "foo", "tables": {"v": {"eventType": "e"}}},
            ]
        ),
        named("acid-minimal-cluster", *MINIMAL_SECRETS, "fes-user", more=("FabricEventStream/acid-minimal-cluster-*",)),
    ),
    "complete": (
        full(),
        named(
            "acid-full",
            *("zalando", "foo-user", "other.app", "pooler", "fes-user"),
            *("bar-owner-user", "bar-reader-user", "bar-writer-user"),
            more=(
                "PodDisruptionBudget/acid-full-repl",
                *pooler("acid-full-pooler"),
                *pooler("acid-full-pooler-repl"),
                "Service/acid-full-inside",
                "CronJob/acid-full-backup-proof",
                "CronJob/logical-backup-acid-full",
                "FabricEventStream/acid-full-*",
            ),
        ),
    ),
}


@pytest.mark.parametrize("name", DOCUMENTED)
def test_every_object_of_a_documented_manifest_is_rendered(tmp_path: Path, name: str) -> None:
    manifest, expected = DOCUMENTED[name]
    seen = rendered(tmp_path, manifest, **SAMPLE)
    streams = [one for one in seen if one.startswith("FabricEventStream/")]
    applications = {stream["applicationId"] for stream in manifest["spec"].get("streams", ())}
    assert len(streams) == len(applications)
    assert {f"{one[:-5]}*" if one in streams else one for one in seen} == expected


@pytest.mark.parametrize(
    ("name", "variables"),
    [
        ("clone of a live cluster", {"CLONE_SCOPE", "CLONE_METHOD", "CLONE_HOST", "CLONE_PORT", "CLONE_USER"}),
        ("clone at a time", {"CLONE_SCOPE", "CLONE_METHOD", "CLONE_TARGET_TIME", "CLONE_WAL_BUCKET_SCOPE_SUFFIX"}),
        ("standby of a host", {"STANDBY_HOST", "STANDBY_PORT"}),
        ("standby of an archive", {"STANDBY_WALE_S3_PREFIX", "STANDBY_METHOD", "STANDBY_WAL_BUCKET_SCOPE_PREFIX"}),
        ("complete", {"SSL_CERTIFICATE_FILE", "SSL_PRIVATE_KEY_FILE", "SSL_CA_FILE", "CLONE_AWS_S3_FORCE_PATH_STYLE"}),
    ],
)
def test_pods_get_the_variables_of_their_kind(tmp_path: Path, name: str, variables: set[str]) -> None:
    seen = rendered(tmp_path, DOCUMENTED[name][0], **SAMPLE)
    (statefulset,) = [one for one in seen.values() if one["kind"] == "StatefulSet"]
    container = statefulset["spec"]["template"]["spec"]["containers"][0]
    assert variables <= {entry["name"] for entry in container["env"]}


def test_all_examples_are_listed() -> None:
    assert {folder.name for folder in ROOT.iterdir() if (folder / "input.yaml").is_file()} == set(CONFIGURATIONS)
