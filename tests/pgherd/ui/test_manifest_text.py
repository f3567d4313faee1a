"""Changing one field changes one line."""

from __future__ import annotations

import pytest
import yaml

from pgherd.errors import ManifestError
from pgherd.ui.manifest_text import value_at, with_value

TEXT = """\
apiVersion: acid.zalan.do/v1
metadata: {name: acid-demo}
spec:
  # three zones since the outage of May
  numberOfInstances: 3  # not less
  postgresql:
    version: "17"
    parameters:
      work_mem: 16MB

  # room for a year
  volume:
    size: 10Gi
  resources:
    requests: {cpu: 100m}
"""


@pytest.mark.parametrize(
    ("path", "value", "lines"),
    [
        ("spec.numberOfInstances", 5, ["-  numberOfInstances: 3  # not less", "+  numberOfInstances: 5  # not less"]),
        ("spec.postgresql.version", "18", ['-    version: "17"', "+    version: '18'"]),
        (
            "spec.resources.requests.memory",
            "1Gi",
            ["-    requests: {cpu: 100m}", "+    requests: {cpu: 100m, memory: 1Gi}"],
        ),
        ("spec.resources.limits.memory", "1Gi", ["+    limits:", "+      memory: 1Gi"]),
        ("spec.enableConnectionPooler", True, ["+  enableConnectionPooler: true"]),
        ("spec.postgresql.parameters.jit", "off", ["+      jit: 'off'"]),
        (
            "metadata.namespace",
            "prod",
            ["-metadata: {name: acid-demo}", "+metadata: {name: acid-demo, namespace: prod}"],
        ),
    ],
)
def test_one_field_and_no_comment_is_touched(path: str, value: object, lines: list[str]) -> None:
    changed = with_value(TEXT, path.split("."), value)
    old, new = TEXT.splitlines(), changed.splitlines()
    assert [f"-{line}" for line in old if line not in new] + [f"+{line}" for line in new if line not in old] == lines
    there = yaml.safe_load(changed)
    for key in path.split("."):
        there = there[key]
    assert there == value
    assert value_at(changed, path.split(".")) == (str(value).lower() if isinstance(value, bool) else str(value))


def test_unchangeable_fields_are_reported() -> None:
    assert value_at("a: [", ["a"]) == ""
    with pytest.raises(ManifestError, match="is not valid YAML"):
        with_value("a: [", ["a"], 1)
    with pytest.raises(ManifestError, match="is not a scalar"):
        with_value(TEXT, ["spec", "volume"], 1)
    with pytest.raises(ManifestError, match="is not a mapping"):
        with_value(TEXT, ["spec", "numberOfInstances", "size"], 1)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("s:\n  p:\n    a: 1\n    x: 2  # two\n    b: 3\n", "s:\n  p:\n    a: 1\n    b: 3\n"),
        ("s:\n  p:\n    x: 2\n  # stays\n  q: 1\n", "s:\n  # stays\n  q: 1\n"),
        ("s:\n  p:\n    x: |\n      long\n    b: 3", "s:\n  p:\n    b: 3"),
        ("s: {p: {x: 2, b: 3}}", "s: {p: {b: 3}}"),
        ("s: {p: {a: 1, x: 2}}", "s: {p: {a: 1}}"),
        ("s: {p: {x: 2}}", "s: {}"),
        ("s: {q: 1}", "s: {q: 1}"),
    ],
)
def test_a_cleared_field_is_removed_with_its_empty_parents(before: str, after: str) -> None:
    assert with_value(before, ["s", "p", "x"], None) == after


@pytest.mark.parametrize("text", ["s:\n  p:\n", "s:\n  p: null\n", "s:\n  p:\n    x:\n"])
def test_a_value_replaces_a_null(text: str) -> None:
    assert value_at(text, ["s", "p", "x"]) == ""
    assert yaml.safe_load(with_value(text, ["s", "p", "x"], 1)) == {"s": {"p": {"x": 1}}}
