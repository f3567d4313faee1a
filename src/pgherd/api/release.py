"""Marks a CRD with the operator release that applies it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd import __version__
from pgjobs.keys import RELEASE


def with_release(definition: Mapping[str, Any], version: str = __version__) -> dict[str, Any]:
    """A definition as it is applied: with the release that it is of."""
    metadata = definition["metadata"]
    annotations = {**metadata.get("annotations", {}), RELEASE: version}
    return {**definition, "metadata": {**metadata, "annotations": annotations}}
