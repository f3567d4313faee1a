"""The chart's values become the operator's configuration, in both forms."""

from __future__ import annotations

from typing import Any

import pytest
import yaml

from pgherd.api.configuration.options import all_options, value_of
from tests.system.chart.conftest import CHART, Helm
from tests.system.chart.values import configuration, one_of, version


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("replicas", 1),
        ("image.tga", "1"),
        ("networkPolicy.enable", True),
        ("configuration.kubernetes.watched_namespaces", "a"),
        ("configuration.kubernetes.spilo_runasuser", "root"),
        ("configuration.wokers", 4),
        ("configuration.sidecars", {"name": "a"}),
        ("configTarget", "CRD"),
        ("podDisruptionBudget.maxUnavailable", True),
    ],
)
def test_a_misspelt_value_is_refused(helm: Helm, key: str, value: Any) -> None:
    said = helm("template", "demo", str(CHART), *helm.given({key: value}), fails=True)
    assert key.rpartition(".")[2] in said


def test_every_option_is_a_value(helm: Helm) -> None:
    """The schema knows all options of an OperatorConfiguration, and null for each of them."""
    sections: dict[str, dict[str, Any]] = {}
    for option in all_options().values():
        if option.defaults.crd:
            sections.setdefault(option.section, {})[option.key] = None
    for section, options in sections.items():
        key = f"configuration.{section}" if section else "configuration"
        words = [word for name in options for word in ("--set-json", f"{key}.{name}=null")]
        helm("template", "demo", str(CHART), *words)


def test_the_configuration_follows_the_values(helm: Helm) -> None:
    shipped = yaml.safe_load((CHART / "values.yaml").read_text())["configuration"]
    config = configuration(helm.objects({}))
    for section, content in shipped.items():
        for key, value in content.items() if isinstance(content, dict) else ():
            assert value_of(config, f"{section}.{key}") == value
    assert config.docker_image == f"ghcr.io/pgherd/postgres:{version()}"
    assert config.logical_backup.logical_backup_docker_image == config.docker_image
    assert config.connection_pooler.connection_pooler_image == f"ghcr.io/pgherd/pooler:{version()}"
    assert config.kubernetes.pod_priority_class_name == "demo-pgherd-pod"


MANY: dict[str, Any] = {
    "workers": 3,
    "min_instances": -1,
    "resync_period": "10m",
    "kubernetes.spilo_runasuser": 1000650000,
    "kubernetes.cluster_labels": {"application": "spilo", "made-by": "pgherd"},
    "kubernetes.inherited_labels": ["team", "environment"],
    "kubernetes.toleration": {"key": "postgres", "operator": "Exists", "effect": "NoSchedule"},
    "kubernetes.persistent_volume_claim_retention_policy": {"when_deleted": "retain", "when_scaled": "delete"},
    "kubernetes.custom_pod_annotations": {"a": "b:c,d"},
    "kubernetes.master_pod_move_timeout": "20m",
    "postgres_pod_resources.default_cpu_limit": "2",
    "teams_api.postgres_superuser_teams": ["one", "two"],
    "teams_api.team_api_role_configuration": {"log_statement": "all"},
    "logical_backup.logical_backup_schedule": "30 00 * * *",
    "load_balancer.custom_service_annotations": {},
    "debug.debug_logging": False,
}


def test_both_forms_are_equivalent(helm: Helm) -> None:
    values = {f"configuration.{path}": value for path, value in MANY.items()}
    crd = configuration(helm.objects(values))
    flat = configuration(helm.objects(values | {"configTarget": "ConfigMap"}))
    for path in MANY:
        assert value_of(crd, path) == value_of(flat, path) or path.endswith("custom_pod_annotations"), path
    # A value with a separator keeps its quotes in this form (spec api 3.2); it does not become two.
    assert flat.kubernetes.custom_pod_annotations == {"a": '"b:c,d"'}
    assert value_of(crd, "kubernetes.spilo_runasuser") == 1000650000
    assert value_of(crd, "workers") == 3


@pytest.mark.parametrize(
    "value",
    [
        {"configuration.sidecars": [{"name": "a", "image": "b"}]},
        {"configuration.kubernetes.infrastructure_roles_secrets": [{"secretname": "a"}]},
    ],
    ids=["sidecars", "roles"],
)
def test_values_that_a_config_map_cannot_express_are_refused(helm: Helm, value: dict[str, Any]) -> None:
    given = helm.given(value | {"configTarget": "ConfigMap"})
    said = helm("template", "demo", str(CHART), *given, fails=True)
    assert "To fix: configTarget: OperatorConfigurationCRD" in said
    helm.objects(value)


def test_null_removes_a_default(helm: Helm) -> None:
    config = one_of(helm.objects({"configuration.kubernetes.pod_security_restricted": None}), "OperatorConfiguration")
    assert "pod_security_restricted" not in config["configuration"]["kubernetes"]
