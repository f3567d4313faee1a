"""Command-line assignments become merge patches."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.client.manifests.assignments import patch_of
from pgherd.errors import PgherdError


@pytest.mark.parametrize(
    ("assignment", "spec"),
    [
        ("volume.size=10Gi", {"volume": {"size": "10Gi"}}),
        ("spec.numberOfInstances=3", {"numberOfInstances": 3}),
        ("postgresql.version=18", {"postgresql": {"version": "18"}}),
        ("postgresql.parameters.a.b=1", {"postgresql": {"parameters": {"a.b": "1"}}}),
        ("patroni.slots.a.type=physical", {"patroni": {"slots": {"a": {"type": "physical"}}}}),
        ("preparedDatabases.a.defaultUsers=true", {"preparedDatabases": {"a": {"defaultUsers": True}}}),
        ("users.app=[createdb, login]", {"users": {"app": ["createdb", "login"]}}),
        ("serviceAnnotations.example.com/team=a=b", {"serviceAnnotations": {"example.com/team": "a=b"}}),
        ("sidecars-", {"sidecars": None}),
    ],
)
def test_an_assignment_is_a_patch(assignment: str, spec: dict[str, Any]) -> None:
    assert patch_of([assignment]) == {"spec": spec}


def test_several_assignments_are_merged_into_one_patch() -> None:
    assert patch_of(["volume.size=2Gi", "volume.iops=3000"]) == {"spec": {"volume": {"size": "2Gi", "iops": 3000}}}


@pytest.mark.parametrize(
    ("assignment", "message"),
    [
        ("volume.size", "FIELD=VALUE"),
        ("volume.sise=1Gi", "did you mean size?"),
        ("work_mem=64MB", r"write postgresql\.parameters\.work_mem"),
        ("numberOfInstances=many", "of type integer"),
        ("hibernated=1", "of type boolean"),
        ("sidecars.name=a", r"as a whole: sidecars=\[...\]"),
        ("tolerations=[", "not valid YAML"),
        ("allowedSourceRanges=", "allowedSourceRanges- to remove"),  # that would admit all clients
    ],
)
def test_meaningless_assignments_are_refused(assignment: str, message: str) -> None:
    with pytest.raises(PgherdError, match=message):
        patch_of([assignment])


def test_a_section_that_is_removed_gets_no_field() -> None:
    with pytest.raises(PgherdError, match="volume is already set as a whole"):
        patch_of(["volume-", "volume.size=1Gi"])
