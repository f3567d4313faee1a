"""Commands that edit a manifest, beside a tool that applies the old file again and again."""

from __future__ import annotations

import asyncio
import re
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import yaml

import pgherd.cli
from pgherd.cli.command_map import GROUP_OF
from pgherd.kube.call import Call
from pgherd.kube.resources import POSTGRES_OPERATIONS, POSTGRESQLS
from tests.pgherd.cli.servers import ROOT
from tests.support.kube.operation_objects import operation

MANIFEST = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
SECTION = {"secretName": "other", "stage": "follow"}
FILES = {
    "acid-a": {"postgresql": {"version": "17"}, "hibernated": False},
    "acid-b": {"standby": {"standby_host": "acid-a"}},
    "acid-asleep": {"hibernated": True},
    "acid-import": {"import": SECTION},
    "acid-export": {"export": {**SECTION, "address": "db.example.org:5432"}},
}
WAITING = {
    "promote acid-b --yes": "standby: null # remove this field",
    "demote acid-b --follow elsewhere --yes": "standby_host: elsewhere",
    "import acid-import --cancel --yes": "import: null",
    "export acid-export --cancel --yes": "export: null",
}
"""Commands that wait for the effect of their edit, and the change that they print."""
OTHERS = {
    "set acid-a volume.size=20Gi --yes": "size: 20Gi",
    "scale acid-a 3 --yes": "numberOfInstances: 3",
    "hibernate acid-a --yes": "hibernated: true",
    "wake acid-asleep --yes": "hibernated: null",
    "upgrade acid-a --to 18": "version: '18'",
    "upgrade acid-a --to 18 --strategy logical": "strategy: logical",
    "switchover acid-a --to-cluster acid-b": "standby: null",
}
"""These end without a wait, or at their question."""
WITH_SERVERS = "restore"
"""``tests/system/e2e/backups/test_recovery.py`` has this one."""
WITHOUT_EDIT = """
up create get status psql connect plan apply logs console rehearse migrate now delete backup backups clone recover dump
load why history slow advise report doctor failover restart reload rebuild move pause resume cancel terminate password
login rotate validate explain render schema crd config helm-values run version down local wait sessions masking
"""
"""These change no single field of an existing ``spec``."""
WARNING = "Argo CD (argocd-controller) will undo this change"


@asynccontextmanager
async def healing(server):
    """Keep the clusters as their files have them."""

    async def apply():
        for name, spec in FILES.items():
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


def test_each_command_has_a_case_or_edits_nothing():
    editing = {words.split()[0] for words in WAITING | OTHERS}
    assert sorted([*editing, *WITH_SERVERS.split(), *WITHOUT_EDIT.split()]) == sorted(GROUP_OF)


@pytest.mark.system
@pytest.mark.parametrize(("words", "change"), WAITING.items())
async def test_a_command_that_waits_ends_when_its_edit_is_taken_back(server, words, change):
    for direction in ("import", "export"):
        running = operation(direction.capitalize(), id="1", secretName="other")
        running["metadata"] = {"name": direction, "namespace": "default"}
        running["spec"]["cluster"] = f"acid-{direction}"
        await server.kube.create(POSTGRES_OPERATIONS, running)
    async with healing(server), asyncio.timeout(120):
        ended = await server.pgherd(*words.split())
    assert ended.code == 1
    warning, _, cause = ended.err.partition("has taken back the change of spec.")
    assert WARNING in warning
    assert change in warning
    assert change in cause


@pytest.mark.system
@pytest.mark.parametrize(("words", "change"), OTHERS.items())
async def test_the_warning_comes_before_the_question(server, words, change):
    async with healing(server), asyncio.timeout(120):
        ended = await server.pgherd(*words.split())
    assert (ended.code == 0) == words.endswith("--yes"), ended.err
    assert WARNING in ended.err
    assert change in ended.err


def test_nothing_edits_a_manifest_by_itself():
    root = Path(pgherd.cli.__file__).parents[1]
    writes = re.compile(r"(kube\.patch\(|change\([\w.]*kube, )(POSTGRESQLS|ref)")
    sources = {path: path.read_text() for part in ("cli", "client", "ui") for path in (root / part).rglob("*.py")}
    editing = {path.stem for path, text in sources.items() if "POSTGRESQLS" in text and writes.search(text)}
    set_annotations = {"clone", "cluster", "decisions", "deletion", "windows"}
    # The endpoints of the Zalando UI pass on the patch of another program.
    assert editing - set_annotations == {"edit", "endpoints"}, "To fix: use ManifestEdit"
