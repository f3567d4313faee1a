"""Without a person's confirmation or an option, a deletion keeps what may be the only copy of the data."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgherd.plan.deletion.only_copy import plan_only_copy
from pgherd.plan.deletion.preview import deletion_preview
from pgherd.plan.deletion.tear_down import groups
from pgherd.plan.status.only_copy import policy_warnings
from pgherd.planning.passes import plan_tear_down
from pgjobs.keys import ARCHIVED_END, DELETION_CONFIRMED, KEPT_COPIES, ONLY_COPY, WAL_END
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.worlds import LEADER, NOW, deleted, effects, observed

DATA = {"PersistentVolumeClaim", "Secret"}
ARCHIVED = {WAL_END: "50331768", ARCHIVED_END: "50331768"}
LABEL = f"the label {ONLY_COPY} on PersistentVolumeClaim/pgdata-acid-demo-0"
BACKED_UP = [{"type": "Archiving", "status": "True"}, {"type": "BackedUp", "status": "True"}]


def world(*members: Any, lock: Any = None, claim: Any = None, **facts: Any) -> Observed:
    extra = [
        {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": "pgdata-acid-demo-0", "labels": {ONLY_COPY: None}, **(claim or {})},
        },
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "acid-demo-leader", "annotations": lock or {}}},
    ]
    return observed(list(members), extra=extra, **facts)


def destroyed(seen: Observed, **options: Any) -> set[str]:
    return DATA & {kind for group in groups(seen, configuration(**options)) for kind in group.kinds}


def confirmed_for(uid: str) -> Observed:
    return world(
        LEADER, metadata={**deleted(**{DELETION_CONFIRMED: uid}), "uid": "this"}, status={"conditions": BACKED_UP}
    )


def test_stored_defaults_are_no_consent() -> None:
    stored = {"enable_persistent_volume_claim_deletion": True, "enable_secrets_deletion": True}
    assert not destroyed(world(metadata=deleted()), **stored)
    assert destroyed(world(metadata=deleted()), enable_last_copy_deletion=True) == DATA


def test_a_confirmation_applies_only_to_its_resource() -> None:
    assert destroyed(confirmed_for("this")) == DATA
    assert not destroyed(confirmed_for("an earlier one"))


def test_only_a_confirmation_frees_the_name() -> None:
    def frees(seen: Observed) -> bool:
        return "create ConfigMap/acid-demo-name-is-free" in effects(plan_tear_down(seen, configuration(), NOW).plan)

    assert frees(confirmed_for("this"))
    assert not frees(confirmed_for("an earlier one"))


def test_the_archive_replaces_the_volumes() -> None:
    assert destroyed(world(lock=ARCHIVED, metadata=deleted())) == DATA


@pytest.mark.parametrize(
    "facts",
    [
        {"status": {"conditions": BACKED_UP}},
        {"lock": {**ARCHIVED, WAL_END: "unknown"}},
        {"lock": ARCHIVED, "claim": {"annotations": {KEPT_COPIES: "unreadable"}}},
        {"lock": ARCHIVED, "status": {"conditions": [{"type": "Recovered", "status": "False"}]}},
        {"lock": ARCHIVED, "spec": {"backup": {"recover": False}}},
    ],
    ids=["only the status", "a later leader", "previous data", "commits set aside", "it would start empty"],
)
def test_weaker_evidence_keeps_the_volumes(facts: dict[str, Any]) -> None:
    assert not destroyed(world(metadata=deleted(), **facts))


def test_the_label_follows_the_backups_and_returns_at_the_deletion() -> None:
    def steps(seen: Observed) -> list[str]:
        return [step.describe() for step in plan_only_copy(seen, configuration())]

    saved = {"conditions": BACKED_UP}
    assert steps(world(LEADER)) == [f"add {LABEL}"]
    assert steps(world(LEADER, status=saved)) == []
    assert steps(world(LEADER, status=saved, claim={"labels": {ONLY_COPY: "acid-demo"}})) == [f"remove {LABEL}"]
    going = world(LEADER, status=saved, metadata=deleted())
    assert effects(plan_tear_down(going, configuration(), NOW).plan)[0] == f"add {LABEL}"


@pytest.mark.parametrize(("found", "text"), [(True, ""), (False, "are missing"), (Unknown("no"), "may be missing")])
def test_missing_policies_are_reported(found: bool | Unknown, text: str) -> None:
    warnings = list(policy_warnings(replace(world(LEADER), has_deletion_policies=found)))
    assert [text in warning.message for warning in warnings] == ([True] if text else [])


def test_the_question_names_rows_that_only_the_volumes_have() -> None:
    copy = '[{"identifier": "a1", "rows": "unique", "diverged": "20 commits"}]'
    labels = {"cluster-name": "acid-demo", "application": "spilo"}
    seen = world(LEADER, status={"conditions": BACKED_UP}, claim={"labels": labels, "annotations": {KEPT_COPIES: copy}})
    assert "also have data that was set aside" in deletion_preview(seen, configuration(), NOW).data
