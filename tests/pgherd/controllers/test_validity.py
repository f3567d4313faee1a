"""Manifests that pass the schema but are unusable: nothing is planned, and the status gives the reason."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pytest

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.api.types import PREVIEW_VERSIONS
from pgherd.observe.databases import Databases
from pgherd.plan.status.derive import derive_status
from pgherd.planning.passes import PlannedPass, plan_pass
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.worlds import LEADER, NOW, One, observed

NO_ACCESS = Databases(access=False)
PREFIX = {"enable_team_id_clustername_prefix": True}
SIDECAR = {"sidecars": [{"name": "exporter", "image": "example.org/exporter:1"}]}


async def ahead(*members: One, options: Mapping[str, Any] | None = None, **around: Any) -> PlannedPass:
    seen = observed(members, **around)
    return await plan_pass(seen, configuration(**(options or {})), NO_ACCESS, NOW)


def said(found: PlannedPass) -> tuple[str, str, str]:
    """Return the summary status, then the status, reason and message of ConfigurationValid."""
    status = derive_status(found.account(()), "2026-03-02T12:00:00Z")
    [one] = [one for one in status["conditions"] if one["type"] == "ConfigurationValid"]
    return status["PostgresClusterStatus"], f"{one['status']} {one['reason']}", one["message"]


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"users": {"Robert'); --": []}}, "is not a role name; no role of this cluster can be created"),
        ({"users": {"a": ["login", "nologin"]}}, "spec.users.a: has the flags LOGIN and NOLOGIN; keep one of them"),
        ({"initContainers": [{"name": "a"}]}, "spec.initContainers[0].image: is required; name an image"),
        ({"volume": {"size": "1e999Gi"}}, "spec.volume.size: is not a valid Kubernetes quantity"),
    ],
)
async def test_an_unusable_manifest_starts_nothing(spec: dict[str, Any], message: str) -> None:
    found = await ahead(spec=spec, was={}, without="everything")
    assert list(found.plan.steps) == []
    word, validity, told = said(found)
    assert (word, validity) == ("CreateFailed", "False Invalid")
    assert message in told


async def test_a_running_cluster_with_a_bad_manifest_is_left_as_it_is() -> None:
    found = await ahead(
        LEADER,
        spec={"users": {"a": ["login", "nologin"]}, "numberOfInstances": 1},
        was={"numberOfInstances": 1},
        status={"PostgresClusterStatus": "Running", "observedGeneration": 1},
    )
    assert list(found.plan.steps) == []
    assert said(found)[0] in ("UpdateFailed", "SyncFailed")


async def test_all_faults_are_reported_at_once() -> None:
    found = await ahead(spec={"users": {"A B": [], "c": ["login", "nologin"]}}, was={}, without="everything")
    told = said(found)[2]
    assert 'spec.users["A B"]' in told
    assert "spec.users.c" in told


async def test_a_cluster_with_an_invalid_name_is_not_managed() -> None:
    found = await ahead(options=PREFIX, spec={"teamId": "other"}, was={}, without="everything")
    assert list(found.plan.steps) == []
    word, validity, told = said(found)
    assert (word, validity) == ("Invalid", "False Invalid")
    assert "metadata.name: does not begin with the team" in told
    found = await ahead(options=PREFIX, without="everything")
    assert list(found.plan.steps)
    assert said(found)[0] == "Creating"


async def test_disabled_sidecars_block_only_the_creation_of_a_cluster() -> None:
    off = {"enable_sidecars": False}
    found = await ahead(options=off, spec=SIDECAR, was={}, without="everything")
    assert "spec.sidecars: are switched off by the operator" in said(found)[2]
    one = {"numberOfInstances": 1}
    found = await ahead(LEADER, options=off, spec={**SIDECAR, **one}, was={**SIDECAR, **one})
    assert isinstance(found.observed.manifest, Postgresql)


@pytest.mark.parametrize(
    ("spec", "reason", "message"),
    [
        ({"postgresql": {"version": "13"}}, "VersionPastEndOfLife", "is past its end of life"),
        *(({"postgresql": {"version": one}}, "Warnings", "tag ends in -preview") for one in PREVIEW_VERSIONS),
        ({"patroni": {"synchronous_mode_strict": True}}, "Warnings", "has no effect without synchronous_mode"),
        ({}, "Valid", ""),
    ],
)
async def test_a_working_manifest_can_have_warnings(spec: dict[str, Any], reason: str, message: str) -> None:
    found = await ahead(spec=spec, was={}, without="everything")
    word, validity, told = said(found)
    assert list(found.plan.steps)
    assert (word, validity) == ("Creating", f"True {reason}")
    assert message in told
