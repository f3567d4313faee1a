"""Effect of each field and option: one golden file per variation, and every manifest legal everywhere.

A golden file holds only the difference to the same cluster without the variation, with ``(gone)`` for what vanished, so
that it can be read and judged against the specification.
"""

from __future__ import annotations

import pytest
import yaml

from pgherd.desired.children import desired_children
from pgherd.desired.manifest import revealed
from pgherd.desired.pods.service_account import desired_shared
from tests.pgherd.desired.differences import (
    FOLDER,
    contexts,
    described,
    difference,
)
from tests.pgherd.desired.schemas import VERSIONS, schema_errors
from tests.pgherd.desired.variations import VARIATIONS
from tests.support.suite.tiers import every


@pytest.mark.parametrize("name", VARIATIONS)
def test_difference_is_the_golden_one(name: str) -> None:
    before, after = contexts(VARIATIONS[name])
    expected = yaml.load((FOLDER / f"{name}.yaml").read_text(encoding="utf-8"), yaml.CSafeLoader)
    assert difference(described(before), described(after)) == (expected or {})


def test_no_golden_file_is_left_over() -> None:
    assert {file.stem for file in FOLDER.glob("*.yaml")} == set(VARIATIONS)


@pytest.mark.parametrize("version", every(len(VERSIONS) - 1, VERSIONS))
def test_every_manifest_is_legal(version: str) -> None:
    errors = []
    for name, variation in VARIATIONS.items():
        after = contexts(variation)[1]
        for child in (*desired_children(after), *desired_shared(after)):
            errors += [f"{name}: {error}" for error in schema_errors(revealed(child), version)]
    assert errors == []
