"""``pgherd clone`` and ``pgherd recover``."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime, timedelta

import pytest
import yaml

from pgherd.cli.polling import until
from pgherd.cli.recovery.clone import remove_for_refresh
from pgherd.client.recovery.temporary_clone import clone_manifest
from pgherd.kube.resources import POSTGRESQLS
from pgjobs.keys import CLONE_LIFETIME, CLONE_REFRESH, CLONE_UNTIL
from tests.pgherd.cli.servers import ROOT, Server

NAME = "acid-minimal-cluster"


async def create_cluster(server: Server) -> None:
    """Create the example cluster, and a clone that expires in one minute."""
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    source, now = await server.kube.create(POSTGRESQLS.whole(), manifest), datetime.now(UTC)
    await server.kube.create(POSTGRESQLS, clone_manifest(source, now, f"{NAME}-look", now + timedelta(minutes=1)))


@pytest.mark.system
@pytest.mark.parametrize(("words", "hours"), [("clone --ttl 8h", 8), ("clone", 2), ("clone --ttl 4h --no-wait -y", 4)])
async def test_the_ttl_sets_the_expiry_of_an_existing_clone(server: Server, words: str, hours: int) -> None:
    await create_cluster(server)
    before = datetime.now(UTC).replace(microsecond=0)
    ended = await server.pgherd(*words.split(), NAME)
    assert ended.code == 0, ended.err
    annotations = (await server.kube.get(POSTGRESQLS.at("default", f"{NAME}-look"))).metadata.annotations
    assert before <= datetime.fromisoformat(annotations[CLONE_UNTIL]) - timedelta(hours=hours) <= datetime.now(UTC)
    assert round(int(annotations[CLONE_LIFETIME]) / 3600) == hours, "the clone is not ready yet"


@pytest.mark.system
async def test_recover_copies_only_from_a_temporary_clone(server: Server) -> None:
    await create_cluster(server)
    ended = await server.pgherd("recover", NAME, "-t", "orders", "-d", "shop", "--from", NAME, "--dry-run", "-y")
    assert ended.code == 1
    assert f"{NAME} is not a temporary clone" in ended.err


@pytest.mark.system
async def test_an_interrupted_refresh_leaves_no_request_for_a_later_operator(server: Server) -> None:
    await create_cluster(server)
    ref = POSTGRESQLS.whole().at("default", f"{NAME}-look")

    async def request() -> str | None:
        return (await server.kube.get(ref))["metadata"]["annotations"].get(CLONE_REFRESH)

    async with server.invocation.session() as session:
        removal = asyncio.create_task(remove_for_refresh(session, await server.kube.get(ref)))
        await until(request, 100, "the refresh was not requested")
        removal.cancel()
        await asyncio.wait([removal])
    assert await request() is None
