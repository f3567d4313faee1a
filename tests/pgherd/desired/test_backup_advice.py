"""``pgherd validate`` names settings of backups that cannot work, or that do not protect."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.api.configuration.crd_form import default_configuration
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import validate_object
from tests.pgherd.api.manifests import minimal

FIRST, COPY = {"destination": "s3://first"}, {"destination": "s3://offsite"}
SPILO = "mirror/spilo-18:4.1-p2"


def messages(**spec: Any) -> list[str]:
    manifest = minimal()
    result = validate_object(Document({**manifest, "spec": {**manifest["spec"], **spec}}, {}), default_configuration())
    found = map(str, (*result.faults, *result.skipped, *result.warnings))
    return [message for message in found if message.startswith("spec.backup")]


@pytest.mark.parametrize(
    ("copy", "expected"),
    [
        ({"destination": "s3://first/x"}, "is in the bucket of the first archive"),
        ({**COPY, "secret": "x"}, "did you mean secretName"),
        ({**COPY, "endpoint": "127.0.0.1:10000"}, "is not an HTTP or HTTPS address"),
    ],
)
def test_a_doubtful_copy_is_named(copy: dict[str, str], expected: str) -> None:
    (message,) = messages(backup={**FIRST, "copy": copy})
    assert expected in message


@pytest.mark.parametrize("copy", [COPY, {**FIRST, "endpoint": "http://127.0.0.1:9000"}])
def test_another_bucket_or_server_is_accepted(copy: dict[str, str]) -> None:
    assert messages(backup={**FIRST, "copy": copy, "recover": True}) == []


def test_each_field_that_spilo_ignores_is_named() -> None:
    backup = {**FIRST, "copy": COPY, "recover": True, "expireEarlierVersions": False}
    found = messages(backup=backup, dockerImage=SPILO)
    assert [message.partition(" ")[0].rstrip(":") for message in found] == ["spec.backup.copy", "spec.backup.recover"]
