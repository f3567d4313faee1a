"""The cells on this checkout. PGHERD_CELLS selects others by patterns, and PGHERD_RELEASE another commit."""

from __future__ import annotations

import os
from contextlib import ExitStack
from fnmatch import fnmatchcase

import pytest

from tests.system.e2e.interruptions.cells import CELLS, EMPTIED_PRIMARY, GUARANTEED, IN_CI
from tests.system.e2e.interruptions.judge import judge

pytestmark = pytest.mark.cluster

PATTERNS = os.environ.get("PGHERD_CELLS", "").split() or GUARANTEED
RELEASE = os.environ.get("PGHERD_RELEASE", "")
SELECTED = [name for name in CELLS if any(fnmatchcase(name, one) for one in PATTERNS)]


def case(name: str) -> object:
    needs = [pytest.mark.needs("full-volumes")] if CELLS[name].fault.volume_size else []
    return name if name in IN_CI else pytest.param(name, marks=[pytest.mark.long, *needs])


@pytest.mark.needs("folders")
@pytest.mark.parametrize("name", [case(name) for name in SELECTED])
def test_cell(name: str, cleanup: ExitStack) -> None:
    judge(CELLS[name], cleanup, release=RELEASE)


@pytest.mark.long
@pytest.mark.needs("processes")
def test_the_production_example_keeps_each_row_when_a_move_loses_the_primary(cleanup: ExitStack) -> None:
    assert not judge(CELLS[EMPTIED_PRIMARY], cleanup, production=True).destroyed
