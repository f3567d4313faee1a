"""Commands say so when ``observedGeneration`` does not move, or when the cluster cannot start."""

from __future__ import annotations

import pytest

from pgherd.cli.operator_delay import reporting_delays
from pgherd.kube.resources import POSTGRESQLS
from tests.pgherd.cli.servers import Server
from tests.pgherd.kube.resources import cluster
from tests.support.host.polling import until

BEHIND = "the operator has processed generation 1 of the manifest, but not yet generation 2"


@pytest.fixture
async def changed(server: Server) -> None:
    ref = POSTGRESQLS.at("default", "acid-a")
    await server.kube.create(POSTGRESQLS, cluster("default", "acid-a"))
    status = {"PostgresClusterStatus": "Running", "observedGeneration": 1}
    await server.kube.patch(ref, {"status": status}, subresource="status")
    await server.kube.patch(ref, {"spec": {"numberOfInstances": 1}})


@pytest.mark.usefixtures("changed")
async def test_a_waiting_command_names_the_generation(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    printed: list[str] = []

    def is_said() -> bool:
        printed.extend(capsys.readouterr().err.split())
        return BEHIND in " ".join(printed)

    async with server.invocation.session() as session, reporting_delays(session, "acid-a", patience=0.01):
        await until(is_said)


@pytest.mark.usefixtures("changed")
async def test_status_says_that_it_describes_an_earlier_manifest(server: Server) -> None:
    ended = await server.pgherd("status", "acid-a")
    assert ended.code == 0
    assert BEHIND in " ".join(ended.err.split())


@pytest.mark.usefixtures("changed")
async def test_a_waiting_command_shows_why_the_pods_do_not_start(
    server: Server, capsys: pytest.CaptureFixture[str]
) -> None:
    error = "acid-a-0 is not healthy (PGVERSION: needs PostgreSQL 15, which is not installed)"
    degraded = {"type": "Degraded", "status": "True", "reason": "MembersUnhealthy", "message": error}
    status = {"observedGeneration": 2, "conditions": [{**degraded, "lastTransitionTime": "2026-03-02T12:00:00Z"}]}
    await server.kube.patch(POSTGRESQLS.at("default", "acid-a"), {"status": status}, subresource="status")
    printed: list[str] = []

    def is_said() -> bool:
        printed.extend(capsys.readouterr().err.split())
        return error in " ".join(printed)

    async with server.invocation.session() as session, reporting_delays(session, "acid-a", patience=0.01):
        await until(is_said)
