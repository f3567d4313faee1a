"""The webhook's responses: the same messages as the conditions, and no unnecessary refusals."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.admission.review import NAMESPACE_CONTROLLER, Policy, Verdict, answer, judge
from pgherd.api.configuration.crd_form import parse_operator_configuration
from pgherd.api.configuration.operator_configuration import OperatorConfiguration

TODAY = "2026-03-02"
BAD_ROLE = {"users": {"app": ["login", "nologin"]}}
ROLE_FAULT = "spec.users.app: has the flags LOGIN and NOLOGIN; keep one of them"


def configuration(**kubernetes: Any) -> OperatorConfiguration:
    metadata = {"name": "settings", "namespace": "herd"}
    return parse_operator_configuration({"metadata": metadata, "configuration": {"kubernetes": kubernetes}})


PROTECTED = configuration(delete_annotation_date_key="delete-date", delete_annotation_name_key="delete-clustername")


def cluster(spec: dict[str, Any] | None = None, **metadata: Any) -> dict[str, Any]:
    return {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "postgresql",
        "metadata": {"name": "acid-a", "namespace": "herd", **metadata},
        "spec": {
            "teamId": "acid",
            "numberOfInstances": 2,
            "volume": {"size": "1Gi"},
            "postgresql": {"version": "18"},
            **(spec or {}),
        },
    }


def ask(
    operation: str, new: Any = None, old: Any = None, config: OperatorConfiguration = PROTECTED, user: str = "jane"
) -> Verdict:
    kind = (new or old)["kind"]
    request = {"uid": "1", "operation": operation, "kind": {"kind": kind}, "object": new, "oldObject": old}
    return judge(request | {"userInfo": {"username": user}}, Policy(config, "", TODAY))


def test_a_fault_is_refused_with_object_field_and_fix() -> None:
    verdict = ask("CREATE", cluster(BAD_ROLE))
    assert (verdict.refusal, verdict.code) == (f"postgresql herd/acid-a: {ROLE_FAULT}", 422)


def test_an_existing_fault_does_not_block_an_update() -> None:
    old = cluster(BAD_ROLE)
    assert ask("UPDATE", cluster(BAD_ROLE, labels={"a": "b"}), old) == Verdict()
    better = ask("UPDATE", cluster({**BAD_ROLE, "numberOfInstances": 3}), old)
    assert not better.refusal
    assert ROLE_FAULT in better.warnings
    worse = ask("UPDATE", cluster({"users": {**BAD_ROLE["users"], "b": ["superuser", "nosuperuser"]}}), old)
    assert worse.refusal == (
        "postgresql herd/acid-a: spec.users.b: has the flags SUPERUSER and NOSUPERUSER; keep one of them"
    )


def test_a_setting_with_a_surprising_effect_is_a_warning() -> None:
    verdict = ask("CREATE", cluster({"databases": {"shop": "nobody"}}))
    assert not verdict.refusal
    assert [warning for warning in verdict.warnings if warning.startswith("spec.databases.shop: ")]
    assert ask("CREATE", cluster()).refusal == ""


def test_a_deletion_needs_its_confirmation() -> None:
    refused = ask("DELETE", old=cluster())
    assert refused.code == 403
    assert refused.refusal == (
        "postgresql herd/acid-a: deletion is held back: the resource lacks the annotation delete-date: '2026-03-02'; "
        "to confirm it: kubectl annotate --overwrite postgresql acid-a delete-date=2026-03-02 delete-clustername=acid-a"
    )
    marks = {"delete-date": TODAY, "delete-clustername": "acid-a"}
    assert ask("DELETE", old=cluster(annotations=marks)) == Verdict()
    assert ask("DELETE", old=cluster(), config=configuration()) == Verdict()


@pytest.mark.parametrize(
    ("metadata", "user"),
    [
        ({"annotations": {"acid.zalan.do/controller": "another"}}, "jane"),
        ({"deletionTimestamp": "2026-03-02T00:00:00Z"}, "jane"),
        ({}, NAMESPACE_CONTROLLER),
    ],
    ids=["another operator's", "going already", "its namespace goes"],
)
def test_deletions_that_are_not_ours_are_allowed(metadata: dict[str, Any], user: str) -> None:
    assert ask("DELETE", old=cluster(**metadata), user=user) == Verdict()


def test_a_configuration_is_checked_too() -> None:
    wrong = {
        "apiVersion": "acid.zalan.do/v1",
        "kind": "OperatorConfiguration",
        "metadata": {"name": "settings", "namespace": "herd"},
        "configuration": {"resync_period": "soon"},
    }
    assert ask("CREATE", wrong).refusal.startswith(
        "OperatorConfiguration herd/settings: configuration.resync_period: is not a duration"
    )


def test_the_response_is_a_valid_admission_review() -> None:
    request = {"uid": "7", "operation": "CREATE", "kind": {"kind": "postgresql"}, "object": cluster(BAD_ROLE)}
    policy = Policy(PROTECTED, "", TODAY)
    response = answer({"request": request}, policy)["response"]
    assert (response["uid"], response["allowed"], response["status"]["reason"]) == ("7", False, "Invalid")
    assert answer({"request": {**request, "object": cluster()}}, policy)["response"]["allowed"] is True
    with pytest.raises(KeyError):
        answer({}, policy)
