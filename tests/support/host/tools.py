"""Programs that a machine may lack. Their tests are skipped, except in CI, where a skip would go unnoticed."""

from __future__ import annotations

import os
import shutil
from typing import NoReturn

import pytest

from tests.support.suite.tiers import refuse_in_quick_tier

REQUIRE_TOOLS = "PGHERD_REQUIRE_TOOLS"
"""``.ci/run`` and the workflows set this variable."""
TOOLCHAINS = {"go", "mvn", "npm"}


def unavailable(reason: str) -> NoReturn:
    """End the test because a program is missing or could not be downloaded."""
    if os.environ.get(REQUIRE_TOOLS):
        pytest.fail(f"{reason} ({REQUIRE_TOOLS} is set, so the test is not skipped)")
    pytest.skip(reason)


def require(program: str) -> None:
    """End the test unless this program is on the PATH."""
    if program in TOOLCHAINS:
        refuse_in_quick_tier(program)
    if not shutil.which(program):
        unavailable(f"{program} is not on the PATH. To fix: install it")
