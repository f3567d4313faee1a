from __future__ import annotations

import shutil
from collections.abc import Iterator

import pytest

from tests.pgherd_instance import api_server
from tests.pgherd_instance.pods import Pods, running
from tests.support.host.scratch import scratch_folder


@pytest.fixture(scope="module")
def api(request: pytest.FixtureRequest) -> Iterator[api_server.ApiServer]:
    """localkube, unless the test asks for another function of ``api_server``."""
    kind = getattr(request, "param", "localkube")
    # The pods' user must read the kubeconfig, and cannot enter pytest's own folder.
    folder = scratch_folder("pgi-api-")
    folder.chmod(0o755)
    try:
        with getattr(api_server, kind)(folder) as api:
            yield api
    finally:
        shutil.rmtree(folder)


@pytest.fixture
def pods(api: api_server.ApiServer) -> Iterator[Pods]:
    with running(api) as pods:
        yield pods


@pytest.fixture
def with_sampler(monkeypatch: pytest.MonkeyPatch) -> None:
    """Run the sampler in this test's pods. Other pods omit it, because each start costs 0.4 s of CPU."""
    monkeypatch.setenv("PGHERD_SAMPLER", "true")
