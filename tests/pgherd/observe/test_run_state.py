"""Nothing that decides about a pair of clusters defines "stopped" for itself."""

from __future__ import annotations

import re
from pathlib import Path

import pgherd

ROOT = Path(pgherd.__file__).parent


def test_only_the_run_state_says_whether_another_cluster_is_stopped() -> None:
    files = [file for folder in ("observe", "controllers", "plan/pair") for file in (ROOT / folder).rglob("*.py")]
    own_definition = re.compile(r"\.(is_)?hibernated\b|number_of_instances|not \S+\.spec\.replicas")
    assert files
    assert [file.name for file in files if own_definition.search(file.read_text())] == []
