"""The page about the migration names each annotation that a child may have from us."""

from __future__ import annotations

import re

import yaml

from pgjobs.keys import APPLIED, DECLARATIONS, MADE_FOR, REPLACED_BY, REQUESTED_IMAGES, TEMPLATE_DIGEST, Writer
from tests.pgherd.api.scripts import ROOT


def test_the_zalando_operator_is_configured_to_ignore_all_annotations() -> None:
    """Otherwise it replaces the StatefulSet."""
    page = (ROOT / "docs/zalando/migrate.md").read_text(encoding="utf-8")
    (listed,) = re.findall(r"ignored_annotations: (\[[^]]*\])", page)
    of_workloads_and_services = {
        one.key
        for one in DECLARATIONS
        if not one.is_label
        and one.key.startswith("pgherd.io/")
        and Writer.OPERATOR in one.writer
        and re.search(r"StatefulSet|Deployment|Service\b", one.carrier)
    }
    of_pod_templates = {MADE_FOR, REQUESTED_IMAGES, TEMPLATE_DIGEST}
    assert set(yaml.safe_load(listed)) == {APPLIED, REPLACED_BY, *of_workloads_and_services, *of_pod_templates}
