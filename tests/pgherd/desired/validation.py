"""The advice for a manifest, by field."""

from __future__ import annotations

from typing import Any

from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import validate_object
from tests.pgherd.desired.contexts import manifest


def warnings(**spec: Any) -> dict[str, str]:
    """Path → sentence."""
    result = validate_object(Document(manifest(**spec), {}))
    assert result.faults == ()
    return {fault.path: str(fault) for fault in (*result.skipped, *result.warnings)}
