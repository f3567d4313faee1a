"""CPU and memory change while PostgreSQL keeps running, as forecast."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from pgjobs.keys import RESIZE
from tests.support.platform.clusters import Cluster
from tests.support.platform.comparison import compared
from tests.support.platform.platforms import Platform

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e-resize")]


def sized(cpu: str, memory: str) -> dict[str, Any]:
    return {"resources": {"requests": {"cpu": "20m", "memory": "100Mi"}, "limits": {"cpu": cpu, "memory": memory}}}


def limits(cluster: Cluster) -> list[dict[str, str]]:
    return [pod["status"]["containerStatuses"][0]["resources"]["limits"] for pod in cluster.pods().values()]


@pytest.mark.timeout(900)
def test_more_needs_no_restart_and_less_memory_does(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    with compared(shared, new_cluster(), **sized("1", "600Mi")) as comparison:
        cluster = comparison.cluster
        uids, started = cluster.uids(), cluster.ask("SELECT pg_postmaster_start_time()")
        comparison.make("more CPU and memory", sized("2", "900Mi"))
        assert limits(cluster) == [{"cpu": "2", "memory": "900Mi"}] * 2
        assert (cluster.uids(), cluster.ask("SELECT pg_postmaster_start_time()")) == (uids, started)
        assert (comparison.writer.cuts, comparison.reader.cuts) == (0, 0)
        assert cluster.ask("SHOW shared_buffers") == "120MB"

        comparison.make("less memory", sized("2", "500Mi"))
        assert not set(cluster.uids().values()) & set(uids.values())
        assert cluster.ask("SHOW shared_buffers") == "100MB"
        assert not any(RESIZE in pod["metadata"]["annotations"] for pod in cluster.pods().values())
