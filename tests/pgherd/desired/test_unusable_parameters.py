"""Values that PostgreSQL parses but cannot start with, in new and in running clusters."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.api.manifest.postgresql import Postgresql, parse_postgresql
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import validate_object
from pgherd.errors import ManifestError
from pgherd.planning.passes import require_usable
from tests.pgherd.desired.contexts import configuration, manifest
from tests.pgherd.plan.worlds import LEADER, REPLICA, lines, make_cluster, plan

MEMORY = {"requests": {"memory": "512Mi"}, "limits": {"memory": "512Mi"}}
PATH = "spec.postgresql.parameters."


def spec(parameters: dict[str, str], **others: Any) -> dict[str, Any]:
    return {"resources": MEMORY, "postgresql": {"version": "17", "parameters": parameters}, **others}


@pytest.mark.parametrize(
    ("parameters", "names"),
    [
        ({"max_wal_size": "24MB"}, ["max_wal_size"]),
        ({"max_wal_size": "31"}, ["max_wal_size"]),
        ({"min_wal_size": "20000kB"}, ["min_wal_size"]),
        ({"min_wal_size": "32MB", "max_wal_size": "1GB"}, []),
        ({"max_connections": "120", "superuser_reserved_connections": "120"}, ["superuser_reserved_connections"]),
        ({"max_connections": "100", "reserved_connections": "97"}, ["reserved_connections"]),
        ({"max_connections": "100", "reserved_connections": "96"}, []),
        ({"shared_buffers": "900GB"}, ["shared_buffers"]),
        ({"shared_buffers": "65536"}, ["shared_buffers"]),
        ({"shared_buffers": "128MB"}, []),
        ({"ssl": "no"}, ["ssl"]),
        ({"ssl": "on"}, []),
    ],
)
def test_a_value_that_breaks_a_new_cluster_is_a_fault(parameters: dict[str, str], names: list[str]) -> None:
    document = manifest(**spec(parameters))
    assert [fault.path for fault in validate_object(Document(document, {})).faults] == [PATH + name for name in names]
    if names:
        with pytest.raises(ManifestError, match=names[0]):
            require_usable(parse_postgresql(document), configuration(), created=False)
    require_usable(parse_postgresql(document), configuration(), created=True)


@pytest.mark.parametrize(
    ("zone", "fix"),
    [
        ("Europe/Berlni", "did you mean Europe/Berlin?"),
        ("europe/berlin", None),
        ("UTC+3", None),
        ("Nowhere/Land", "look at the view pg_timezone_names"),
    ],
)
def test_an_unknown_time_zone_is_a_warning(zone: str, fix: str | None) -> None:
    """The image may know a newer one. A running cluster asks its primary."""
    found = validate_object(Document(manifest(**spec({"TimeZone": zone})), {}))
    assert [fault.fix for fault in found.warnings] == ([fix] if fix else [])
    assert found.faults == ()


def test_segments_of_another_size_and_huge_pages_count() -> None:
    large = spec({"max_wal_size": "100MB"}, patroni={"initdb": {"wal-segsize": "64"}})
    assert validate_object(Document(manifest(**large), {})).faults[0].fix == "write at least 128MB"
    pages = {"limits": {"memory": "512Mi", "hugepages-2Mi": "2Gi"}}
    assert not validate_object(Document(manifest(**spec({"shared_buffers": "2GB"}) | {"resources": pages}), {})).faults


@pytest.mark.parametrize(
    "parameters",
    [
        {"max_wal_size": "24MB"},
        {"shared_buffers": "900GB"},
        {"ssl": "off"},
        {"shared_buffers": "200M"},
        {"lock_timeout": "banana"},
    ],
    ids=str,
)
def test_a_running_cluster_keeps_its_value_and_applies_the_other_changes(parameters: dict[str, str]) -> None:
    usable = {"shared_buffers": "100MB", "work_mem": "4MB", "lock_timeout": "5s"}
    was, members = spec(usable), [LEADER, REPLICA]
    assert lines(plan(members, spec=spec(usable | parameters), was=was)) == []
    desired = spec(usable | {"work_mem": "8MB"} | parameters)
    assert lines(plan(members, spec=desired, was=was), "configuration")[0].startswith(
        "patch dynamic configuration (postgresql.parameters.work_mem)"
    )
    [fault] = make_cluster(members, spec=desired, was=was).context.verdicts.refused_settings
    assert fault.path == PATH + next(iter(parameters))
    assert fault.fix.startswith("the cluster keeps its current value")


def test_values_in_the_pods_are_held_back_while_patroni_does_not_answer() -> None:
    was, members = spec({"shared_buffers": "100MB"}), [LEADER, REPLICA]
    around = {"was": was, "patroni": "no route to the pod"}
    assert lines(plan(members, spec=spec({"shared_buffers": "900GB"}), **around), "pods") == []


def test_a_cluster_that_runs_with_such_a_value_is_left_as_it_is() -> None:
    running = spec({"shared_buffers": "600MB", "ssl": "off", "work_mem": "64M"})
    cluster = make_cluster([LEADER, REPLICA], spec=running, was=running)
    assert cluster.context.verdicts.refused_settings == ()
    assert lines(plan([LEADER, REPLICA], spec=running, was=running)) == []


@pytest.mark.parametrize("parameters", [{"max_wal_size": "24MB"}, {"shared_buffers": "900GB"}, {"ssl": "off"}])
def test_a_replaced_statefulset_changes_no_pod_and_no_held_value(parameters: dict[str, str]) -> None:
    """A larger ``spec.volume.size`` replaces the StatefulSet. For one pass, only the pods show the current values."""
    usable, members = {"shared_buffers": "100MB", "max_wal_size": "1GB"}, [LEADER, REPLICA]
    replaced = ["StatefulSet/acid-demo"]
    for was in (usable, usable | parameters):
        around = {"spec": spec(usable | parameters), "was": spec(was), "without": replaced}
        cluster = make_cluster(members, **around)
        assert isinstance(cluster.observed.manifest, Postgresql)
        require_usable(cluster.observed.manifest, cluster.config, created=cluster.observed.is_created)
        assert lines(plan(members, **around)) == ["create StatefulSet/acid-demo (it does not exist)"]
