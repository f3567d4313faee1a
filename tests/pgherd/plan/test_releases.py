"""New code cannot release a member's pod or volume without the rule for the last copy."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import pgherd
from pgherd.plan.operations.steps import DeletePreviousData, ForOperation, RebuildMember, StartRestore, StartUpgrade
from pgherd.plan.releases import RELEASE_NOTHING, obstacle_to
from pgherd.plan.steps import Adopt, Adoption, Apply, Delete, PatchObject, Step
from pgjobs import UPGRADE, Goal, Request
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.worlds import LEADER, observed

WHERE: dict[str, Any] = {"reason": "", "namespace": "pg-demo", "uid": ""}
STOPPED = {"kind": "StatefulSet", "metadata": {"name": "acid-demo"}, "spec": {"replicas": 0}}


def final_kinds(base: type[Step]) -> Iterator[type[Step]]:
    for kind in base.__subclasses__():
        yield from final_kinds(kind) if kind.__subclasses__() else (kind,)


def test_every_kind_of_step_is_classified() -> None:
    of_operations = (DeletePreviousData, ForOperation, RebuildMember, StartRestore, StartUpgrade)
    judged = (Adopt, Apply, Delete, PatchObject, *of_operations)
    ours = [kind for kind in final_kinds(Step) if kind.__module__.startswith("pgherd.")]
    assert [kind for kind in ours if not issubclass(kind, (*judged, *RELEASE_NOTHING))] == []


def test_an_unknown_kind_of_step_is_refused() -> None:
    assert "last copy" in obstacle_to(observed([LEADER], extra=[bound_claim(0)]), Step(reason=""))


def test_the_claim_of_a_stopped_cluster_is_not_deleted() -> None:
    step = Delete(kind="PersistentVolumeClaim", name="pgdata-acid-demo-0", **WHERE)
    assert "last copy" in obstacle_to(observed([], extra=[bound_claim(0)]), step)


@pytest.mark.parametrize(
    "step",
    [
        Delete(kind="Pod", name="acid-demo-0", **WHERE),
        Delete(kind="StatefulSet", name="acid-demo", **WHERE),
        Delete(kind="PodDisruptionBudget", name="postgres-acid-demo-pdb", **WHERE),
        PatchObject(kind="StatefulSet", name="acid-demo", patch={"spec": {"replicas": 0}}, what="scale", **WHERE),
        PatchObject(kind="Pod", name="acid-demo-0", patch={"status": {"phase": "Failed"}}, what="end", **WHERE),
        Adopt(reason="", cluster="acid-demo", namespace="pg-demo", adoptions=(Adoption(manifest=STOPPED),)),
        StartUpgrade(member="acid-demo-0", request=Request(kind=UPGRADE, goal=Goal.PAUSE), **WHERE),
    ],
    ids=lambda step: step.describe(),
)
def test_a_step_is_judged_by_what_it_writes(step: Step) -> None:
    assert "is marked for deletion" in obstacle_to(observed([LEADER], extra=[bound_claim(0, marked=True)]), step)


def test_only_steps_delete_the_pods_and_claims_of_members() -> None:
    """The command line and the console request operations. A new entry here must never delete what a member uses."""
    root = Path(pgherd.__file__).parent
    sources = {str(file.relative_to(root)): file.read_text() for file in root.rglob("*.py")}
    deletes = re.compile(r"kube\.delete\((?!\s*POSTGRES)")
    kinds = re.compile(r"\b(PODS|CLAIMS|STATEFUL_SETS|resource_of)\b")
    assert {name for name, text in sources.items() if deletes.search(text) and kinds.search(text)} == {
        "act/objects.py",  # steps
        "client/deletion.py",  # the claims of a deleted cluster, after a person's confirmation
        "client/recovery/archive_pod.py",  # its own temporary pod
        "controllers/silent_nodes.py",  # pooler pods
        "controllers/spread.py",  # the operator's pods
    }
