"""Each fix has cases in ``defects`` that happen with the original Patroni, and not with ours.

If a case no longer happens with the original, its part of the fix can go.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from pgherd_instance.patroni import fixes
from tests.support.host.scratch import scratch_folder
from tests.support.servers import patroni_cluster
from tests.support.servers.etcd_server import Etcd, etcd_server
from tests.support.servers.postgresql_server import binaries

SERVERS = {
    "bootstrap": ("etcd", "postgresql"),
    "configuration_files": (),
    "etcd_lock": ("etcd",),
    "etcd_timeouts": ("etcd",),
    "interrupted_rewind": ("etcd", "postgresql"),
    "leader_race": ("api",),
    "missed_settings": ("etcd", "postgresql"),
    "quorum_votes": ("etcd", "postgresql"),
    "replayed_settings": ("etcd", "postgresql"),
    "standby_timeline": ("etcd", "postgresql"),
    "termination": (),
    "wal_summaries": ("etcd", "postgresql"),
}
QUICK = ("configuration_files", "etcd_lock", "leader_race", "termination")
"""The other fixes also have a test with whole pods, which CI runs."""


@pytest.fixture(scope="module")
def etcd() -> Iterator[Etcd]:
    with etcd_server(v2=True) as server:
        yield server


@pytest.fixture
def folder() -> Iterator[Path]:
    folder = scratch_folder("defects-")
    yield folder
    shutil.rmtree(folder)


def test_each_fix_has_its_cases() -> None:
    def modules(package: Path) -> set[str]:
        return {file.stem for file in package.glob("[!_]*.py")}

    assert modules(Path(fixes.__file__).parent) == modules(Path(__file__).with_name("defects")) == set(SERVERS)


@pytest.mark.system
@pytest.mark.parametrize("fix", [pytest.param(fix, marks=() if fix in QUICK else pytest.mark.long) for fix in SERVERS])
def test_only_the_original_has_the_defect(fix: str, folder: Path, request: pytest.FixtureRequest) -> None:
    command = [sys.executable, "-m", "tests.pgherd_instance.patroni.fixes.reproduce", fix]
    environment = {**os.environ, "PGHERD_POD_ROOT": str(folder), "PGHERD_SAMPLER": "false"}
    servers: dict[str, object] = {}
    if "api" in SERVERS[fix]:
        api = request.getfixturevalue("api")
        environment["KUBECONFIG"], servers["context"] = str(api.kubeconfig), api.context
    if "etcd" in SERVERS[fix]:
        etcd = request.getfixturevalue("etcd")
        servers.update(etcd=etcd.host, etcd_pid=etcd.process.running.pid)
    if "postgresql" in SERVERS[fix]:
        if reason := patroni_cluster.missing():
            pytest.skip(reason)
        command, servers["programs"] = [*patroni_cluster.NAMESPACES, *command], str(binaries(18) / "bin")
    done = subprocess.run(
        [*command, json.dumps(servers)], env=environment, cwd=request.config.rootpath, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr[-9000:]
    original, patched = json.loads(done.stdout)
    assert original, "a fix needs at least one case"
    assert patched == dict.fromkeys(original, False), done.stderr[-9000:]
    assert original == dict.fromkeys(original, True), f"Patroni no longer needs all of fixes/{fix}.py"
