"""The page about the migration names each annotation that a child may have from us."""

from __future__ import annotations

import re

import yaml

from pgjobs.keys import (
    APPLIED,
    DECLARED,
    MANAGED_KEYS,
    POOLER_POD_ANNOTATIONS,
    PREVIOUS_SECRET_NAMES,
    REPLACED_BY,
    REQUESTED_IMAGES,
    TAKEN_OVER,
    TEMPLATE_CHANGE,
    TEMPLATE_DIGEST,
)
from tests.pgherd.api.scripts import ROOT


def test_the_zalando_operator_is_configured_to_ignore_all_annotations() -> None:
    """Otherwise it replaces the StatefulSet."""
    page = (ROOT / "docs/zalando/migrate.md").read_text(encoding="utf-8")
    (listed,) = re.findall(r"ignored_annotations: (\[[^]]*\])", page)
    of_statefulsets = {
        APPLIED,
        TEMPLATE_CHANGE,
        DECLARED,
        PREVIOUS_SECRET_NAMES,
        REQUESTED_IMAGES,
        MANAGED_KEYS,
        TAKEN_OVER,
        TEMPLATE_DIGEST,
    }
    assert set(yaml.safe_load(listed)) == {*of_statefulsets, POOLER_POD_ANNOTATIONS, REPLACED_BY}
