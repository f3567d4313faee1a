from __future__ import annotations

import pytest

from pgherd.client.manifests.line_numbers import documents
from pgherd.errors import ManifestError

TEXT = """\
# a comment
apiVersion: acid.zalan.do/v1
metadata:
  name: a
spec:
  users:
    "a b": [superuser]
  sidecars:
  - name: x
    image: y
  - name: z
  since: 2020-01-01
---
---
kind: b
"""


def test_every_path_has_its_line() -> None:
    first, second = documents(TEXT, "file")
    assert first.line("apiVersion") == 2
    assert first.line("metadata.name") == 4
    assert first.line('spec.users["a b"]') == 7
    assert first.line("spec.sidecars[1].name") == 11
    assert first.content["spec"]["since"] == "2020-01-01"
    assert second.line("kind") == 15


def test_a_missing_key_gets_the_line_of_its_parent() -> None:
    first, _ = documents(TEXT, "file")
    assert first.line("spec.sidecars[1].image") == 11
    assert first.line("spec.volume.size") == 5
    assert first.line("status") == 2


def test_a_duplicate_key_is_a_fault() -> None:
    (only,) = documents("a: 1\nb:\n  c: 1\n  c: 2\n", "file")
    (fault,) = only.repeated
    assert (fault.path, fault.problem) == ("b.c", "appears twice, in lines 3 and 4")


@pytest.mark.parametrize(
    ("text", "where"),
    [("a: [1\nb: 2\n", "line 2, column"), ("a:\n\tb: 1\n", "line 2, column"), ("a: \x00", "line 1, column 4")],
)
def test_invalid_yaml_is_reported_with_its_position(text: str, where: str) -> None:
    with pytest.raises(ManifestError, match=f"file: {where}"):
        documents(text, "file")


@pytest.mark.parametrize(
    ("text", "fix"),
    [
        ("```yaml\na: 1\n```\n", "they belong to Markdown"),
        ("a:\u00a0 b\nc: 1\n", r"invisible character U\+00A0"),
        ("a: \u3000b\nc: 1\nd: [\ne: 1\n", "fix the indentation"),
    ],
)
def test_text_that_was_copied_from_a_page_has_its_own_fix(text: str, fix: str) -> None:
    with pytest.raises(ManifestError, match=fix):
        documents(text, "file")


def test_aliases_are_accepted_unless_they_expand_exponentially() -> None:
    (document,) = documents("a: &a {cpu: 1}\nb: *a\n", "file")
    assert document.content == {"a": {"cpu": 1}, "b": {"cpu": 1}}
    nine = [f"a{level}: &a{level} [{', '.join([f'*a{level - 1}'] * 9)}]\n" for level in range(1, 30)]
    for text in ("".join(["a0: &a0 [x]\n", *nine]), "a: &a [*a]\n", "[" * 5000):
        with pytest.raises(ManifestError, match="is not YAML"):
            documents(text, "file")
