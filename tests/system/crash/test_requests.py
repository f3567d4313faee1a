"""Counts the API requests for a new cluster, so that they do not grow unnoticed."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from pgherd.kube.connection import Connection
from tests.system.crash.stage import Stage, stage

pytestmark = pytest.mark.system

REQUESTS = {
    "GET ServiceAccount": 2,
    "GET RoleBinding": 2,
    "POST ServiceAccount": 1,
    "POST RoleBinding": 1,
    "POST Secret": 3,
    "POST ConfigMap": 1,  # the history
    "PATCH Service": 2,
    "PATCH PodDisruptionBudget": 2,
    "PATCH StatefulSet": 2,  # the second records that the cluster has data
    "PATCH fields": 3,  # that step in the history, and the label of each claim without a backup
}
"""One request for each object. The two objects that a namespace's clusters share are read, created and read again.

Events and status updates are counted separately.
"""


@pytest.fixture
async def platform(tmp_path: Path) -> AsyncIterator[Stage]:
    async with stage(tmp_path) as made:
        yield made


async def test_each_object_of_a_new_cluster_is_one_request(platform: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    requests: Counter[str] = Counter()
    send = Connection._send

    async def counted(self: Connection, call: Any) -> Any:
        verb = call.action.split()[0]
        if verb in ("get", "create", "apply", "patch"):
            kind = "status" if call.path.endswith("/status") else call.action.split()[1]
            requests[f"{call.method} {kind}"] += 1
        return await send(self, call)

    monkeypatch.setattr(Connection, "_send", counted)
    run = platform.run()
    run.create()
    await run.operate(run.settled)
    requests.pop("GET CustomResourceDefinition", None)
    assert requests.pop("PATCH status") <= 4
    # At most one for each Secret, Service, budget and StatefulSet. Only those of the same second are merged.
    assert requests.pop("POST Event", 0) <= 3 + 2 + 2 + 1
    assert requests == REQUESTS
