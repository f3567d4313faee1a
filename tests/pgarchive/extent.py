"""The extent of the archive tests: everything with ``PGHERD_ARCHIVE=all``, a selection in CI."""

from __future__ import annotations

import os

import pytest

ALL = os.environ.get("PGHERD_ARCHIVE") == "all"
only_in_all = pytest.mark.skipif(not ALL, reason="PGHERD_ARCHIVE=all, which make test-archive sets")
