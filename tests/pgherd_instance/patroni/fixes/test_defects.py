"""Each fix has a standalone bug report in ``defects``, whose cases happen with the original Patroni only.

If a case no longer happens with the original, its part of the fix can go.
"""

from __future__ import annotations

import ast
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from pkgutil import iter_modules

import pytest

from pgherd_instance.patroni import fixes
from tests.support.host.addresses import free_address
from tests.support.host.scratch import scratch_folder
from tests.support.servers import patroni_cluster
from tests.support.servers.etcd_server import Etcd, etcd_server
from tests.support.servers.postgresql_server import binaries

DEFECTS = Path(__file__).with_name("defects")
FIXES = sorted(module.name for module in iter_modules(fixes.__path__))
QUICK = ("configuration_files", "etcd_lock", "leader_race", "termination")
"""The other fixes protect no data, or also have a test with whole pods, which CI runs."""


@pytest.fixture(scope="module")
def etcd() -> Iterator[Etcd]:
    with etcd_server(v2=True) as server:
        yield server


@pytest.fixture
def folder() -> Iterator[Path]:
    folder = scratch_folder("defects-")
    yield folder
    shutil.rmtree(folder)


def parsed(name: str) -> ast.Module:
    return ast.parse((DEFECTS / f"{name}.py").read_text())


def test_each_fix_has_a_report() -> None:
    assert {file.stem for file in DEFECTS.glob("*.py")} == {*FIXES, "harness"}
    for fix in FIXES:
        headings = re.findall("^## (.*)", ast.get_docstring(parsed(fix)) or "", re.MULTILINE)
        assert headings == ["What happens", "What should happen", "A possible fix"], fix


def test_the_reports_need_only_patroni() -> None:
    for file in DEFECTS.glob("*.py"):
        nodes = list(ast.walk(parsed(file.stem)))
        modules = [alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names]
        modules += [node.module or "" for node in nodes if isinstance(node, ast.ImportFrom)]
        packages = {module.partition(".")[0] for module in modules}
        assert packages - sys.stdlib_module_names <= {"harness", "patroni", "psycopg"}, file.name
        assert "pgherd" not in file.read_text().lower(), file.name


def needs_of(fix: str) -> tuple[str, ...]:
    """Read the options of a script without importing Patroni."""
    values = {ast.unparse(node.targets[0]): node.value for node in parsed(fix).body if isinstance(node, ast.Assign)}
    return ast.literal_eval(values["NEEDS"])


@pytest.mark.system
@pytest.mark.parametrize("fix", [pytest.param(fix, marks=() if fix in QUICK else pytest.mark.long) for fix in FIXES])
def test_only_the_original_has_the_defect(fix: str, folder: Path, request: pytest.FixtureRequest) -> None:
    needs = needs_of(fix)
    python = [sys.executable]
    script = [str(DEFECTS / f"{fix}.py"), "--timeout", os.environ.get("PGHERD_PATIENCE", "240")]
    environment = {**os.environ, "TMPDIR": str(folder), "LISTEN_ADDRESS": free_address()}
    environment |= {"PGHERD_POD_ROOT": str(folder), "PGHERD_SAMPLER": "false"}
    if "--context" in needs:
        api = request.getfixturevalue("api")
        environment["KUBECONFIG"] = str(api.kubeconfig)
        script += ["--context", api.context]
    if "--etcd" in needs:
        script += ["--etcd", request.getfixturevalue("etcd").host]
    if "--etcd-pid" in needs:
        script += ["--etcd-pid", str(request.getfixturevalue("etcd").process.running.pid)]
    if "--programs" in needs:
        if reason := patroni_cluster.missing():
            pytest.skip(reason)
        python = [*patroni_cluster.NAMESPACES, *python]
        script += ["--programs", str(binaries(18) / "bin")]

    def results(*command: str) -> set[str]:
        # pytest shows the logs after a failure.
        report = subprocess.check_output(command, env=environment, cwd=request.config.rootpath, text=True)
        sys.stdout.write(report)
        return set(re.findall("`: (reproduced|not reproduced)$", report, re.MULTILINE))

    assert results(*python, *script) == {"reproduced"}, f"Patroni no longer needs all of fixes/{fix}.py"
    assert results(*python, "-m", f"{__package__}.with_patches", *script) == {"not reproduced"}
