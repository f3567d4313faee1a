"""Tiers and areas lose no test, the quick tier refuses clusters, and a failure keeps its logs."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from fnmatch import fnmatch

import pytest

from tests.support.host.tools import REQUIRE_TOOLS, require
from tests.support.platform.platforms import platform
from tests.support.suite.areas import AREAS, END_TO_END, TESTS, area_of

SAMPLE = """
import pytest
from tests.support.host.scratch import disk_folder
from tests.support.suite.tiers import is_exhaustive

@pytest.fixture
def browser(): ...

def test_plain(): ...

@pytest.mark.sampled
@pytest.mark.parametrize("case", "ab" if is_exhaustive() else "a")
def test_sampled(case): ...

def test_fixture(browser): ...

@pytest.mark.cluster
def test_cluster(): ...

@pytest.mark.cluster
@pytest.mark.long
def test_failure():
    (disk_folder("sample-") / "server.log").write_text("PANIC")
    raise ValueError("no primary")
"""


def run_sample(folder, tier):
    """Return the names of the tests that ran."""
    (folder / "test_sample.py").write_text(SAMPLE)
    plugins = ["-p", "tests.support.suite.tiers", "-p", "tests.support.suite.failure_logs"]
    environment = os.environ | {"PYTHONPATH": str(TESTS.parent), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", *plugins, "--tier", tier, "-v"]
    output = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True).stdout
    return re.findall(r"::test_(\S+) (?:PASSED|FAILED)", output)


def test_markers_and_fixtures_decide_the_tier(tmp_path):
    assert run_sample(tmp_path, "quick") == ["plain", "sampled[a]"]
    assert run_sample(tmp_path, "system") == ["fixture", "cluster"]


def test_a_failure_keeps_its_report_and_the_logs(tmp_path):
    assert run_sample(tmp_path, "long") == ["sampled[a]", "sampled[b]", "failure"]
    (saved,) = (tmp_path / "build/failures").iterdir()
    assert "no primary" in (saved / "report.txt").read_text()
    assert [log.read_text() for log in saved.glob("sample-*/server.log")] == ["PANIC"]


def test_the_quick_tier_refuses_clusters_and_toolchains():
    with pytest.raises(pytest.fail.Exception, match="must not need a platform"), platform():
        pass
    with pytest.raises(pytest.fail.Exception, match="must not need npm"):
        require("npm")


@pytest.mark.parametrize(("variable", "outcome"), [("", pytest.skip.Exception), ("1", pytest.fail.Exception)])
def test_a_missing_program_fails_only_in_ci(variable, outcome, monkeypatch):
    monkeypatch.setenv(REQUIRE_TOOLS, variable)
    with pytest.raises((pytest.skip.Exception, pytest.fail.Exception), match="is not on the PATH") as raised:
        require("no-such-program")
    assert raised.type is outcome


def test_each_pattern_of_an_area_selects_a_file():
    areas = {str(file.relative_to(TESTS)): area_of(file) for file in TESTS.rglob("test_*.py")}
    for area, patterns in AREAS.items():
        for pattern in patterns:
            assert any(fnmatch(file, pattern) for file in areas if areas[file] == area), pattern


def test_each_end_to_end_test_is_in_the_folder_of_an_area():
    assert [file for file in END_TO_END.rglob("test_*.py") if area_of(file) != file.parent.name] == []
