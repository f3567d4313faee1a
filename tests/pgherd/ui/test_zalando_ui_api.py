"""Programs written for the Zalando UI get the shapes that they expect, and their updates keep other fields."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.errors import ManifestError, PgherdError
from pgherd.ui.zalando_api.settings import teams, ui_configuration
from pgherd.ui.zalando_api.summaries import base_backup, summary
from pgherd.ui.zalando_api.updates import check_name, patch_of

SPEC: dict[str, Any] = {
    "teamId": "acid",
    "numberOfInstances": 2,
    "volume": {"size": "1Gi", "storageClass": "fast"},
    "postgresql": {"version": "17", "parameters": {"jit": "off"}},
    "users": {"one": [], "two": ["superuser"]},
    "enableConnectionPooler": True,
    "enableMasterLoadBalancer": True,
    "resources": {"requests": {"cpu": "10m", "memory": "100Mi", "hugepages-2Mi": "4Mi"}, "limits": {"cpu": "500m"}},
}


def test_a_summary_is_that_of_the_specification() -> None:
    metadata = {"name": "acid-minimal-cluster", "namespace": "default", "uid": "u"}
    status = {"PostgresClusterStatus": "Running"}
    assert summary({"metadata": metadata, "spec": SPEC, "status": status}) == {
        "nodes": 2,
        "memory": "100Mi",
        "memory_limit": "",
        "cpu": "10m",
        "cpu_limit": "500m",
        "volume_size": "1Gi",
        "iops": 3000,
        "throughput": 125,
        "team": "acid",
        "namespace": "default",
        "name": "acid-minimal-cluster",
        "uid": "u",
        "namespaced_name": "default/acid-minimal-cluster",
        "full_name": "default/acid-minimal-cluster/u",
        "status": {"PostgresClusterStatus": "Running"},
        "num_elb": 1,
        "maintenance_windows": [],
    }


def test_a_base_backup_names_its_segments() -> None:
    backup = {"name": "base_000000010000000000000003", "finished": "2026-12-22T19:22:55+00:00", "timeline": 1}
    found = base_backup({**backup, "startLsn": "0/3000028", "finishLsn": "2/4000168", "uncompressedSize": 123})
    assert found["wal_segment_backup_start"] == "000000010000000000000003"
    assert found["wal_segment_backup_stop"] == "000000010000000200000004"
    assert (found["wal_segment_offset_backup_start"], found["wal_segment_offset_backup_stop"]) == (
        "00000028",
        "00000168",
    )


@pytest.mark.parametrize(
    ("desired", "patch"),
    [
        ({"postgresql": {"version": "18"}}, {"postgresql": {"version": "18"}}),
        ({"volume": {"size": "2Gi", "iops": None}}, {"volume": {"size": "2Gi"}}),
        ({"volume": {"size": "2Gi", "iops": "4000"}}, {"volume": {"size": "2Gi", "iops": 4000}}),
        ({"users": {"two": [], "new": []}}, {"users": {"one": None, "two": [], "new": []}}),
        ({"enableMasterLoadBalancer": False}, {"enableMasterLoadBalancer": None}),
        ({"numberOfInstances": 3, "dockerImage": "planted"}, {"numberOfInstances": 3}),
        ({"resources": {"limits": {"memory": "1Gi"}}}, {"resources": {"limits": {"memory": "1Gi"}}}),
        ({}, {}),
    ],
    ids=str,
)
def test_an_update_changes_only_its_fields(desired: dict[str, Any], patch: dict[str, Any]) -> None:
    assert patch_of(desired, SPEC) == patch


@pytest.mark.parametrize(
    "wrong", [{"numberOfInstances": "3"}, {"numberOfInstances": True}, {"volume": {"size": "10"}}, {"users": ["one"]}]
)
def test_unusable_values_are_named(wrong: dict[str, Any]) -> None:
    with pytest.raises(ManifestError, match=next(iter(wrong))):
        patch_of(wrong, SPEC)


def test_a_new_cluster_needs_a_name_and_a_namespace() -> None:
    check_name({"name": "acid-shop", "namespace": "default"})
    for metadata in ({"name": "a", "namespace": "default"}, {"name": "acid-shop"}, {}):
        with pytest.raises(ManifestError):
            check_name(metadata)


def test_variables_of_the_zalando_ui_apply() -> None:
    environment = {"COST_CORE": "0.1", "OPERATOR_UI_CONFIG": '{"docs_link": "https://docs.example"}', "TEAMS": '["a"]'}
    said = ui_configuration(environment, ["shop"], writes=False)
    assert (said["cost_core"], said["docs_link"], said["min_pods"]) == (0.1, "https://docs.example", 2)
    assert (said["namespaces"], said["read_only_mode"]) == (["shop"], True)
    assert (teams(environment, ["b"]), teams({}, ["b", ""])) == (["a"], ["b"])
    for name, value in (("OPERATOR_UI_CONFIG", "[]"), ("COST_CORE", "much")):
        with pytest.raises(PgherdError, match=name):
            ui_configuration({name: value}, [], writes=True)
