"""``spec.deletionProtection`` in the planner, the webhook and clones."""

from __future__ import annotations

from pgherd.admission.review import Policy, judge
from pgherd.api.manifest.checks import check_postgresql
from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.client.manifests.new_manifest import Choices, new_manifest
from pgherd.client.recovery.restore import beside
from pgherd.facts.objects.merge_patch import merged
from pgherd.plan.steps import Impact
from pgjobs.keys import CLONE_UNTIL
from pgjobs.keys import PROTECTED as LABEL
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.life import Life

OWNED = {"enable_owner_references": True, "enable_finalizers": True, "enable_last_copy_deletion": True}
PROTECTED = new_manifest("acid-shop", "shop", Choices(fields={"deletionProtection": True}))


def owned_kinds(life: Life) -> set[str]:
    children = life.world.observed.children.items()
    return {
        kind
        for kind, views in children
        for view in views.values()
        if any(one.kind == "postgresql" for one in view.metadata.owner_references)
    }


def test_the_owners_go_and_return_without_a_restart() -> None:
    life = Life.begin(OWNED, enableConnectionPooler=True, enableLogicalBackup=True)
    life.settle()
    owned = owned_kinds(life)
    assert owned >= {"StatefulSet", "Service", "Secret", "Deployment", "CronJob"}
    for is_on in (True, False):
        life.change(deletionProtection=is_on)
        assert {step.impact for _ in range(3) for step in life.reconcile().steps} == {Impact.NONE}
        life.settle()
        assert owned_kinds(life) == (set() if is_on else owned)


def test_the_claims_repeat_the_field_until_it_is_cleared() -> None:
    life = Life.begin()
    life.settle()
    for is_on in (True, False):
        life.change(deletionProtection=is_on)
        life.settle()
        labels = {claim.metadata.labels.get(LABEL) for claim in life.world.observed.claims.values()}
        assert labels == {"acid-demo" if is_on else None}


def test_a_deletion_removes_only_the_owners_and_then_the_finalizer() -> None:
    life = Life.begin({**OWNED, "delete_annotation_name_key": "confirm"})
    life.settle()
    life.change(deletionProtection=True)
    life.delete()
    life.reconcile()
    assert not owned_kinds(life)
    assert [step.describe() for step in life.plan().steps] == ["remove the finalizer on postgresql/acid-demo"]


def test_the_webhook_refuses_with_the_fix() -> None:
    request = {"kind": {"kind": "postgresql"}, "operation": "DELETE", "oldObject": PROTECTED}
    verdict = judge(request, Policy(configuration(), "", "2027-01-03"))
    assert verdict.refusal.endswith("pgherd set -n shop acid-shop deletionProtection=false")


def test_a_clone_does_not_inherit_it() -> None:
    assert "deletionProtection" not in beside(PROTECTED, "acid-copy")["spec"]


def test_a_temporary_clone_refuses_it() -> None:
    clone = merged(PROTECTED, {"metadata": {"annotations": {CLONE_UNTIL: "2027-01-03T00:00:00Z"}}})
    faults = check_postgresql(parse_postgresql(clone), configuration())
    assert [fault.path for fault in faults] == ["spec.deletionProtection"]
