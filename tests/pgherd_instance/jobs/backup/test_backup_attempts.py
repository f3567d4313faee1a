"""A base backup that was killed, or that has no memory to start, does not run again at once."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
import yaml

from pgherd_instance.jobs.backup import archive_status
from pgherd_instance.jobs.backup.backup_attempts import DELAYS, Delayed, attempt
from pgherd_instance.system.supervision import PATRONI_YML
from pgherd_instance.system.volume import VolumeLayout
from tests.pgarchive.cgroups import container
from tests.pgherd_instance.supervisor.supervised import PATIENCE, supervised, wait_for

KILLED = """
import os, pathlib, sys
from pgherd_instance.jobs.backup.backup_attempts import attempt
with attempt(pathlib.Path(sys.argv[1]), sys.argv[2], now=True):
    os.kill(os.getpid(), 9)
"""
WITHOUT_MEMORY = """
import pathlib, sys
from pgarchive.system.memory import Budget, Memory
from pgherd_instance.jobs.backup import backup_start
status = backup_start.main(sys.argv[2:], Budget(Memory(pathlib.Path(sys.argv[1])), patience=0))
print(status, "psycopg" in sys.modules)
"""


def kill_a_backup(data: Path, request: str = "") -> None:
    assert subprocess.run([sys.executable, "-c", KILLED, data, request], check=False).returncode == -signal.SIGKILL


def delay(data: Path, request: str = "") -> float:
    try:
        with attempt(data, request, now=False):
            return 0
    except Delayed as delayed:
        return delayed.retry.timestamp()


def ask(data: Path, request: str) -> None:
    (data.parent / "archiver").mkdir(exist_ok=True)
    (data.parent / "archiver/backup-requested").write_text(request)


def test_each_kill_delays_the_next_backup_more(tmp_path: Path) -> None:
    data = tmp_path / "data"
    ask(data, "first")
    for seconds, answered in zip(DELAYS[:2], (None, "first"), strict=True):
        kill_a_backup(data, "first")
        before = time.time()
        assert before + seconds - 1 <= delay(data, "first") <= time.time() + seconds
        status = archive_status.read(data)
        assert "the base backup was killed" in status["unsaved"]
        assert status.get("answered") == answered
    assert delay(data) == json.loads(VolumeLayout(tmp_path / "data").backup_attempt.read_text())["retry"], (
        "waiting does not move the time"
    )
    assert delay(data, "second") == 0, "a user may ask again"
    assert delay(data) == 0


def test_a_shutdown_is_no_kill(tmp_path: Path) -> None:
    kill_a_backup(tmp_path / "data")
    with supervised(tmp_path, "echo > started; exec sleep 1000") as supervisor:
        wait_for(tmp_path / "started")
        supervisor.terminate()
        assert supervisor.wait(PATIENCE) == 0
    assert delay(tmp_path / "data") == 0


def test_without_memory_the_program_is_not_even_loaded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    data = tmp_path / "data"
    (tmp_path / "patroni.yml").write_text(yaml.safe_dump({"postgresql": {"data_dir": str(data)}}))
    monkeypatch.setenv(PATRONI_YML, str(tmp_path / "patroni.yml"))
    container(tmp_path, 215)
    ask(data, "asked")
    before = time.time()
    command = [sys.executable, "-c", WITHOUT_MEMORY, tmp_path, "--environment", tmp_path, "--next", tmp_path / "next"]
    assert subprocess.run(command, capture_output=True, text=True, check=True).stdout == "1 False\n"
    status = archive_status.read(data)
    assert status["unsaved"].startswith("not enough memory: the container uses 215 of 256 MiB")
    assert status["answered"] == "asked"
    assert int((tmp_path / "next").read_text()) > before + 60
