"""Pytest plugin that saves the report and the servers' logs of each failed test in ``build/failures``.

They are saved at the failure, because the servers' folders are removed afterwards, and a long run may never end.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

from tests.support.host import scratch

MAX_LOG_BYTES = 2 << 20
"""Only the end of a longer log is kept."""


@pytest.hookimpl(wrapper=True, tryfirst=True)  # it ends last, so it sees the sections that others add
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed:
        name = re.sub(r"[^\w.]+", "-", item.nodeid.removeprefix("tests/"))[:200]
        target = item.config.rootpath / "build/failures" / f"{name}.{report.when}"
        # A full disk must not hide the failure itself.
        with contextlib.suppress(OSError):
            _save(report, target)
            report.sections.append(("Saved logs", str(target)))
    return report


def _save(report: pytest.TestReport, target: Path) -> None:
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir(parents=True)
    sections = [f"--- {title}\n{text}" for title, text in report.sections]
    (target / "report.txt").write_text("\n".join([report.longreprtext, *sections]), errors="replace")
    for folder in scratch.CREATED:
        for log in _logs(folder):
            with contextlib.suppress(FileNotFoundError, PermissionError):
                _copy_end(log, target / log.relative_to(folder.parent))


def _logs(folder: Path) -> Iterator[Path]:
    for parent, _, names in os.walk(folder):
        files = (Path(parent, name) for name in names if name == "log" or name.endswith((".log", ".csv")))
        yield from filter(Path.is_file, files)


def _copy_end(log: Path, copy: Path) -> None:
    with log.open("rb") as file:
        file.seek(max(0, log.stat().st_size - MAX_LOG_BYTES))
        if content := file.read(MAX_LOG_BYTES):
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(content)
