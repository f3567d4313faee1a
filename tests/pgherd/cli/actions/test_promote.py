"""``pgherd promote`` keeps waiting while the operator replaces the leader's pod."""

from __future__ import annotations

from pgherd.cli.actions.promote import _is_in_recovery
from pgherd.client.session import Session
from pgherd.kube.resources import PODS
from tests.pgherd.cli.servers import Server


async def test_a_pod_that_is_gone_or_has_no_container_is_no_error(server: Server) -> None:
    session = Session(server.kube, "default")
    assert await _is_in_recovery(session, "acid-b-0", "postgres") == ""
    metadata, spec = {"name": "acid-b-0", "namespace": "default"}, {"containers": [{"name": "other", "image": "any"}]}
    await server.kube.create(PODS, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    assert await _is_in_recovery(session, "acid-b-0", "postgres") == ""
