"""The upgrade lock, held by real processes."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from pgherd_instance.system import lock

ROLLBACK = """
import pathlib, sys
from pgherd_instance.system import lock
directory = pathlib.Path(sys.argv[1])
with lock.held(directory), lock.awaiting_replication(directory):
    print("waiting", flush=True)
    sys.stdin.read()
"""


def test_a_killed_rollback_does_not_admit_the_replication_beside_the_next_holder(tmp_path: Path) -> None:
    with subprocess.Popen(
        [sys.executable, "-c", ROLLBACK, tmp_path], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as rollback:
        assert rollback.stdout.readline() == b"waiting\n"
        assert lock.is_held(tmp_path)
        assert not lock.excludes_replication(tmp_path)
        rollback.kill()
    assert not lock.excludes_replication(tmp_path)
    with lock.held(tmp_path) as acquired:
        assert acquired
        assert lock.excludes_replication(tmp_path)
