"""``pgherd validate`` and ``pgherd apply`` agree on ``null`` in any field, for new and for existing objects."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from typing import Any

import pytest

from pgherd.api.crd import crds
from pgherd.client.manifests.apply import send
from pgherd.client.manifests.line_numbers import Document
from pgherd.client.manifests.validation import validate_object
from pgherd.controllers.registration import register
from pgherd.errors import PgherdError
from pgherd.kube.client import Kube
from tests.pgherd.api.manifests import full
from tests.pgherd.kube.conftest import new_namespace

Path = tuple[str | int, ...]
ACID = {"apiVersion": "acid.zalan.do/v1"}
METADATA = {"name": "acid-nulls", "labels": {"a": "b"}, "annotations": {"c": "d"}}
SMALL = {
    "teamId": "acid",
    "numberOfInstances": 1,
    "volume": {"size": "1Gi", "storageClass": "fast"},
    "postgresql": {"version": "18", "parameters": {"work_mem": "8MB"}},
    "resources": {"limits": {"cpu": "1"}},
    "users": {"app": ["login"]},
    "podAnnotations": {"note": "text"},
    "tolerations": [{"key": "database", "operator": "Exists"}],
}
OBJECTS = {
    "cluster": {"kind": "postgresql", "spec": SMALL},
    "configuration": {
        "kind": "OperatorConfiguration",
        "configuration": {"workers": 2, "kubernetes": {"cluster_labels": {"a": "b"}}},
    },
    "team": {
        "kind": "PostgresTeam",
        "spec": {"additionalMembers": {"acid": ["ann"]}, "additionalTeams": {"acid": ["dba"]}},
    },
}


def paths(value: Any, at: Path = ()) -> Iterator[Path]:
    for key, child in value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ():
        if (*at, key) not in (
            ("apiVersion",),
            ("kind",),
            ("metadata",),
            ("metadata", "name"),
            ("metadata", "namespace"),
        ):
            yield (*at, key)
        yield from paths(child, (*at, key))


def with_null(manifest: dict[str, Any], path: Path) -> dict[str, Any]:
    changed = parent = copy.deepcopy(manifest)
    for key in path[:-1]:
        parent = parent[key]  # type: ignore[index]
    parent[path[-1]] = None  # type: ignore[index]
    return changed


@pytest.fixture
def real_server() -> str:
    return "kubernetes_server"


async def refusal(kube: Kube, manifest: dict[str, Any]) -> str:
    try:
        await send(kube, manifest, dry_run=True)
    except PgherdError as error:
        return str(error)
    return ""


@pytest.mark.parametrize("name", [*OBJECTS, pytest.param("every field", marks=pytest.mark.long)])
async def test_a_null_that_is_valid_can_be_applied(kube: Kube, name: str) -> None:
    await register(kube, crds())
    metadata = {**METADATA, "namespace": await new_namespace(kube)}
    manifest = {**ACID, **OBJECTS.get(name, full()), "metadata": metadata}
    known = validate_object(Document(manifest, {})).faults
    valid = [
        (path, changed)
        for path in paths(manifest)
        if set(validate_object(Document(changed := with_null(manifest, path), {})).faults) <= set(known)
    ]
    assert valid
    refused = {("new", path): await refusal(kube, changed) for path, changed in valid}
    await send(kube, manifest)
    refused |= {("existing", path): await refusal(kube, changed) for path, changed in valid}
    assert "\n".join(f"{case}: {message}" for case, message in refused.items() if message) == ""


def test_validation_warns_of_a_null_that_other_programs_would_send() -> None:
    manifest = {**ACID, **OBJECTS["cluster"], "metadata": METADATA}

    def warned(*path: str) -> list[str]:
        warnings = validate_object(Document(with_null(manifest, path), {})).warnings
        return [warning.path for warning in warnings if "server-side" in warning.problem]

    assert warned("spec", "postgresql", "parameters") == ["spec.postgresql.parameters"]
    assert warned("spec", "users", "app") == []
