"""``pgherd plan -f DIR`` and its neighbours in a pipeline: one document, exit codes, deletions and drift."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.cli.changes.apply import ApplyOptions, apply
from pgherd.cli.changes.plan import PlanOptions, print_plan
from pgherd.cli.changes.plan_files import preview
from pgherd.cli.changes.set_fields import ChangeOptions, change
from pgherd.cli.delete import DeletionOptions, delete
from pgherd.cli.output import Format
from pgherd.client.results.plans import HeldBack
from pgherd.client.session import Session
from pgherd.client.views.plans import plan_of
from pgherd.client.views.preview import preview_cluster
from pgherd.errors import PgherdError
from pgherd.kube.resources import NAMESPACES, POSTGRESQLS
from tests.pgherd.cli.servers import ROOT, Server

pytestmark = pytest.mark.system

Capture = pytest.CaptureFixture[str]
JSON, YES = PlanOptions(form=Format.JSON), ApplyOptions(yes=True)


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (tmp_path / "fleet").mkdir()
    return tmp_path / "fleet"


def write_cluster(folder: Path, name: str, namespace: str = "default", **spec: Any) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"] = {"name": name, "namespace": namespace}
    manifest["spec"] |= spec
    (folder / f"{name}.yaml").write_text(yaml.safe_dump(manifest))


def write_namespace(folder: Path, name: str) -> None:
    """Write a file that is sorted after those of the clusters."""
    manifest = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
    (folder / f"z-{name}.yaml").write_text(yaml.safe_dump(manifest))


async def test_a_new_namespace_is_planned_and_applied_first(server: Server, folder: Path, capsys: Capture) -> None:
    write_cluster(folder, "acid-ledger", "billing")
    write_namespace(folder, "billing")
    assert await preview(server.invocation, "", [str(folder)], JSON)
    (entry,) = json.loads(capsys.readouterr().out)
    assert "create StatefulSet/acid-ledger" in [step["step"] for step in entry["plan"]["steps"]]
    assert "the namespace billing is created first" in entry["plan"]["notes"]
    await apply(server.invocation, [str(folder)], ApplyOptions(dry_run=True))
    assert "acid-ledger created (dry run" in capsys.readouterr().out
    assert await server.kube.find(NAMESPACES.at("", "billing")) is None
    await apply(server.invocation, [str(folder)], YES)
    assert await server.kube.find(POSTGRESQLS.at("billing", "acid-ledger")) is not None
    capsys.readouterr()
    await preview(server.invocation, "acid-ledger", [str(folder)], JSON)
    assert json.loads(capsys.readouterr().out)["steps"] == entry["plan"]["steps"]

    (folder / "acid-ledger.yaml").unlink()
    assert await preview(server.invocation, "", [str(folder)], PlanOptions(), prune=True)
    assert "billing/acid-ledger: delete the cluster, which is in no file" in capsys.readouterr().out


async def test_an_error_leaves_the_other_plans(server: Server, folder: Path, capsys: Capture) -> None:
    write_cluster(folder, "acid-ledger", "absent")
    write_cluster(folder, "acid-shop")
    with pytest.raises(PgherdError, match=r"incomplete for absent/acid-ledger$"):
        await preview(server.invocation, "", [str(folder)], JSON)
    ledger, shop = json.loads(capsys.readouterr().out)
    assert (ledger["plan"], "create the namespace absent" in ledger["error"]) == (None, True)
    assert shop["plan"]["steps"]


async def test_a_cluster_without_a_file_is_named_and_pruned(server: Server, folder: Path, capsys: Capture) -> None:
    write_cluster(folder, "acid-shop")
    write_cluster(folder, "acid-wiki", deletionProtection=True)
    write_cluster(folder, "acid-ledger", "billing")
    write_namespace(folder, "billing")
    await apply(server.invocation, [str(folder)], YES)
    for name in ("acid-wiki", "acid-ledger", "z-billing"):
        (folder / f"{name}.yaml").unlink()
    capsys.readouterr()
    await preview(server.invocation, "", [str(folder)], PlanOptions())
    printed = capsys.readouterr().out
    assert "default/acid-wiki: is in no file; --prune previews its deletion" in printed
    assert "acid-ledger" not in printed, "the files do not cover its namespace"

    ended = await server.pgherd("plan", "-f", str(folder), "--prune", "-o", "json")
    assert (ended.code, ended.err) == (1, "pgherd: the deletion is held back for default/acid-wiki\n")
    shop, wiki = json.loads(ended.out)
    assert (shop["inFiles"], shop["deletion"], wiki["inFiles"], wiki["plan"]) == (True, None, False, None)
    assert "deletionProtection=false" in wiki["deletion"]["heldBack"][0]["because"]
    with pytest.raises(PgherdError, match=r"would be held back: .*deletionProtection=false"):
        await delete(server.invocation, "acid-wiki", DeletionOptions(dry_run=True))
    assert len(await server.kube.list(POSTGRESQLS)) == 3


async def test_live_fields_that_differ_from_the_files_are_named(server: Server, folder: Path, capsys: Capture) -> None:
    write_cluster(folder, "acid-shop", enableConnectionPooler=True, enableShmVolume=True)
    await apply(server.invocation, [str(folder)], YES)
    edit = {"spec": {"users": {"analyst": []}, "numberOfInstances": 3}}
    await change(server.invocation, "acid-shop", edit, ChangeOptions(yes=True))
    write_cluster(folder, "acid-shop", enableConnectionPooler=False)
    capsys.readouterr()
    await preview(server.invocation, "", [str(folder)], JSON)
    (entry,) = json.loads(capsys.readouterr().out)
    assert {field["path"]: (field["live"], field["outcome"]) for field in entry["plan"]["drift"]} == {
        "spec.users.analyst": ("[]", "kept"),
        "spec.numberOfInstances": ("3", "overwritten"),
        "spec.enableShmVolume": ("true", "removed"),
    }
    await preview(server.invocation, "", [str(folder)], PlanOptions())
    assert "live field  spec.users.analyst: [] is in no file, and stays" in capsys.readouterr().out


async def test_only_an_idle_cluster_has_nothing_to_do(server: Server, folder: Path, capsys: Capture) -> None:
    write_cluster(folder, "acid-shop")
    await apply(server.invocation, [str(folder)], YES)
    session = Session(server.kube, "default")
    new = await plan_of(session, await preview_cluster(session, "acid-shop", ""))
    idle = replace(new, steps=(), held_back=())
    held = replace(idle, held_back=(HeldBack("the new image", "its check failed"),))
    for plan in (idle, held, replace(idle, ends_deletion_protection=True)):
        capsys.readouterr()
        print_plan(plan, PlanOptions())
        assert ("nothing to do" in capsys.readouterr().out) is (plan is idle)
        assert plan.is_held_back is (plan is held)
