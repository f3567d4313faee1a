"""The page about the migration names each annotation that a child may have from us."""

from __future__ import annotations

import re

import yaml

from pgherd.desired.databases.previous_secrets import REPLACED_BY
from pgherd.desired.pods.security import TAKEN_OVER
from pgherd.facts.fingerprint import APPLIED
from pgherd.facts.instances import TEMPLATE_DIGEST
from pgherd.facts.requested_images import IMAGES
from pgherd.plan.children.pooler_annotations import RECORD
from pgherd.plan.comparison.declared import DECLARED
from pgherd.plan.comparison.managed_keys import MANAGED
from pgherd.plan.comparison.template import CHANGE
from pgherd.plan.previous_secrets import FORMS
from tests.pgherd.api.scripts import ROOT


def test_the_zalando_operator_is_configured_to_ignore_all_annotations() -> None:
    """Otherwise it replaces the StatefulSet."""
    page = (ROOT / "docs/zalando/migrate.md").read_text(encoding="utf-8")
    (listed,) = re.findall(r"ignored_annotations: (\[[^]]*\])", page)
    of_statefulsets = {APPLIED, CHANGE, DECLARED, FORMS, IMAGES, MANAGED, TAKEN_OVER, TEMPLATE_DIGEST}
    assert set(yaml.safe_load(listed)) == {*of_statefulsets, RECORD, REPLACED_BY}
