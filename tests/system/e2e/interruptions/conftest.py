from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack

import pytest


@pytest.fixture
def cleanup() -> Iterator[ExitStack]:
    """Ends a cell's servers only after a failure has saved their logs."""
    with ExitStack() as stack:
        yield stack
