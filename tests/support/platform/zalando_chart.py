"""A stand-in for the Zalando operator's Helm chart and CRDs, written from spec api 6 and spec deployment 2.1 and 2.4.

It has the names, labels, values and defaults of a release. Its Deployment runs no operator.
"""

from __future__ import annotations

import copy
from pathlib import Path
from typing import Any

import yaml

from pgherd.api.crd import crds
from pgherd.cli.helm_values.values import DEFAULTS, SECTIONS
from tests.pgherd.api.nodes import reference_options

NAME, RBAC = "postgres-operator", "rbac.authorization.k8s.io"
OPERATOR_IMAGE = "ghcr.io/zalando/postgres-operator"
_OWN, _FORMER = OPERATOR_IMAGE, "registry.opensource.zalan.do/acid"
_POOLER = f"{_FORMER}/pgbouncer:master-32"
TABLE = {
    "1.10.1": ("15:3.0-p1", f"{_FORMER}/pgbouncer:master-27", f"{_FORMER}/logical-backup:v1.10.1", "11", "15", "off"),
    "1.11.0": ("16:3.2-p2", _POOLER, f"{_FORMER}/logical-backup:v1.11.0", "12", "16", "off"),
    "1.12.2": ("16:3.2-p3", _POOLER, f"{_OWN}/logical-backup:v1.12.2", "12", "16", "off"),
    "1.13.0": ("16:3.3-p1", _POOLER, f"{_OWN}/logical-backup:v1.13.0", "12", "16", "manual"),
    "1.14.0": ("17:4.0-p2", _POOLER, f"{_OWN}/logical-backup:v1.13.0", "13", "17", "manual"),
    "1.15.1": ("17:4.0-p3", _POOLER, f"{_OWN}/logical-backup:v1.15.1", "13", "17", "manual"),
    "2.0.1": ("18:4.1-p2", f"{_OWN}/pgbouncer:v2.0.1", f"{_OWN}/logical-backup:v2.0.1", "14", "18", "manual"),
    "2.0.2": ("18:4.1-p2", f"{_OWN}/pgbouncer:v2.0.2", f"{_OWN}/logical-backup:v2.0.2", "14", "18", "manual"),
    "2.0.3": ("18:4.1-p2", f"{_OWN}/pgbouncer:v2.0.3", f"{_OWN}/logical-backup:v2.0.3", "14", "18", "manual"),
}
"""Release → Spilo, the images of pooler and backup, the minimal and the target version, and the upgrade mode."""
ADDED_IN_2 = (
    "enable_maintenance_windows",
    "logical_backup_successful_jobs_history_limit",
    "logical_backup_failed_jobs_history_limit",
    "logical_backup_ttl_seconds_after_finished",
)
SCHEMA_DEFAULTS_OF_1 = {
    "enable_crd_validation": True,
    "kubernetes_use_configmaps": False,
    "users.password_rotation_user_retention": 180,
    "kubernetes.oauth_token_secret_name": "postgresql-operator",
    "load_balancer.enable_master_load_balancer": True,
    "teams_api.enable_teams_api": True,
    "aws_or_gcp.enable_ebs_gp3_migration": False,
    "aws_or_gcp.enable_ebs_gp3_migration_max_size": 1000,
}
_ALL_VERBS = ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"]
_CONFIGURATION = """\
{{- $options := deepCopy .Values.configGeneral }}
{{- range $group, $section := .Files.Get "sections.yaml" | fromYaml }}
{{- $_ := set $options $section (deepCopy (get $.Values $group)) }}
{{- end }}
{{- $_ := set $options.kubernetes "pod_service_account_name" .Values.podServiceAccount.name }}
{{- $_ := merge $options.kubernetes (dict "oauth_token_secret_name" .Release.Name) }}
configuration: {{ toJson $options }}
"""


def _of_table(version: str) -> dict[str, dict[str, Any]]:
    spilo, pooler, backup, minimal, target, mode = TABLE[version]
    return {
        "configGeneral": {"docker_image": f"ghcr.io/zalando/spilo-{spilo}"},
        "configMajorVersionUpgrade": {
            "major_version_upgrade_mode": mode,
            "minimal_major_version": minimal,
            "target_major_version": target,
        },
        "configLogicalBackup": {"logical_backup_docker_image": backup},
        "configConnectionPooler": {"connection_pooler_image": pooler},
    }


def chart_defaults(version: str) -> dict[str, dict[str, Any]]:
    """Return the groups of options in the chart's values.yaml. No chart of 1.x lists Patroni's store."""
    groups = {group: {**values, **_of_table(version).get(group, {})} for group, values in DEFAULTS.items()}
    if version.startswith("2."):
        groups["configGeneral"]["kubernetes_use_configmaps"] = True
        return groups
    groups["configAwsOrGcp"]["enable_ebs_gp3_migration"] = False
    return {group: {key: one[key] for key in one if key not in ADDED_IN_2} for group, one in groups.items()}


def schema_defaults(version: str) -> dict[str, Any]:
    """Return option path → the default in the release's CRD, or None, for each option that the release has."""
    found = {path: one["default_crd_schema"] for path, one in reference_options().items() if one["crd_path"]}
    for group, values in _of_table(version).items():
        found |= {f"{SECTIONS[group]}.{key}".lstrip("."): value for key, value in values.items()}
    if version.startswith("2."):
        return found
    found |= SCHEMA_DEFAULTS_OF_1
    if version < "1.13":
        found["aws_or_gcp.additional_secret_mount_path"] = "/meta/credentials"
    return {path: default for path, default in found.items() if not path.endswith(ADDED_IN_2)}


def definitions(version: str) -> list[dict[str, Any]]:
    """Return the three CRDs. As in 1.x, a status may contain only strings."""
    found = copy.deepcopy(crds()[:3])
    for crd in found:
        (served,) = crd["spec"]["versions"]
        served["subresources"] = {"status": {}}
        served["additionalPrinterColumns"] = served.get("additionalPrinterColumns", [])[:5]
        properties = served["schema"]["openAPIV3Schema"]["properties"]
        properties["status"] = {"type": "object", "additionalProperties": {"type": "string"}}
        if "configuration" in properties:
            properties["configuration"] = _options(properties["configuration"], version)
    return found


def _options(ours: dict[str, Any], version: str) -> dict[str, Any]:
    schema: dict[str, Any] = {"type": "object", "properties": {}}
    for path, default in schema_defaults(version).items():
        section, _, key = path.rpartition(".")
        source, target = ours["properties"], schema["properties"]
        if section:
            source = source[section]["properties"]
            target = target.setdefault(section, {"type": "object", "properties": {}})["properties"]
        node = source.get(key) or {"type": "boolean" if isinstance(default, bool) else "integer"}
        target[key] = {name: value for name, value in node.items() if name != "default"}
        target[key] |= {} if default is None else {"default": default}
    return schema


def write_chart(folder: Path, version: str, container: dict[str, Any] | None = None) -> Path:
    """Write the chart, for a release named like it. ``container`` replaces fields of the operator's container."""
    chart = folder / NAME
    values = {**chart_defaults(version), "podServiceAccount": {"name": "postgres-pod"}}
    files = {
        "Chart.yaml": yaml.safe_dump({"apiVersion": "v2", "name": NAME, "version": version}),
        "values.yaml": yaml.safe_dump(values),
        "sections.yaml": yaml.safe_dump({group: section for group, section in SECTIONS.items() if section}),
        **{f"crds/{one['metadata']['name']}.yaml": "---\n" + yaml.safe_dump(one) for one in definitions(version)},
    }
    for number, manifest in enumerate(_objects(version, container or {})):
        options = _CONFIGURATION if manifest["kind"] == "OperatorConfiguration" else ""
        files[f"templates/{number}.yaml"] = yaml.safe_dump(manifest) + options
    for name, text in files.items():
        (chart / name).parent.mkdir(parents=True, exist_ok=True)
        (chart / name).write_text(text)
    return chart


def _objects(version: str, container: dict[str, Any]) -> list[dict[str, Any]]:
    selector = {"app.kubernetes.io/name": NAME, "app.kubernetes.io/instance": NAME}
    labels = {**selector, "helm.sh/chart": f"{NAME}-{version}"}
    pod = {
        "serviceAccountName": NAME,
        "terminationGracePeriodSeconds": 1,
        "containers": [{"name": NAME, "image": f"{OPERATOR_IMAGE}:v{version}", **container}],
    }
    template = {"metadata": {"labels": selector}, "spec": pod}
    binding = {
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": NAME},
        "subjects": [{"kind": "ServiceAccount", "name": NAME, "namespace": "{{ .Release.Namespace }}"}],
    }
    store = "configmaps" if version.startswith("2.") else "endpoints"
    rules_of_pods = [
        {"apiGroups": [""], "resources": [store], "verbs": _ALL_VERBS},
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list", "patch", "update", "watch"]},
        {"apiGroups": [""], "resources": ["services"], "verbs": ["create"]},
    ]
    deployment = {"replicas": 1, "selector": {"matchLabels": selector}, "template": template}
    parts: list[tuple[str, str, str, dict[str, Any]]] = [
        ("v1", "ServiceAccount", NAME, {}),
        (f"{RBAC}/v1", "ClusterRole", NAME, {"rules": []}),
        (f"{RBAC}/v1", "ClusterRole", "{{ .Values.podServiceAccount.name }}", {"rules": rules_of_pods}),
        (f"{RBAC}/v1", "ClusterRoleBinding", NAME, binding),
        ("scheduling.k8s.io/v1", "PriorityClass", f"{NAME}-pod", {"value": 1000000}),
        ("acid.zalan.do/v1", "OperatorConfiguration", NAME, {}),
        ("v1", "Service", NAME, {"spec": {"ports": [{"port": 8080}], "selector": selector}}),
        ("apps/v1", "Deployment", NAME, {"spec": deployment}),
    ]
    return [
        {"apiVersion": group, "kind": kind, "metadata": {"name": name, "labels": labels}, **content}
        for group, kind, name, content in parts
    ]
