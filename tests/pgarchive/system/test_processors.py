"""Threads and jobs follow the container's CPU limit, not the node's cores."""

from __future__ import annotations

import os

import pytest

from pgarchive.restore.restore import threads_of
from pgarchive.system.processors import usable_cores


@pytest.mark.parametrize(
    ("files", "limit"),
    [
        ({"cpu.max": "50000 100000"}, 1),
        ({"cpu.max": "max 100000"}, None),
        ({"cpu/cpu.cfs_quota_us": "100000", "cpu/cpu.cfs_period_us": "100000"}, 1),
        ({"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, None),
        ({}, None),
    ],
)
def test_the_limit_of_either_cgroup_version_counts(tmp_path, files, limit):
    (tmp_path / "cpu").mkdir()
    for name, content in files.items():
        (tmp_path / name).write_text(f"{content}\n")
    assert usable_cores(tmp_path) == (limit or len(os.sched_getaffinity(0)))


def test_a_variable_overrides_the_threads_of_a_restore():
    assert threads_of({"WALG_DOWNLOAD_CONCURRENCY": "37"}) == 37
