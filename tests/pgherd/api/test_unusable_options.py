"""Operator settings that parse but would break every cluster."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.api.configuration.checks import unusable_options
from pgherd.api.configuration.crd_form import default_configuration, overridden
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import validate_object


def test_the_defaults_work() -> None:
    assert unusable_options(default_configuration()) == []


@pytest.mark.parametrize(
    ("option", "value", "words"),
    [
        ("kubernetes.secret_name_template", "{role}.{cluster}.login", "unknown placeholder {role}"),
        ("kubernetes.secret_name_template", "{username}.login", "add {cluster}"),
        ("kubernetes.secret_name_template", "{cluster}.login", "add {username}"),
        ("kubernetes.secret_name_template", "{cluster}/{username}", "does not produce a valid name"),
        ("kubernetes.secret_name_template", "{cluster}.{username}.login", ""),
        ("kubernetes.pdb_name_format", "ferry-budget", "add {cluster}"),
        ("kubernetes.pdb_name_format", "postgres-%s-{cluster}", "does not produce a valid name"),
        ("load_balancer.master_dns_name_format", "{cluster}.{zone}", "unknown placeholder {zone}"),
        ("load_balancer.replica_dns_name_format", "db.{hostedzone}", "add {cluster}"),
        ("load_balancer.master_legacy_dns_name_format", "", ""),
        ("kubernetes.toleration", {"database": "key:dedicated,operator:Equal"}, "unknown field database"),
        ("kubernetes.toleration", {"key": "a", "operator": "Equals"}, "write Exists, Equal"),
        ("kubernetes.toleration", {"key": "a", "effect": "NoScheduling"}, "write NoSchedule"),
        ("kubernetes.toleration", {"key": "a", "operator": "Exists", "value": "b"}, "operator: Equal"),
        ("kubernetes.toleration", {"effect": "NoSchedule"}, "has no key"),
        ("kubernetes.toleration", {"operator": "Exists"}, ""),
        ("kubernetes.toleration", {"key": "a", "value": "b", "effect": "NoExecute"}, ""),
        ("kubernetes.cluster_labels", {"owner": "ferry crew"}, "an invalid label value"),
        ("kubernetes.cluster_labels", {"a b": "c"}, "an invalid label key"),
        ("kubernetes.cluster_labels", {"example.com/team": "a.b_c-d", "empty": ""}, ""),
        ("kubernetes.pod_role_label", "role of pod", "is not a valid label key"),
    ],
    ids=str,
)
def test_options_that_break_every_cluster(option: str, value: Any, words: str) -> None:
    found = unusable_options(overridden(default_configuration(), {option: value}))
    assert [fault.path for fault in found] == ([option] if words else [])
    assert all(words in str(fault) for fault in found)


def test_both_forms_of_the_configuration_are_checked() -> None:
    section = {"secret_name_template": "{role}.{cluster}"}
    custom = {"kind": "OperatorConfiguration", "configuration": {"kubernetes": section}}
    config_map = {"kind": "ConfigMap", "data": section | {"toleration": "database:key"}}
    faults = []
    for version, body in (("acid.zalan.do/v1", custom), ("v1", config_map)):
        found = validate_object(
            Document({"apiVersion": version, "metadata": {"name": "postgres-operator"}, **body}, {})
        )
        faults.append([fault.path for fault in found.faults])
    assert faults == [
        ["configuration.kubernetes.secret_name_template"],
        ["data.secret_name_template", "data.toleration"],
    ]
