"""kubectl's completion protocol for plugins."""

from __future__ import annotations

import os
import shutil
import sys
from pathlib import Path

import pytest
import yaml

from pgherd.kube.resources import POSTGRESQLS
from tests.pgherd.cli.servers import ROOT, Ended, Server, run


async def complete(server: Server, program: str, *words: str) -> list[str]:
    """Return the candidates, and the directive that says whether file names apply."""
    path = shutil.which(program, path=str(Path(sys.executable).parent))
    assert path is not None
    ended: Ended = await run(path, *words, environment={**os.environ, "KUBECONFIG": str(server.kubeconfig)})
    return ended.out.splitlines()


@pytest.fixture
async def demo(server: Server) -> Server:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    await server.kube.create(POSTGRESQLS, manifest)
    return server


async def test_completions_for_kubectl(demo: Server) -> None:
    assert await complete(demo, "kubectl_complete-pgherd", "status", "") == ["acid-minimal-cluster", ":4"]
    assert await complete(demo, "kubectl_complete-pgherd", "status", "-n", "other", "") == [":0"]
    assert await complete(demo, "kubectl_complete-pgherd", "apply", "-f", "") == [":0"]
    (verb, last) = await complete(demo, "kubectl_complete-pg", "add-u")
    assert verb.startswith("add-user\t")
    assert last == ":4"
