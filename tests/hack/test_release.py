"""The steps of a release that need no registry. hack/release/rehearse.sh runs the others."""

from __future__ import annotations

import gzip
import importlib
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType

import pytest
import yaml

from pgherd import __version__
from pgherd.api.types import END_OF_LIFE_VERSIONS
from tests.pgherd.api.scripts import ROOT, program
from tests.pgherd.desired.schemas import KUBERNETES_VERSIONS, schema_errors

Step = Callable[[str], ModuleType]
CHANGELOG = "# Changelog\n\nIntroduction.\n\n## Unreleased\n\n* [New](docs/a.md#b), [c](https://example.org).\n\n"


@pytest.fixture
def step(monkeypatch: pytest.MonkeyPatch) -> Iterator[Step]:
    """Import a module of hack/release. They import each other by bare names."""
    monkeypatch.syspath_prepend(ROOT / "hack/installers")
    monkeypatch.syspath_prepend(ROOT / "hack/release")
    for name in ("POSTGRESQL_SOURCE", "MAJORS", "PREVIEWS", "ARCHITECTURE", "RELEASE_REPOSITORY"):
        monkeypatch.delenv(name, raising=False)
    yield importlib.import_module
    for file in (ROOT / "hack/release").glob("[a-z]*.py"):
        sys.modules.pop(file.stem, None)


@pytest.fixture
def checkout(step: Step, tmp_path: Path) -> Path:
    """A copy of the files that contain the version."""
    for name in step("versions").copies(ROOT):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    (tmp_path / "CHANGELOG.md").write_text(f"{CHANGELOG}## {__version__}\n\n* Old.\n")
    return tmp_path


def test_this_checkout_can_be_tagged(step: Step) -> None:
    step("versions").check(f"v{__version__}")


def test_a_new_version_reaches_every_copy_and_takes_the_unreleased_entries(step: Step, checkout: Path) -> None:
    versions = step("versions")
    versions.write("98.7.6", checkout)
    versions.check("v98.7.6", checkout)
    assert "pgherd/operator:98.7.6" in (checkout / "examples/migration.yaml").read_text()
    changelog = (checkout / "CHANGELOG.md").read_text()
    expected = CHANGELOG.replace("## Unreleased\n", "## Unreleased\n\n## 98.7.6\n") + f"## {__version__}\n\n* Old.\n"
    assert changelog == expected
    link = "https://github.com/pgherd/pgherd/blob/v98.7.6/docs/a.md#b"
    assert versions.notes(changelog, "98.7.6") == f"* [New]({link}), [c](https://example.org).\n"
    for refused, message in (("98.7", "Use three numbers"), ("98.7.5", "is lower"), ("98.7.7", "has no entries")):
        with pytest.raises(versions.ReleaseError, match=message):
            versions.write(refused, checkout)
    versions.check("v98.7.6", checkout)


def test_a_wrong_tag_or_copy_stops_the_release(step: Step, checkout: Path) -> None:
    versions = step("versions")
    with pytest.raises(versions.ReleaseError, match=r"The tag is v98\.7\.6, but"):
        versions.check("v98.7.6", checkout)
    (checkout / "src/pgherd/__init__.py").write_text('__version__ = "0.0.1"\n')
    with pytest.raises(versions.ReleaseError, match=r"__init__\.py has version 0\.0\.1"):
        versions.check("", checkout)


def test_a_release_keeps_the_versions_past_their_end_of_life(step: Step) -> None:
    assert {"12", "13", "14"} <= set(END_OF_LIFE_VERSIONS) <= set(step("containers").settings()["MAJORS"].split())


def test_a_final_version_moves_from_the_preview_to_the_regular_image(
    step: Step, monkeypatch: pytest.MonkeyPatch
) -> None:
    containers = step("containers")
    monkeypatch.setattr(containers, "POSTGRES_VERSIONS", ("12", "18", "19"))
    for previews, majors, last in ((("19",), "12 18", "postgres-preview"), ((), "12 18 19", "postgres")):
        monkeypatch.setattr(containers, "PREVIEW_VERSIONS", previews)
        assert containers.settings()["MAJORS"] == majors
        assert str(containers.selected()[-1]) == last


def test_the_packaged_chart_names_only_images_of_its_registry(step: Step, tmp_path: Path) -> None:
    helm = program("helm")
    archive = step("artifacts").package_chart("registry.example", tmp_path)
    rendered = subprocess.run([helm, "template", archive], capture_output=True, text=True, check=True).stdout
    images = {line.split()[-1].strip('"') for line in rendered.splitlines() if "image: " in line}
    assert images == {f"registry.example/pgherd/{name}:{__version__}" for name in ("operator", "postgres", "pooler")}


@pytest.mark.parametrize(("name", "registry"), [("pgherd/pgherd", "ghcr.io"), ("Example/db", "ghcr.io/example")])
def test_a_repository_continues_from_its_own_previous_image(step: Step, name: str, registry: str) -> None:
    variables = step("github").variables
    assert variables(name, "1.10.1", ["v2.0.0", "v1.10.1", "v1.9.0", "v1.10.0", "nightly"]) == {
        "RELEASE_REPOSITORY": f"https://github.com/{name}",
        "RELEASE_REGISTRY": registry,
        "EARLIER_IMAGE": f"{registry}/pgherd/postgres:1.10.0",
    }
    assert variables(name, "1.0.0", [])["EARLIER_IMAGE"] == ""


def test_the_chart_of_a_fork_names_the_fork(step: Step, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    helm = program("helm")
    monkeypatch.setenv("RELEASE_REPOSITORY", "https://github.com/example/db")
    archive = step("artifacts").package_chart("ghcr.io/example", tmp_path)
    rendered = subprocess.run([helm, "template", archive], capture_output=True, text=True, check=True).stdout
    assert f"ghcr.io/example/pgherd/postgres:{__version__}" in rendered
    assert "ghcr.io/pgherd" not in rendered
    content = gzip.decompress(archive.read_bytes())
    assert b"https://github.com/example/db/blob/main/docs/runbooks/" in content
    assert b"github.com/pgherd" not in content


def test_the_bundle_has_the_operator_but_not_the_role_of_database_pods(step: Step) -> None:
    program("helm")
    files = step("bundle").files("registry.example")
    csv = files.pop("manifests/pgherd.clusterserviceversion.yaml")
    crds = {one["metadata"]["name"] for one in files.values() if one.get("kind") == "CustomResourceDefinition"}
    assert {one["name"] for one in csv["spec"]["customresourcedefinitions"]["owned"]} == crds
    assert "postgresqls.acid.zalan.do" in crds
    assert not {"ClusterRole", "PriorityClass"} & {one.get("kind") for one in files.values()}
    (deployment,) = csv["spec"]["install"]["spec"]["deployments"]
    whole = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a"}, "spec": deployment["spec"]}
    assert schema_errors(whole, KUBERNETES_VERSIONS[-1]) == []
    assert "registry.example/pgherd/operator:" in json.dumps(deployment)


def test_the_rehearsal_runs_every_publishing_step_of_the_workflow() -> None:
    workflow = yaml.safe_load((ROOT / ".github/workflows/release.yaml").read_text())
    commands = [one.get("run", "") for one in workflow["jobs"]["publish"]["steps"]]
    steps = [command.split()[2] for command in commands if "hack/release" in command]
    steps.remove("github-variables")  # The rehearsal has its own targets.
    assert steps
    assert [one for one in steps if f"\nrelease {one}" not in (ROOT / "hack/release/rehearse.sh").read_text()] == []


@pytest.mark.system
def test_nothing_is_pushed_unless_all_builds_are_current_and_can_be_signed(
    step: Step, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    if not (ROOT / ".git").exists():
        pytest.skip("provenance needs a Git checkout")
    containers = step("containers")
    monkeypatch.setattr(containers, "ARCHIVES", tmp_path)
    for name in ("RELEASE_REGISTRY", "RELEASE_KEY", "RELEASE_ARCHITECTURES", "ACTIONS_ID_TOKEN_REQUEST_URL"):
        monkeypatch.delenv(name, raising=False)
    pooler = containers.Image("pooler")
    current = containers.provenance(pooler, {})
    stale = json.dumps(current).replace(
        current["buildDefinition"]["resolvedDependencies"][0]["digest"]["gitCommit"], "0"
    )
    for architecture, provenance, message in (
        ("amd64", json.dumps(current), r"has no pooler-arm64\.tar.* ARCHITECTURE=arm64"),
        ("arm64", stale, r"pooler-arm64\.tar was built from another commit"),
        ("arm64", json.dumps(current), "RELEASE_KEY is not set"),
    ):
        for extension in ("tar", "cdx.json", "provenance.json"):
            pooler.file(architecture, extension).write_text(provenance)
        with pytest.raises(containers.ReleaseError, match=message):
            containers.push("pooler")


def test_publishing_has_no_default_target(step: Step, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.startswith("RELEASE_")]:
        monkeypatch.delenv(name)
    project = step("project")
    with pytest.raises(project.ReleaseError, match="RELEASE_REGISTRY is not set"):
        project.registry()
