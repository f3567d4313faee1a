"""An update of Patroni shows which patches need a review."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from tests.pgherd_instance.patroni import patched_names

UPDATE = "python -m tests.pgherd_instance.patroni.patched_names --write"


@pytest.fixture(scope="module")
def found(request: pytest.FixtureRequest) -> dict[str, dict[str, list[str]]]:
    command = [sys.executable, "-m", patched_names.__name__]
    done = subprocess.run(command, cwd=request.config.rootpath, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return dict(json.loads(done.stdout))


def test_each_patched_function_is_the_reviewed_one(found: dict[str, dict[str, list[str]]]) -> None:
    reviewed = json.loads(patched_names.REVIEWED.read_text())
    patches = found["patches"]
    changed = [
        f"{name} is not as reviewed: review {', '.join(patches.get(name, ['its removal']))}"
        for name in sorted({*patches, *reviewed})
        if name not in patches or patched_names.digest(name) != reviewed.get(name)
    ]
    assert not changed, "\n".join([*changed, f"Then run: {UPDATE}"])


def test_no_patch_changes_patroni_by_itself(found: dict[str, dict[str, list[str]]]) -> None:
    assert sorted(found["changed"]) == sorted(found["patches"])


def test_a_shared_method_names_all_its_patches(found: dict[str, dict[str, list[str]]]) -> None:
    assert found["patches"]["patroni.ha.Ha.run_cycle"] == [
        "features/etcd_copies.py",
        "fixes/etcd_timeouts.py",
        "features/etcd_errors.py",
        "features/full_volume.py",
        "features/upgrade_pause.py",
        "features/right_to_lead.py",
        "features/member_settings.py",
        "fixes/wal_summaries.py",
        "slots/idle_slots.py",
        "slots/client_slots.py",
        "slots/lost_slots.py",
        "slots/slot_race.py",
        "features/replay_stop.py",
        "features/inspection.py",
        "features/data_writer.py",
        "features/index_gate.py",
        "features/lost_commits.py",
        "features/diverged_commits.py",
        "features/archive.py",
        "features/state_stamp.py",
        "timing/wakeups.py",
    ]


SOURCE = '''
class Base:
    @retry
    def stop(self):
        """Stop."""
        return 1

class Server(Base):
    pass
'''


@pytest.mark.parametrize(
    ("old", "new", "needs_review"),
    [
        ("return 1", "return 2", True),
        ("@retry", "@catch", True),
        ("(self)", "(self, mode)", True),
        ("Stop.", "Stop the server.", False),
        ("        return", "        # At once.\n\n        return", False),
        ("pass", "x = 1", False),
    ],
)
def test_only_a_change_of_code_needs_a_review(old: str, new: str, *, needs_review: bool) -> None:
    before, after = (patched_names.code_of(source, ["Base", "stop"]) for source in (SOURCE, SOURCE.replace(old, new)))
    assert (before != after) == needs_review
