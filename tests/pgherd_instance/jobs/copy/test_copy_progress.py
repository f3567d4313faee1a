"""A member publishes the progress of its copy."""

from __future__ import annotations

import os
from pathlib import Path

from pgarchive.system.progress import say
from pgherd_instance.jobs.copy import basebackup, copy_progress
from pgherd_instance.system import progress_file


def test_a_member_reports_the_progress_of_a_copy_until_it_ends(tmp_path: Path) -> None:
    data = tmp_path / "data"
    with copy_progress.reporting(data, "restoring base_1"):
        assert copy_progress.read(data) == "restoring base_1"
        say("restoring base_1: 20 %")
        assert copy_progress.read(data) == "restoring base_1: 20 %"
    assert copy_progress.read(data) == ""
    (tmp_path / "copying").write_text("of a program that was killed")
    os.utime(tmp_path / "copying", (0, 0))
    assert copy_progress.read(data) == ""


def test_a_copy_that_hangs_promises_no_end(tmp_path):
    with progress_file.publishing(file := tmp_path / "copying"):
        say("restoring base_1: 1.0 GiB of 5.0 GiB (20 %), about 1 min left")
        os.utime(file, (3600, 3600))
        assert progress_file.read(file) == "restoring base_1: 1.0 GiB of 5.0 GiB (20 %); no progress since 01:00 UTC"


def test_lines_of_pg_basebackup() -> None:
    hit = basebackup.COPIED.match("  277504/941670 kB (29%), 0/1 tablespace (...a/pgroot/data_copy/base/5/16440)")
    assert hit is not None
    assert hit.groups() == ("277504", "941670")
    assert basebackup.COPIED.match("pg_basebackup: error: connection to server failed") is None
