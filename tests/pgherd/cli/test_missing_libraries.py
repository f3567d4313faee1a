"""``pgherd up`` on a machine that lacks a library which only an extension needs."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

from localkube.node.packages import from_wheels
from localkube.node.wheels import DEBIAN_PACKAGES
from tests.pgherd.cli.servers import ROOT, pgherd
from tests.support.host.addresses import free_network
from tests.support.host.scratch import scratch_folder


@pytest.mark.long
@pytest.mark.parametrize("major", [17, 18])
async def test_up_names_the_package_if_the_version_needs_it(major: int, tmp_path: Path) -> None:
    """The cache is no folder, so the command ends after its checks and starts nothing."""
    listed = "".join(f"\t{name} => /lib/{name}\n" for name in DEBIAN_PACKAGES if "ossp" not in name)
    (tmp_path / "ldconfig").write_text(f"#!/bin/sh\ncat <<END\n{listed}END\n")
    (tmp_path / "ldconfig").chmod(0o755)
    home = scratch_folder("up-")
    home.chmod(0o755)
    variables = {
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
        "PGHERD_HOME": str(home),
        "PGHERD_CACHE": str(tmp_path / "ldconfig"),
        "PGHERD_ADDRESS_RANGE": free_network(),
    }
    manifest = tmp_path / "cluster.yaml"
    manifest.write_text((ROOT / "examples/minimal.yaml").read_text().replace('"18"', f'"{major}"'))
    ended = await pgherd("up", "-f", str(manifest), environment={**os.environ, **variables})
    shutil.rmtree(home)
    assert ended.code == 1
    assert ("uuid-ossp cannot be used" in ended.err) == (major in from_wheels())
    assert ("To fix: sudo apt-get install libossp-uuid16" in ended.err) == (major in from_wheels())
