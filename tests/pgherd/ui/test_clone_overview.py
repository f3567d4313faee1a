"""The Overview says when a temporary clone is deleted, and can postpone that."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import httpx2
import yaml

from pgherd.client.recovery.temporary_clone import expiry_annotations
from pgherd.facts.temporary_clone import expiry_of
from pgherd.kube.resources import POSTGRESQLS
from pgherd.ui.access import Access
from pgherd.ui.application import application
from tests.pgherd.cli.conftest import cluster, server
from tests.pgherd.cli.servers import ROOT, Server
from tests.pgherd.ui.doors import HERE, OpenDoor

__all__ = ["cluster", "server"]

PAGE = "/clusters/default/acid-minimal-cluster"


async def test_only_a_temporary_clone_gets_another_day(server: Server) -> None:
    app = Access(application(server.kube), {"console.example": HERE}, OpenDoor())
    browser = httpx2.AsyncClient(transport=httpx2.ASGITransport(app), base_url=HERE, headers={"origin": HERE})
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    manifest["spec"]["clone"] = {"cluster": "acid-shop"}
    await server.kube.create(POSTGRESQLS, manifest)
    ref = POSTGRESQLS.of(manifest)
    assert "is not a temporary clone" in (await browser.post(f"{PAGE}/extend")).text
    assert expiry_of((await server.kube.get(ref)).metadata.annotations) is None

    until = datetime.now(UTC).replace(microsecond=0) + timedelta(hours=3.5)
    await server.kube.patch(ref, {"metadata": {"annotations": expiry_annotations(until, is_ready=True)}})
    page = (await browser.get(PAGE)).text
    assert 'Temporary clone of <a href="/clusters/default/acid-shop">' in page
    assert "deleted with its data in 3 h" in page
    assert (await browser.post(f"{PAGE}/extend")).status_code == 303
    assert expiry_of((await server.kube.get(ref)).metadata.annotations) == until + timedelta(days=1)
