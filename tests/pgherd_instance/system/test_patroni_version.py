"""The package installs the reviewed Patroni, and its programs refuse any other."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

import patroni
import pytest
from packaging.requirements import Requirement

from pgherd_instance.system.patroni_version import REVIEWED
from tests.support.host.addresses import free_network
from tests.support.host.scratch import scratch_folder

PROBLEM = f"pgherd needs exactly {REVIEWED}, but 4.0.99 is installed"


def test_the_package_and_the_image_pin_the_reviewed_version(pytestconfig: pytest.Config) -> None:
    project = tomllib.loads((pytestconfig.rootpath / "pyproject.toml").read_text())["project"]
    required = map(Requirement, project["optional-dependencies"]["local"])
    assert [str(one.specifier) for one in required if one.name == "patroni"] == [f"=={REVIEWED}"]
    assert f"\npatroni=={REVIEWED} " in (pytestconfig.rootpath / "images/postgres/requirements.txt").read_text()


@pytest.mark.parametrize("client", ["py-consul", "python-etcd"])
def test_the_image_keeps_its_released_dcs_clients(client: str, pytestconfig: pytest.Config) -> None:
    assert f"\n{client}==" in (pytestconfig.rootpath / "images/postgres/requirements.txt").read_text()


@pytest.fixture
def folder() -> Iterator[Path]:
    """The pods' user can enter it, which ``up`` also checks."""
    folder = scratch_folder("version-")
    folder.chmod(0o755)
    yield folder
    shutil.rmtree(folder)


def with_another_patroni(folder: Path, *words: str) -> subprocess.CompletedProcess[str]:
    """Run ``python -m`` with a copy of Patroni that has another version."""
    shutil.copytree(Path(patroni.__file__).parent, folder / "patroni")
    (folder / "patroni/version.py").write_text("__version__ = '4.0.99'\n")
    environment = {
        "PATH": os.environ["PATH"],
        "PYTHONPATH": str(folder),
        "PGHERD_HOME": str(folder / "home"),
        "PGHERD_ADDRESS_RANGE": free_network(),
        "PGHERD_POD_ROOT": str(folder / "pod"),
    }
    return subprocess.run([sys.executable, "-m", *words], env=environment, capture_output=True, text=True)


@pytest.mark.parametrize("command", ["pgherd_instance run", "pgherd_instance check-image", "pgherd.cli up"])
def test_another_version_is_refused_in_one_line_before_anything_is_created(command: str, folder: Path) -> None:
    done = with_another_patroni(folder, *command.split())
    (line,) = done.stderr.splitlines()
    assert done.returncode == 1
    assert f"Patroni: {PROBLEM}. To fix: " in line
    assert line.endswith(f" patroni=={REVIEWED}")
    assert os.listdir(folder) == ["patroni"]


def test_doctor_reports_another_version(folder: Path) -> None:
    done = with_another_patroni(folder, "pgherd.cli", "doctor", "--no-cluster", "-o", "json")
    checks = {check["title"]: check for check in json.loads(done.stdout)["machine"]}
    assert done.returncode == 1
    assert (checks["Patroni"]["state"], checks["Patroni"]["result"]) == ("missing", PROBLEM)
    assert checks["Patroni"]["fix"].endswith(f" patroni=={REVIEWED}")
