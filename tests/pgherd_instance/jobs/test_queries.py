"""Queries through the job protocol."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from pgherd_instance.jobs.backup import archive_status
from pgherd_instance.system.paths import Paths
from pgjobs import READ_ARCHIVE, READ_SAMPLES, REQUEST_BACKUP, SEARCH_LOG, Answer, Request
from tests.pgherd_instance.environments import common


@pytest.fixture
def pod(tmp_path: Path) -> Paths:
    paths = Paths(root=tmp_path)
    for directory in (paths.run_dir, paths.data, paths.log):
        directory.mkdir(parents=True)
    paths.patroni_yml.write_text(json.dumps({"postgresql": {"data_dir": str(paths.data)}}))
    return paths


def run(pod: Paths, *arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    variables = {**common("acid-demo", "default", "127.0.0.1", "18"), "HOSTNAME": "acid-demo-0"}
    variables |= {"PGHERD_POD_ROOT": str(pod.root), "PYTHONPATH": os.environ.get("PYTHONPATH", "")}
    command = [sys.executable, "-m", "pgherd_instance", *arguments]
    return subprocess.run(command, input=stdin, env=variables, capture_output=True, text=True, check=False)


def by_protocol(pod: Paths, request: Request) -> Answer:
    return msgspec.json.decode(run(pod, "job", stdin=msgspec.json.encode(request).decode()).stdout, type=Answer)


def test_the_log(pod: Paths) -> None:
    (pod.log / "postgresql-1.log").write_text("one\ntwo\nthree\n")
    request = Request(kind=SEARCH_LOG, arguments={"lines": 2})
    excerpt = by_protocol(pod, request).result
    assert (excerpt["records"], excerpt["has_earlier"]) == (["two", "three"], True)


def test_an_error_has_no_prefix_of_the_log(pod: Paths) -> None:
    request = Request(kind=SEARCH_LOG, arguments={"lines": 2})
    answer = by_protocol(pod, request)
    assert answer.error.startswith(f"{pod.pglog} has no PostgreSQL log")


def test_a_backup_request(pod: Paths) -> None:
    assert by_protocol(pod, Request(kind=REQUEST_BACKUP, id="first")) == Answer()
    assert archive_status.requested(pod.data) == "first"
    assert run(pod, "request-backup", "second").returncode == 0
    assert archive_status.requested(pod.data) == "second"


@pytest.mark.long
@pytest.mark.parametrize("arguments", [{}, {"at": 1000, "seconds": 60}, {"seconds": 60}])
def test_the_samples(pod: Paths, arguments: dict[str, int]) -> None:
    request = Request(kind=READ_SAMPLES, arguments=arguments)
    answer = by_protocol(pod, request)
    assert (answer.error, type(answer.result)) == ("", dict)


@pytest.mark.long
def test_a_missing_archive(pod: Paths) -> None:
    pod.bin_dir("18").mkdir(parents=True)
    (pod.bin_dir("18") / "postgres").touch()
    request = Request(kind=READ_ARCHIVE)
    assert by_protocol(pod, request) == Answer(error="no archive is configured")
