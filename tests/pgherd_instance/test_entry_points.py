"""Names by which images, scripts and localkube's image table find our programs."""

from __future__ import annotations

import pkgutil
import subprocess
import sys
from pathlib import Path

import pytest

from pgherd_instance.__main__ import COMMANDS
from pgherd_instance.jobs.dumps import dump_restore


def test_every_command_has_its_function() -> None:
    assert all(callable(pkgutil.resolve_name(target)) for target in COMMANDS.values())


@pytest.mark.parametrize("module", ["__main__", "patroni.__main__", "supervise", "token_login"])
def test_modules_that_run_as_programs_keep_their_names(module: str) -> None:
    assert callable(pkgutil.resolve_name(f"pgherd_instance.{module}:main"))


def test_the_pooler_starts_as_a_module(tmp_path: Path) -> None:
    environment = {"PGHERD_POD_ROOT": str(tmp_path)}
    done = subprocess.run([sys.executable, "-m", "pgherd_pooler"], env=environment, capture_output=True, text=True)
    assert done.returncode == 1
    assert done.stderr.startswith("pooler: none of /run/pgbouncer"), "the pod root is empty"


def test_a_dump_restore_logs_under_the_name_that_the_command_line_searches_for() -> None:
    assert dump_restore.logger.name == "pgherd_instance.dump_restore"
