"""``pgherd helm-values`` finds the values in the files that users have, or fails."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.errors import PgherdError
from pgherd.zalando.chart.conversion import show

VALUES = "{configAwsOrGcp: {wal_s3_bucket: archive}}"


def converted(tmp_path: Path, capsys: pytest.CaptureFixture[str], text: str) -> tuple[Any, str]:
    (tmp_path / "old.yaml").write_text(text)
    show(str(tmp_path / "old.yaml"))
    printed = capsys.readouterr()
    return yaml.safe_load(printed.out), printed.err


@pytest.mark.parametrize(
    ("text", "note"),
    [
        ("USER-SUPPLIED VALUES:\nconfigAwsOrGcp:\n  wal_s3_bucket: archive\n", ""),
        (f"kind: HelmRepository\n---\nkind: HelmRelease\nspec: {{values: {VALUES}}}", "below spec.values;"),
        (f"kind: Application\nspec: {{source: {{helm: {{valuesObject: {VALUES}}}}}}}", "helm.valuesObject;"),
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
