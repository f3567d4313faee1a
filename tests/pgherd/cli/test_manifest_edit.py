"""Commands that edit a manifest, beside a tool that applies the old file again and again."""

from __future__ import annotations

import asyncio
import re
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import yaml

import pgherd.cli
from pgherd.kube.call import Call
from pgherd.kube.resources import POSTGRESQLS
from tests.pgherd.cli.servers import ROOT

MANIFEST = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
FOLLOWS = {"standby": {"standby_host": "acid-a"}}
WARNING = "Argo CD (argocd-controller) will undo this change"


@asynccontextmanager
async def healing(server):
    """Keep ``acid-a``, and ``acid-b`` that follows it, as their files have them."""

    async def apply():
        for name, spec in (("acid-a", {"postgresql": {"version": "17"}}), ("acid-b", FOLLOWS)):
            manifest = {**MANIFEST, "metadata": {"name": name}, "spec": MANIFEST["spec"] | spec}
            parameters = {"fieldManager": "argocd-controller", "force": "true"}
            path = POSTGRESQLS.at("default", name).path
            await server.kube.connection.fetch(
                Call("PATCH", path, "apply", parameters, manifest, "application/apply-patch+yaml")
            )

    async def repeat():
        while True:
            await asyncio.sleep(0.2)
            await apply()

    await apply()
    loop = asyncio.create_task(repeat())
    try:
        yield
    finally:
        loop.cancel()
        await asyncio.wait([loop])


@pytest.mark.system
@pytest.mark.parametrize(
    ("words", "change"),
    [
        ("promote acid-b", "standby: null # remove this field"),
        ("demote acid-b --follow elsewhere", "standby_host: elsewhere"),
    ],
)
async def test_a_command_that_waits_ends_when_its_edit_is_taken_back(server, words, change):
    async with healing(server), asyncio.timeout(120):
        ended = await server.pgherd(*words.split(), "--yes")
    assert ended.code == 1
    warning, _, cause = ended.err.partition("has taken back the change of spec.standby")
    assert WARNING in warning
    assert change in warning
    assert change in cause


@pytest.mark.system
@pytest.mark.parametrize(
    ("words", "change"),
    [
        ("upgrade acid-a --to 18 --strategy logical", "version: '18'"),
        ("switchover acid-a --to-cluster acid-b", "standby: null"),
    ],
)
async def test_the_warning_comes_before_the_question(server, words, change):
    async with healing(server), asyncio.timeout(120):
        ended = await server.pgherd(*words.split())
    assert ended.code != 0
    assert WARNING in ended.err
    assert change in ended.err


def test_no_command_edits_a_manifest_by_itself():
    root = Path(pgherd.cli.__file__).parent
    edits = re.compile(r"(patch|change|send)\((session\.kube, )?POSTGRESQLS\.at")
    editing = {str(path.relative_to(root)) for path in root.rglob("*.py") if edits.search(path.read_text())}
    assert editing == {"clone.py", "clone_refresh.py"}, "these set only annotations. To fix: use ManifestEdit"
