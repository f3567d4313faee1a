"""``pgherd advise`` does not offer to drop the slot that a switch between clusters has moved."""

from __future__ import annotations

import json

import yaml

from pgherd.client.session import Session
from pgherd.client.views.care import _owners
from pgherd.kube.resources import CONFIG_MAPS, POSTGRESQLS
from pgjobs.writer import Record, as_patch
from tests.pgherd.cli.servers import ROOT, Server


async def test_the_previous_source_owns_the_moved_slot(server: Server) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    spec = {**manifest["spec"], "standby": {"standby_host": "acid-b"}}
    await server.kube.create(
        POSTGRESQLS, {**manifest, "metadata": {"name": "acid-a", "namespace": "default"}, "spec": spec}
    )
    session, source = Session(server.kube, "default"), {"metadata": {"name": "acid-b"}, "spec": {}}
    assert (await _owners(session, source)).standbys == {}

    stored = {"config": json.dumps(as_patch(Record("a", slot="twin")))}
    metadata = {"name": "acid-a-config", "namespace": "default", "annotations": stored}
    await server.kube.create(CONFIG_MAPS, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
    assert (await _owners(session, source)).standbys == {"twin": "acid-a"}
