"""The plain manifests match the chart, and kustomize accepts them."""

from __future__ import annotations

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.pgherd.api.scripts import ROOT, script
from tests.support.permissions.rights import Right, granted
from tests.system.chart.conftest import CHART, Helm
from tests.system.chart.values import version


def test_generated_files_are_up_to_date(helm_path: Path) -> None:
    module = script("manifests")
    for path, text in (module.files() | module.manifests()).items():
        assert path.read_text() == text, "run hack/generators/manifests.py"


def test_plain_manifests_allow_both_places_of_patroni_s_state() -> None:
    """Editing the ConfigMap does not change the roles, so they must allow both values of kubernetes_use_configmaps."""
    objects = yaml.load_all((ROOT / "manifests/operator.yaml").read_text(), yaml.CSafeLoader)
    rights = granted(rule for one in objects for rule in one.get("rules", ()))
    assert {Right("", "endpoints", verb) for verb in ("create", "get", "patch")} <= rights


def test_kustomize_gives_every_object_once(kubectl_path: Path) -> None:
    folder = ROOT / "manifests"
    done = subprocess.run([kubectl_path, "kustomize", folder], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    listed = yaml.safe_load((folder / "kustomization.yaml").read_text())["resources"]
    unlisted = {"kustomization.yaml", "values.yaml"}
    assert set(listed) == {path.name for path in folder.glob("*.yaml")} - unlisted
    written = [one for name in listed for one in yaml.load_all((folder / name).read_text(), yaml.CSafeLoader)]
    built = list(yaml.load_all(done.stdout, yaml.CSafeLoader))
    assert sorted(map(as_text, built)) == sorted(map(as_text, written))


def test_the_overlay_of_the_documentation(kubectl_path: Path, tmp_path: Path) -> None:
    """Uses the overlay in docs/install.md verbatim."""
    text = (ROOT / "docs/install.md").read_text()
    (overlay,) = re.findall(r"```yaml\n(# kustomization.yaml\n.*?)```", text, re.DOTALL)
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine/kustomization.yaml").write_text(overlay)
    (tmp_path / "manifests").symlink_to(ROOT / "manifests")
    command = [kubectl_path, "kustomize", "--load-restrictor=LoadRestrictionsNone", tmp_path / "mine"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    built = {one["kind"]: one for one in yaml.load_all(done.stdout, yaml.CSafeLoader)}
    (container,) = built["Deployment"]["spec"]["template"]["spec"]["containers"]
    assert container["image"].startswith("registry.example/pgherd/operator:")
    assert built["ConfigMap"]["data"]["docker_image"] == f"registry.example/pgherd/postgres:{version()}"
    assert "ghcr.io" not in str(built["ConfigMap"]["data"])
    assert built["ConfigMap"]["data"]["workers"] == "4"
    assert built["ConfigMap"]["data"]["watched_namespace"] == "*"


def test_the_documented_pull_secret_reaches_the_operator_and_the_account_of_the_pods(helm: Helm) -> None:
    (values,) = re.findall(
        r"# values.yaml\n(imagePullSecrets.*?)```", (ROOT / "docs/install.md").read_text(), re.DOTALL
    )
    rendered = helm("template", "pgherd", str(CHART), *helm.given(yaml.safe_load(values)))
    built = {one["kind"]: one for one in yaml.load_all(rendered, yaml.CSafeLoader) if one}
    pod = built["Deployment"]["spec"]["template"]["spec"]
    options = built["OperatorConfiguration"]["configuration"]["kubernetes"]
    account = yaml.safe_load(options["pod_service_account_definition"])
    assert pod["imagePullSecrets"] == account["imagePullSecrets"] == [{"name": "registry"}]


@pytest.mark.parametrize("page", ["install.md", "reference/install-details.md", "zalando/migrate.md"])
def test_documented_values_exist(helm: Helm, page: str) -> None:
    text = (ROOT / "docs" / page).read_text()
    given = re.findall(r"--set ([\w.]+=[^\s`]+)", text)
    assert given
    helm("template", "pgherd", str(CHART), *[word for one in given for word in ("--set", one)])


@pytest.mark.parametrize("page", ["install.md", "monitoring.md"])
def test_documented_values_files_are_accepted(helm: Helm, page: str, tmp_path: Path) -> None:
    text = (ROOT / "docs" / page).read_text()
    examples = re.findall(r"```yaml\n((?:# values.yaml|configuration:)\n.*?)```", text, re.DOTALL)
    assert examples
    for example in examples:
        (tmp_path / "values.yaml").write_text(example)
        assert helm.objects({}, "-f", str(tmp_path / "values.yaml")) != helm.objects({})


def as_text(one: Any) -> str:
    return json.dumps(one, sort_keys=True)
