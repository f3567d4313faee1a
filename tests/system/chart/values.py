"""Sets of chart values, and access to the rendered objects."""

from __future__ import annotations

import tomllib
from typing import Any

from pgherd.api.configuration.configmap import parse_configmap
from pgherd.api.configuration.crd_form import parse_operator_configuration
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from tests.pgherd.api.scripts import ROOT

WATCHED = "configuration.kubernetes.watched_namespace"
EVERYTHING: dict[str, Any] = {
    "replicaCount": 3,
    "image.tag": "1.2.3",
    "imagePullSecrets": [{"name": "registry"}],
    "controllerID.create": True,
    "enableStreams": True,
    "rbac.createAggregateClusterRoles": True,
    "serviceAccount.annotations": {"a": "b"},
    "podPriorityClass.name": "databases",
    "extraArgs": ["--kubeqps", "20"],
    "extraEnvs": [{"name": "TZ", "value": "UTC"}],
    "deploymentAnnotations": {"a": "b"},
    "podAnnotations": {"a": "b"},
    "podLabels": {"a": "b"},
    "priorityClassName": "system-cluster-critical",
    "nodeSelector": {"a": "b"},
    "tolerations": [{"operator": "Exists"}],
    "affinity": {"nodeAffinity": {}},
    "topologySpreadConstraints": [],
    "apiTokenSecret": "token",
    "webhook.enabled": True,
    "service.annotations": {"a": "b"},
    "networkPolicy.from": [{"namespaceSelector": {"matchLabels": {"name": "monitoring"}}}],
    "networkPolicy.extraEgress": [{"ports": [{"port": 9000}]}],
    "configuration.kubernetes.enable_owner_references": True,
    "configuration.kubernetes.infrastructure_roles_secret_name": "roles",
    "configuration.kubernetes.pod_environment_configmap": "operators/environment",
}
CONSOLE: dict[str, Any] = {
    "console.enabled": True,
    "console.address": "https://pgherd.example.org:8443/",
    "console.signIn": {"issuer": "https://issuer.example.org", "clientID": "console"},
}
EVERYTHING_OF_CONSOLE: dict[str, Any] = {
    **CONSOLE,
    "console.readOnly": True,
    "console.signIn.clientSecret": "console",
    "console.signIn.authority": "issuer",
    "console.impersonate": {"groups": ["payments", "Data Science"], "users": ["ann@example.org"]},
    "console.service": {"type": "NodePort", "port": 8080, "nodePort": 30081, "annotations": {"a": "b"}},
    "console.ingress": {
        "enabled": True,
        "ingressClassName": "nginx",
        "annotations": {"a": "b"},
        "tls": [{"secretName": "console", "hosts": ["pgherd.example.org"]}],
    },
    "console.from": [{"namespaceSelector": {"matchLabels": {"name": "ingress"}}}],
    "console.podAnnotations": {"a": "b"},
}
VARIANTS: dict[str, dict[str, Any]] = {
    "as shipped": {},
    "everything": EVERYTHING,
    "config map": {"configTarget": "ConfigMap"},
    "endpoints": {"configuration.kubernetes_use_configmaps": False},
    "own namespace": {WATCHED: ""},
    "two namespaces": {WATCHED: "one,two", "enableStreams": True},
    "webhook": {"webhook.enabled": True, "webhook.certificateSecret": "given", "webhook.failurePolicy": "Fail"},
    "console": CONSOLE,
    "everything of the console": EVERYTHING_OF_CONSOLE,
    "console for two namespaces": {**EVERYTHING_OF_CONSOLE, WATCHED: "one,two"},
    "bare": {
        "rbac.create": False,
        "serviceAccount.create": False,
        "podPriorityClass.create": False,
        "networkPolicy.enabled": False,
        "podDisruptionBudget.enabled": False,
        "livenessProbe": None,
        "readinessProbe": None,
        "existingConfiguration": "mine",
    },
}


def one_of(objects: list[dict[str, Any]], kind: str, name: str = "") -> dict[str, Any]:
    (found,) = [one for one in objects if one["kind"] == kind and name in ("", one["metadata"]["name"])]
    return found


def configuration(objects: list[dict[str, Any]]) -> OperatorConfiguration:
    """Parse the rendered configuration as the operator does."""
    for one in objects:
        if one["kind"] == "OperatorConfiguration":
            return parse_operator_configuration(one)
        if one["kind"] == "ConfigMap":
            return parse_configmap(one["data"])
    raise AssertionError("no configuration")


def version() -> str:
    project: dict[str, Any] = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    return str(project["version"])
