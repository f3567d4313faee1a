"""Exactly the permissions of the Zalando operator and its pods (spec deployment 2.4, the plain manifest)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import product
from typing import Any

from pgherd.kube.resources import RESOURCES
from tests.support.permissions.operator_account import OPERATOR, POD_ACCOUNT, Granted
from tests.support.permissions.rights import RBAC, Right

ALL = "create delete deletecollection get list patch update watch"
OPERATORS = (
    ("acid.zalan.do", "postgresqls postgresqls/status operatorconfigurations", ALL),
    ("acid.zalan.do", "postgresteams", "get list watch"),
    ("apiextensions.k8s.io", "customresourcedefinitions", "create get patch update"),
    ("", "events", "create get list patch update watch"),
    ("", "configmaps endpoints", ALL),
    ("", "secrets", "create delete get patch update"),
    ("", "nodes", "get list watch"),
    ("", "persistentvolumeclaims", "delete get list patch update"),
    ("", "persistentvolumes", "get list update"),
    ("", "pods", "delete get list patch update watch"),
    ("", "pods/exec", "create"),
    ("", "services", "create delete get patch update"),
    ("apps", "statefulsets deployments", "create delete get list patch update"),
    ("batch", "cronjobs", "create delete get list patch update"),
    ("", "namespaces", "get"),
    ("policy", "poddisruptionbudgets", "create delete get"),
    ("", "serviceaccounts", "get create"),
    (RBAC, "rolebindings", "get create"),
)
PODS = (
    ("", "configmaps endpoints", ALL),
    ("", "pods", "get list patch update watch"),
    ("", "services", "create"),
)
STREAMS = ("zalando.org", "fabriceventstreams", ALL)
"""Commented out in the plain manifest. Users of event streams add it."""


def reference_role(name: str, namespace: str, configuration: Mapping[str, Any], existing: str) -> Granted:
    """A replacement for :func:`tests.support.permissions.operator_account.render`."""
    pods = configuration.get("kubernetes", {}).get("pod_service_account_name", POD_ACCOUNT)
    subject = {"kind": "ServiceAccount", "name": name, "namespace": namespace}
    binding = {
        **_head(RBAC, "ClusterRoleBinding", name),
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": name},
        "subjects": [subject],
    }
    objects = [
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name, "namespace": namespace}},
        {**_head(RBAC, "ClusterRole", name), "rules": _rules((*OPERATORS, STREAMS))},
        {**_head(RBAC, "ClusterRole", pods), "rules": _rules(PODS)},
        binding,
    ]
    return Granted(name, pods, objects, exact=False)


def refused(granted: Granted) -> Iterable[Right]:
    """Return the requests that the operator might make and that these permissions refuse."""
    mine = granted.rights(OPERATOR)
    parts = {"pods": ("", "/exec", "/log"), "postgresqls": ("", "/status"), "operatorconfigurations": ("", "/status")}
    for resource in RESOURCES:
        for part, verb in product(parts.get(resource.plural, ("",)), ALL.split()):
            right = Right(resource.group, resource.plural + part, verb)
            if not any(one.covers(right) for one in mine):
                yield right


def _rules(rows: Iterable[tuple[str, str, str]]) -> list[dict[str, Any]]:
    return [
        {"apiGroups": [group], "resources": resources.split(), "verbs": verbs.split()}
        for group, resources, verbs in rows
    ]


def _head(group: str, kind: str, name: str) -> dict[str, Any]:
    return {"apiVersion": f"{group}/v1", "kind": kind, "metadata": {"name": name}}
