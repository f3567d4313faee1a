"""Objects that no API server accepts are refused at once."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.client.manifests.line_numbers import Document, documents
from pgherd.client.manifests.sizes import OBJECT
from pgherd.client.manifests.validation import validate_object
from pgherd.errors import ManifestError

MINIMAL = Path(__file__).parents[3] / "examples/minimal.yaml"
USER = "    user{}: []        # a comment\n"


def cluster(**spec: Any) -> dict[str, Any]:
    manifest: dict[str, Any] = yaml.safe_load(MINIMAL.read_text())
    return {**manifest, "spec": {**manifest["spec"], **spec}}


def users(count: int) -> str:
    return "".join(USER.format(number) for number in range(count))


def test_an_oversized_object_is_refused_before_parsing() -> None:
    tenth, text = (f"a: 1\n---\nkind: postgresql\nspec:\n  users:\n{users(count)}" for count in (20_000, 200_000))
    start = time.process_time()
    documents(tenth, "file")
    parsed = time.process_time()
    with pytest.raises(ManifestError, match=r"file: line 2: is too large: \d+ KiB, and an object may have 1536 KiB"):
        documents(text, "file")
    assert time.process_time() - parsed < 4 * (parsed - start), "parsing takes ten times as long as for a tenth"


def test_a_dump_is_called_no_manifest() -> None:
    with pytest.raises(ManifestError, match=r"is too large: .* it has no apiVersion"):
        documents("COPY orders FROM stdin;\n" + "1\tone kind of row\n" * OBJECT, "file")


def test_comments_and_lists_do_not_count() -> None:
    (document,) = documents("a: 1\n" + "# a comment of a hundred characters\n" * (OBJECT // 30), "file")
    assert document.content == {"a": 1}
    item = f"- kind: ConfigMap\n  data:\n    a: {'x' * (OBJECT // 2)}\n"
    (document,) = documents(f"kind: List\nitems:\n{item * 3}", "file")
    assert len(document.content["items"]) == 3


@pytest.mark.parametrize(
    ("obj", "path"),
    [
        (cluster(users={f"user{number}": [] for number in range(110_000)}), ""),
        (cluster() | {"metadata": {"name": "acid-a", "annotations": {"a": "x" * 270_000}}}, "metadata.annotations"),
        ({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"a": "x" * 1_100_000}}, "data"),
        (cluster(serviceAnnotations={"a": "x" * 270_000}), "Service acid-minimal-cluster"),
        (
            cluster(patroni={"pg_hba": [f"host all user{number} 10.0.0.1/32 scram-sha-256" for number in range(3000)]}),
            "StatefulSet acid-minimal-cluster: variable SPILO_CONFIGURATION of container postgres",
        ),
    ],
)
def test_an_object_that_is_too_large_is_a_fault(obj: dict[str, Any], path: str) -> None:
    """This includes the webhook, which does not get the text."""
    (fault, *_) = validate_object(Document(obj, {})).faults
    assert fault.path == path
    assert fault.problem.startswith("is too large: ")
