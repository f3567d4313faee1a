"""Effective values of every option in both forms, and the layers of defaults, compared with the specification."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from pgherd.api.configuration.compat import plain
from pgherd.api.configuration.configmap import parse_configmap
from pgherd.api.configuration.crd_form import default_configuration, overridden, parse_operator_configuration
from pgherd.api.configuration.operator_configuration import OperatorConfiguration, Origin
from pgherd.api.configuration.options import all_options, value_of
from pgherd.api.duration import parse_duration
from pgherd.api.reference.differences import DEFAULT_DIFFERENCES
from tests.pgherd.api.nodes import reference_options

SECTIONS = {option.section for option in all_options().values() if option.section}
FALLBACKS = sorted(path for path, option in all_options().items() if option.defaults.fallback)


def configuration(**keys: Any) -> OperatorConfiguration:
    return parse_operator_configuration({"metadata": {"name": "test"}, "configuration": keys})


FORMS = {
    "default_configmap": [default_configuration(), parse_configmap({})],
    "default_crd": [configuration(**{section: {} for section in SECTIONS})],
    "default_crd_group_absent": [configuration()],
}


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("path", sorted(reference_options()))
def test_defaults_of_every_option(path: str, form: str) -> None:
    record = reference_options()[path]
    want = record[form]
    if form == "default_crd_group_absent" and "." not in path:
        want = record["default_crd"]
    if record["type"] == "duration":
        want = parse_duration(want)
    if path == "kubernetes.infrastructure_roles_secrets":
        want = []
    # The Zalando operator leaves these options empty only if their section is missing.
    is_listed = any(entry.concerns(path) for entry in DEFAULT_DIFFERENCES)
    differs = is_listed and (form == "default_crd_group_absent" or not path.startswith("kubernetes."))
    for config in FORMS[form]:
        value = value_of(config, path)
        value = value if isinstance(value, timedelta) else plain(value)
        assert (value != want) if differs else (value == want)


def test_the_list_is_complete() -> None:
    assert set(all_options()) - set(reference_options()) == {
        "backup_proof_schedule",
        "enable_backup_proof",
        "enable_server_certificates",
        "etcd_api_version",
        "etcd_ca_secret",
        "etcd_client_certificate_secret",
        "etcd_credentials_secret",
        "etcd_key_prefix",
        "kubernetes.enable_last_copy_deletion",
        "kubernetes.enable_network_policies",
        "kubernetes.network_policy_clients",
        "kubernetes.network_policy_operators",
        "kubernetes.node_drain_taints",
        "kubernetes.pod_ids_from_platform",
        "connection_pooler.connection_pooler_mount_token",
        "kubernetes.pod_security_restricted",
        "kubernetes.require_namespace_consent",
        "maintenance_window_operations",
        "max_updating_clusters",
        "logical_backup.logical_backup_format",
    }
    assert set(reference_options()) <= set(all_options())
    assert len(all_options()) == 207
    assert sum(option.defaults.configmap for option in all_options().values()) == 206
    assert sum(option.defaults.crd for option in all_options().values()) == 206


def test_option_states_match_the_zalando_operator() -> None:
    words = {"active": "active", "deprecated": "deprecated"}
    for path, record in reference_options().items():
        if path != "repair_period":  # pgherd uses a separate timer
            assert all_options()[path].defaults.state.value == words.get(record["status"], "no effect")


@pytest.mark.parametrize("path", FALLBACKS)
def test_an_empty_value_of_these_options_counts_as_absent_in_the_crd_form(path: str) -> None:
    option = all_options()[path]
    default = option.defaults.missing
    if {"enum", "pattern", "minimum"} & set(reference_options()[path]["constraints"]):
        return  # the schema refuses an empty value
    durations = reference_options()[path]["type"] == "duration"
    empty: Any = "0s" if durations else type(default)()
    given = {option.section: {option.key: empty}} if option.section else {option.key: empty}
    config = configuration(**given)
    assert plain(value_of(config, path)) == plain(value_of(configuration(), path))
    assert config.origins[path] is Origin.EMPTY_REPLACED


def test_the_number_of_fallbacks() -> None:
    assert len(FALLBACKS) == 50


def test_explicit_false_and_zero_are_kept() -> None:
    config = configuration(kubernetes={"spilo_allow_privilege_escalation": False}, max_instances=0)
    assert config.kubernetes.spilo_allow_privilege_escalation is False
    assert config.max_instances == 0


def test_origins() -> None:
    config = configuration(workers=3, users={"super_username": "root", "replication_username": ""})
    assert config.origins["workers"] is Origin.GIVEN
    assert config.origins["users.super_username"] is Origin.GIVEN
    assert config.origins["users.replication_username"] is Origin.EMPTY_REPLACED
    assert config.origins["users.password_rotation_interval"] is Origin.SCHEMA_DEFAULT
    assert "kubernetes.pod_role_label" not in config.origins
    assert config.source == "OperatorConfiguration test"


def test_overrides_from_outside() -> None:
    config = overridden(configuration(workers=3), {"kubernetes.watched_namespace": "*", "repair_period": "1m"})
    assert config.kubernetes.watched_namespace == "*"
    assert config.repair_period == timedelta(minutes=1)
    assert config.workers == 3
    assert config.origins["kubernetes.watched_namespace"] is Origin.OVERRIDDEN
    assert config.origins["workers"] is Origin.GIVEN


def test_the_crd_form_has_at_least_two_pooler_pods() -> None:
    config = configuration(connection_pooler={"connection_pooler_number_of_instances": 1})
    assert config.connection_pooler.connection_pooler_number_of_instances == 2
    assert config.origins["connection_pooler.connection_pooler_number_of_instances"] is Origin.RAISED
    text = parse_configmap({"connection_pooler_number_of_instances": "1"})
    assert text.connection_pooler.connection_pooler_number_of_instances == 1
