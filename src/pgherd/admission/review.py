"""Decides admission requests with the checks of ``pgherd validate`` and with deletion protection.

Invariants:

* The operator would reject the same errors, with the same message in a condition.
* An update is rejected only for new errors. An invalid stored object can still be fixed gradually, labelled and
  deleted.
* Anything that the operator only warns about is allowed, with a warning that ``kubectl`` prints.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.identity import subject_of
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import Validation, validate_object
from pgherd.errors import ManifestError
from pgherd.facts.deletion_protection import refusal_for
from pgherd.plan.deletion.tear_down import unconfirmed
from pgjobs.keys import CONTROLLER

NAMESPACE_CONTROLLER = "system:serviceaccount:kube-system:namespace-controller"
"""Empties deleted namespaces. Refusing it would protect nothing, because pods and volumes are deleted anyway."""
CLUSTER = "postgresql"


@dataclass(frozen=True)
class Verdict:
    """``refusal`` is empty when the change is allowed; ``code`` is its HTTP status."""

    refusal: str = ""
    code: int = 0
    reason: str = ""
    warnings: Sequence[str] = ()


@dataclass(frozen=True)
class Policy:
    """``controller_id`` is that of this operator; ``today`` the date in UTC, ``YYYY-MM-DD``."""

    config: OperatorConfiguration
    controller_id: str
    today: str


def answer(review: Mapping[str, Any], policy: Policy) -> dict[str, Any]:
    """An ``AdmissionReview`` with a request → one with the response. Raises KeyError for anything else."""
    request = review["request"]
    verdict = judge(request, policy)
    response: dict[str, Any] = {"uid": request["uid"], "allowed": not verdict.refusal}
    if verdict.refusal:
        response["status"] = {"message": verdict.refusal, "code": verdict.code, "reason": verdict.reason}
    if verdict.warnings:
        response["warnings"] = list(verdict.warnings)
    return {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}


def judge(request: Mapping[str, Any], policy: Policy) -> Verdict:
    """Allow or reject the change."""
    new, old = request.get("object") or {}, request.get("oldObject") or {}
    known = new or old
    is_cluster = request["kind"]["kind"] == CLUSTER
    if is_cluster and _annotations(known).get(CONTROLLER, "") != policy.controller_id:
        return Verdict()
    if known["metadata"].get("deletionTimestamp"):
        return Verdict()
    if request["operation"] == "DELETE":
        user = (request.get("userInfo") or {}).get("username")
        return _deletion(old, policy) if is_cluster and user != NAMESPACE_CONTROLLER else Verdict()
    return _change(new, old, policy.config)


def _deletion(resource: Mapping[str, Any], policy: Policy) -> Verdict:
    if refusal := refusal_for(resource):
        return Verdict(refusal, 403, "Forbidden")
    name = resource["metadata"]["name"]
    blocked = unconfirmed(name, _annotations(resource), policy.config, policy.today)
    if blocked is None:
        return Verdict()
    keys = (policy.config.kubernetes.delete_annotation_date_key, policy.config.kubernetes.delete_annotation_name_key)
    marks = " ".join(f"{key}={value}" for key, value in zip(keys, (policy.today, name), strict=True) if key)
    fix = f"kubectl annotate --overwrite postgresql {name} {marks}"
    return Verdict(f"{subject_of(resource, CLUSTER)}: {blocked}; to confirm it: {fix}", 403, "Forbidden")


def _change(new: Mapping[str, Any], old: Mapping[str, Any], config: OperatorConfiguration) -> Verdict:
    if old and _content(new) == _content(old):
        return Verdict()
    subject = subject_of(new, str(new["kind"]))
    found = _check(new, config, created=bool(old))
    previous = _check(old, config, created=True) if old and found.faults else Validation()
    faults = [fault for fault in found.faults if fault not in previous.faults]
    if faults:
        return Verdict(str(ManifestError(subject, faults)), 422, "Invalid")
    return Verdict(warnings=[str(fault) for fault in (*found.faults, *found.skipped, *found.warnings, *found.notes)])


def _check(obj: Mapping[str, Any], config: OperatorConfiguration, *, created: bool) -> Validation:
    return validate_object(Document(obj, {}), config, created=created)


def _content(obj: Mapping[str, Any]) -> dict[str, Any]:
    """Return the object without its metadata and status."""
    return {key: value for key, value in obj.items() if key not in ("metadata", "status")}


def _annotations(obj: Mapping[str, Any]) -> Mapping[str, str]:
    return obj["metadata"].get("annotations") or {}
