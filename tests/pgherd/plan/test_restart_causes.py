"""The list of restart causes is complete. ``tests/pgherd/api/test_documents.py`` checks that its page is current."""

from __future__ import annotations

import re
from pathlib import Path

import pgherd.plan
from pgherd.fields.operation_kinds import KINDS


def test_every_operation_is_listed_or_restarts_nothing() -> None:
    quiet = {"Backup", "Confirm", "Export", "Import", "Migrate", "Pause", "Promote", "Reload", "Resume"}
    assert {action for action, kind in KINDS.items() if not kind.restarts} == quiet
    assert {action for action in quiet if KINDS[action].disturbs} == {"Migrate", "Promote"}


def test_only_listed_causes_plan_restarts() -> None:
    root = Path(pgherd.plan.__file__).parent
    restart = re.compile(
        r"(?<!class )(?<!case )\b(RecreatePod|RestartMember|RebuildMember)\((?!\))|ROLLING_UPDATE_FLAG:"
    )
    assert {str(path.relative_to(root)) for path in root.rglob("*.py") if restart.search(path.read_text())} == {
        "members/rolling_update.py",
        "members/maintenance.py",
        "operations/members.py",
        "operations/new_volumes.py",
        "operations/rebuild.py",
        "databases/passwords.py",
        "takeover.py",
        "members/unbound_claims.py",
    }, "describe the new cause in plan/members/causes.py"
