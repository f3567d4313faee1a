"""Request bodies as on a real API server: JSON everywhere, YAML where allowed, and nothing else."""

from __future__ import annotations

import json

import pytest

from tests.support.kube.kubeservers import KubeServer

APPLY, MERGE = "application/apply-patch+yaml", "application/merge-patch+json"
YAML = """
apiVersion: v1
kind: ConfigMap
metadata: {name: one}  # a comment, which JSON has not
data:
  a: x
"""
JSON = json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "one"}, "data": {"a": "x"}})


def patch(kube: KubeServer, namespace: str, text: str, kind: str) -> tuple[int, dict[str, object]]:
    path = f"/api/v1/namespaces/{namespace}/configmaps/one?fieldManager=test"
    answer = kube.call("PATCH", path, text, Content_Type=kind)
    return answer.code, answer.body


@pytest.mark.parametrize("text", [YAML, JSON], ids=["yaml", "json"])
def test_an_apply_accepts_yaml_or_json(kube: KubeServer, namespace: str, text: str) -> None:
    code, made = patch(kube, namespace, text, APPLY)
    assert (code, made["data"]) == (201, {"a": "x"})


@pytest.mark.parametrize(
    ("text", "kind"), [("data: [", APPLY), ('{"data": ', APPLY), (YAML, MERGE)], ids=["yaml", "json", "kind"]
)
def test_an_unreadable_body_is_refused(kube: KubeServer, namespace: str, text: str, kind: str) -> None:
    assert patch(kube, namespace, YAML, APPLY)[0] == 201
    code, refusal = patch(kube, namespace, text, kind)
    assert (code, refusal["reason"]) == (400, "BadRequest")
