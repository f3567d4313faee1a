"""Files are read as kubectl reads them. The values and keys below are what kubectl 1.34 makes of the same text."""

from __future__ import annotations

import codecs
import io
from pathlib import Path
from typing import Any

import pytest

from pgherd.client.manifests.files import objects, read_text
from pgherd.client.manifests.line_numbers import documents
from pgherd.client.manifests.validation import validate_object
from pgherd.client.manifests.yaml_text import dump, load
from pgherd.errors import ManifestError

KUBECTL: dict[str, Any] = {
    "yes": True, "y": True, "n": False, "off": False, "Yes": True, "010": 8, "08": 8, "0o10": 8, "0x1F": 31, "0b11": 3,
    "1_000": 1000, "1:30": "1:30", "12:30:45": "12:30:45", "1e3": 1000, "1E+3": 1000, ".5": 0.5, "5.": 5, "-.5": -0.5,
    "+1": 1, "2020-01-01": "2020-01-01", "~": None, "null": None, "=": "=", "1.10": 1.1, "1.0": 1, "0.5e-7": 5e-08,
    "99999999999999999999": 10**20 - 1, "-0": 0, "1_": 1, "0x": "0x", "!!str 5": "5", "!!binary aGFsbG8=": "hallo",
    "1e400": "1e400", "!!float 5": 5, "0_7": 7, "1.5_0": 1.5, "-0x10": -16, "0777": 511, "1e21": 1e21, "1_e3": 1000,
    "<<": "<<", "2020-01-01T10:00:00Z": "2020-01-01T10:00:00Z", "!!timestamp 2020-01-01": "2020-01-01", "yEs": "yEs",
}  # fmt: skip


@pytest.mark.parametrize(("text", "value"), KUBECTL.items())
def test_scalars(text: str, value: Any) -> None:
    found = load(f"x: {text}\n")["x"]
    assert (found, type(found)) == (value, type(value))


@pytest.mark.parametrize(
    ("text", "key"), [("77", "77"), ("yes", "true"), ("010", "8"), ("1.10", "1.1"), ("1:30", "1:30"), ("'yes'", "yes")]
)
def test_keys_are_text(text: str, key: str) -> None:
    (document,) = documents(f"\nusers:\n  {text}: []\n", "file")
    assert document.content == {"users": {key: []}}
    assert document.line(f"users.{key}") == 3 or "." in key or ":" in key


def test_a_key_that_is_converted_to_another_string_is_a_warning() -> None:
    text = "apiVersion: acid.zalan.do/v1\nkind: postgresql\nmetadata: {name: acid-a}\nspec:\n  users:\n    no: []\n"
    (document,) = documents(text, "file")
    (warning,) = [warning for warning in validate_object(document).warnings if warning.path == "spec.users.false"]
    assert (document.line(warning.path), warning.fix) == (6, 'write "no" in quotes if you mean this text')


@pytest.mark.parametrize("text", ["~: 1", "? [a]\n: 1"])
def test_a_key_that_cannot_be_text_is_a_fault(text: str) -> None:
    with pytest.raises(ManifestError, match=r"line 1, column \d: is not YAML: a key must be text"):
        documents(text, "file")


@pytest.mark.parametrize("value", [*KUBECTL, "a: b", "# c", "é", "a\nb", "'", ""])
def test_strings_survive_a_round_trip(value: str) -> None:
    """This includes programs that use kubectl's library, where an unquoted ``1e3`` is a number."""
    assert load(dump({"x": value, value: "x"})) == {"x": value, value: "x"}


def test_tabs_after_values_and_colons() -> None:
    (document,) = documents("a: 1\t# one\nb:\t2\nc: {\n\td: [3]\n}\n", "file")
    assert document.content == {"a": 1, "b": 2, "c": {"d": [3]}}
    with pytest.raises(ManifestError, match=r"line 2, column 1: .*replace the tab by spaces"):
        documents("a:\n\tb: 1\n", "file")


def test_a_control_character_is_named_with_its_place() -> None:
    with pytest.raises(ManifestError, match=r'line 2, column 5: contains the control character U\+0007; .*"\\x07"'):
        documents("a: 1\nb: x\x07\n", "file")


@pytest.mark.parametrize(
    "content",
    [
        "a: é\n".encode("utf-16"),
        codecs.BOM_UTF16_BE + "a: é\n".encode("utf-16-be"),
        codecs.BOM_UTF8 + "a: é\r\n".encode(),
        "a: é\r\n".encode("utf-16-le"),
    ],
)
def test_encodings(tmp_path: Path, content: bytes) -> None:
    file = tmp_path / "file.yaml"
    file.write_bytes(content)
    assert objects(str(file))[0].content == {"a": "é"}


def test_standard_input_can_be_read_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """``kubectl pg create -f -`` checks the manifests, then applies them."""
    for text in ("a: 1\n", "a: 2\n"):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
        assert (read_text("-"), read_text("-")) == (text, text)


@pytest.mark.parametrize("content", ["a: 1\nb: é\n", "a: |\n  # é\n", "a: 1\n'é': 2\n", "a: 1\nb: 2 # é\n"])
def test_a_byte_in_another_encoding_is_named_with_its_line(tmp_path: Path, content: str) -> None:
    file = tmp_path / "file.yaml"
    file.write_bytes(content.encode("latin-1"))
    with pytest.raises(ManifestError, match=r"line 2: contains the byte 0xE9, which is not UTF-8 text; .*iconv"):
        read_text(str(file))
