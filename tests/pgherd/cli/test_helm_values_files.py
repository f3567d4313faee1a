"""``pgherd helm-values`` finds the values in the files that users have, or fails."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml
from typer.testing import CliRunner

from pgherd.cli.application import app
from pgherd.cli.helm_values.conversion import show
from pgherd.cli.helm_values.installation import Installation, installation_of
from pgherd.cli.helm_values.values import SECTIONS
from pgherd.client.settings import Settings, parse
from pgherd.errors import PgherdError
from tests.support.platform.zalando_chart import TABLE, chart_defaults

VALUES = "{configAwsOrGcp: {wal_s3_bucket: archive}}"


def converted(tmp_path: Path, capsys: pytest.CaptureFixture[str], text: str, **options: Any) -> tuple[Any, str]:
    (tmp_path / "old.yaml").write_text(text)
    show(str(tmp_path / "old.yaml"), **options)
    printed = capsys.readouterr()
    return yaml.safe_load(printed.out), printed.err


@pytest.mark.parametrize(
    ("text", "note"),
    [
        ("USER-SUPPLIED VALUES:\nconfigAwsOrGcp:\n  wal_s3_bucket: archive\n", ""),
        (f"kind: HelmRepository\n---\nkind: HelmRelease\nspec: {{values: {VALUES}}}", "below spec.values;"),
        (f"kind: Application\nspec: {{source: {{helm: {{valuesObject: {VALUES}}}}}}}", "helm.valuesObject;"),
        (f"kind: Application\nspec: {{source: {{helm: {{values: '{VALUES}'}}}}}}", "helm.values;"),
        (f"image: {{tag: of-the-umbrella}}\noperator: {VALUES}", "below operator;"),
    ],
)
def test_the_values_are_found(tmp_path: Path, capsys: pytest.CaptureFixture[str], text: str, note: str) -> None:
    values, notes = converted(tmp_path, capsys, text)
    assert values["configuration"]["aws_or_gcp"]["wal_s3_bucket"] == "archive"
    assert note in notes
    assert "left out" not in notes


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "is empty"),
        ("# a comment\n", "is empty"),
        ("replicaCount: 1\nenvs: {}", "has no value of the Zalando chart, only replicaCount, envs"),
        (f"kind: HelmRelease\nspec: {{values: {VALUES}, valuesFrom: [{{name: more}}]}}", "spec.valuesFrom adds values"),
        (f"one: {VALUES}\ntwo: {VALUES}", "several sets of values, as below one, two"),
        ("kind: OperatorConfiguration\nconfiguration: {workers: 2}", "is a configuration"),
        ("configGeneral: [workers]", "configGeneral: must be a mapping"),
        ("extraEnvs: {A: b}", "extraEnvs: must be a list"),
    ],
)
def test_other_files_are_refused(tmp_path: Path, capsys: pytest.CaptureFixture[str], text: str, message: str) -> None:
    with pytest.raises(PgherdError, match=f"{message}.*To fix"):
        converted(tmp_path, capsys, text)
    assert capsys.readouterr().out == ""


@pytest.mark.parametrize("text", ["{}", "null\n", "USER-SUPPLIED VALUES:\nnull\n"])
def test_a_release_without_values_gets_the_defaults(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], text: str
) -> None:
    values, notes = converted(tmp_path, capsys, text)
    assert values["configuration"]["workers"] == 8
    assert "sets no values" in notes


def test_an_annotation_without_a_value(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    text = "podAnnotations: {note: }\nconfigKubernetes: {custom_pod_annotations: {note: , team: a}}"
    values, notes = converted(tmp_path, capsys, text)
    assert values["podAnnotations"] == {"note": ""}
    assert values["configuration"]["kubernetes"]["custom_pod_annotations"] == {"team": "a"}
    assert notes.count("note: has no value") == 2


def flux(chart: str, version: str, values: str = VALUES) -> str:
    spec = f"{{chart: {{spec: {{chart: {chart}, version: '{version}'}}}}, values: {values}}}"
    return f"kind: HelmRelease\nmetadata: {{name: {chart}}}\nspec: {spec}\n"


def installation(kind: str, chart: str, **content: Any) -> Installation:
    key = "data" if kind == "ConfigMap" else "configuration"
    obj = {"kind": kind, "metadata": {"name": "a", "labels": {"helm.sh/chart": chart}}, key: content}
    return installation_of(Settings(parse(obj, "a"), f"{kind} db/a", obj))


@pytest.mark.parametrize("version", TABLE)
def test_each_release_keeps_its_defaults(tmp_path: Path, capsys: pytest.CaptureFixture[str], version: str) -> None:
    values, notes = converted(tmp_path, capsys, "{}", version=version)
    config = values["configuration"]
    assert config["kubernetes_use_configmaps"] is version.startswith("2.")
    for group, defaults in chart_defaults(version).items():
        defaults.pop("enable_ebs_gp3_migration", None)
        assert defaults.items() <= (config[SECTIONS[group]] if SECTIONS[group] else config).items()
    assert config["aws_or_gcp"].get("additional_secret_mount_path") == (
        "/meta/credentials" if version < "1.13" else None
    )
    assert ("assumed" in notes) is (version in ("2.0.2", "2.0.3"))


@pytest.mark.parametrize(
    ("text", "spilo", "note"),
    [
        ("image: {tag: v1.14.0}", "17:4.0-p2", "chart 1.14.0, as image.tag says"),
        (flux("postgres-operator", "1.12.2"), "16:3.2-p3", "chart 1.12.2, as spec.chart.spec.version says"),
        (flux("postgres-operator", "1.12.2", "null"), "16:3.2-p3", "sets no values"),
        (
            flux("postgres-operator", "1.13.0", "{image: {tag: v1.14.0}}"),
            "16:3.3-p1",
            "image.tag names another release",
        ),
        (flux("postgres-operator", "1.x", "{image: {tag: v1.14.0}}"), "17:4.0-p2", "as image.tag says"),
        (flux("postgres-operator", "~1.13.0"), "16:3.3-p1", "names 1.13; assumed the defaults"),
        (flux("postgres-operator", "^1.10.0"), "17:4.0-p3", "names 1; assumed the defaults"),
        (flux("postgres-operator-ui", "1.10.1", "{}") + "---\n" + flux("postgres-operator", "1.15.1"), "17:4.0-p3", ""),
        (
            "kind: Application\nspec: {source: {path: charts/postgres-operator, targetRevision: v1.11.0}}",
            "16:3.2-p2",
            "as spec.source.targetRevision says",
        ),
        ("image: {tag: v1.15.0}", "17:4.0-p3", "the default images are assumed"),
        ("image: {tag: v1.8.2}", "15:3.0-p1", "names 1.8.2; assumed the defaults of the Zalando chart 1.10.1"),
        ("image: {tag: v1.15.1}\nconfigGeneral: {docker_image: '', kubernetes_use_configmaps: null}", "17:4.0-p3", ""),
        (flux("platform", "1.10.1", f"{{postgres-operator: {VALUES}}}"), "18:4.1-p2", "so 2.0.1 is assumed"),
        (flux("postgres-operator", ">=1.10.0"), "18:4.1-p2", "so 2.0.1 is assumed"),
        ("image: {tag: latest}", "18:4.1-p2", "can have the wrong kubernetes_use_configmaps"),
    ],
)
def test_the_file_names_the_release(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], text: str, spilo: str, note: str
) -> None:
    values, notes = converted(tmp_path, capsys, text)
    assert values["configuration"]["docker_image"] == f"ghcr.io/zalando/spilo-{spilo}"
    assert values["configuration"]["kubernetes_use_configmaps"] is spilo.startswith("18")
    assert note in " ".join(notes.split())


def test_the_option_wins_and_must_be_a_version(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    values, notes = converted(tmp_path, capsys, "image: {tag: v2.0.1}", version="v1.15.1")
    assert values["configuration"]["kubernetes_use_configmaps"] is False
    assert "image.tag names another release, 2.0.1" in notes
    with pytest.raises(PgherdError, match=r'"new" is no version\. To fix: write one of 1\.10'):
        converted(tmp_path, capsys, "{}", version="new")


def test_two_releases_of_the_operator_are_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(PgherdError, match=r"several releases: postgres-operator, postgres-operator\. To fix"):
        converted(tmp_path, capsys, "---\n".join([flux("postgres-operator", "1.15.1")] * 2))


def test_the_installation_has_what_the_file_omits(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    backup = {"logical_backup_s3_secret_access_key": "hidden"}
    live = installation("OperatorConfiguration", "postgres-operator-2.0.3", workers=2, logical_backup=backup)
    values, notes = converted(tmp_path, capsys, "configGeneral: {workers: 3}", installation=live)
    config, notes = values["configuration"], " ".join(notes.split())
    assert (config["workers"], config["logical_backup"].items() >= backup.items()) == (3, True)
    assert config["connection_pooler"]["connection_pooler_image"].endswith("pgbouncer:v2.0.3")
    assert "taken from OperatorConfiguration db/a: logical_backup.logical_backup_s3_secret_access_key" in notes
    assert "which the file's will replace: workers" in notes
    assert "hidden" not in notes


def test_a_configmap_of_version_1_omits_the_store(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    live = installation("ConfigMap", "postgres-operator-1.12.2", workers="2", cluster_labels="application:pg")
    config = converted(tmp_path, capsys, "configTarget: ConfigMap", installation=live)[0]["configuration"]
    assert (config["kubernetes_use_configmaps"], config["workers"]) == (False, 2)
    assert config["kubernetes"]["cluster_labels"] == {"application": "pg"}
    assert config["kubernetes"]["pod_priority_class_name"] == ""


def test_the_forms_of_1_10(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    values, _ = converted(tmp_path, capsys, "podPriorityClassName: high")
    assert values["podPriorityClass"] == {"name": "high"}
    assert values["configuration"]["kubernetes"]["pod_priority_class_name"] == "high"
    values, _ = converted(tmp_path, capsys, "configTarget: ConfigMap", version="1.10.1")
    assert values["podPriorityClass"] == {"create": False}
    assert values["configuration"]["postgres_pod_resources"]["default_memory_limit"] == "500Mi"


@pytest.mark.parametrize(("value", "is_noted"), [("true", True), ("false", False)])
def test_a_removed_option_is_noted_if_it_was_used(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], value: str, *, is_noted: bool
) -> None:
    values, notes = converted(tmp_path, capsys, f"configAwsOrGcp: {{enable_ebs_gp3_migration: {value}}}")
    assert "enable_ebs_gp3_migration" not in values["configuration"]["aws_or_gcp"]
    assert ("was removed" in notes) is is_noted


def test_a_mapping_keeps_the_keys_of_its_default(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    for labels, expected in (("{a: b}", {"application": "spilo", "a": "b"}), ("{a: b, application: }", {"a": "b"})):
        values, _ = converted(tmp_path, capsys, f"configKubernetes: {{cluster_labels: {labels}}}")
        assert values["configuration"]["kubernetes"]["cluster_labels"] == expected


def test_validate_names_the_command_for_a_values_file(tmp_path: Path) -> None:
    (tmp_path / "values.yaml").write_text(VALUES)
    done = CliRunner().invoke(app, ["validate", "-f", str(tmp_path / "values.yaml")])
    assert done.exit_code == 1
    assert "pgherd helm-values" in " ".join(done.output.split())


def test_a_private_tag_names_no_release(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    _, notes = converted(tmp_path, capsys, "image: {tag: 0.0.1}")
    assert "--zalando-version" in notes


def test_a_second_file_is_not_dropped(tmp_path: Path) -> None:
    (file := tmp_path / "old.yaml").write_text(VALUES)
    result = CliRunner().invoke(app, ["helm-values", "-f", str(file), "-f", str(file)])
    assert result.exit_code == 64
    assert "takes one file" in result.output
