"""The API server refuses the pod that would check a new image."""

from __future__ import annotations

import pytest

from pgherd.act.template_check import check_template
from pgherd.facts.records.template_check import recorded
from pgherd.kube.client import Kube
from pgherd.kube.resources import POSTGRESQLS
from pgherd.plan.check_steps import CheckTemplate
from tests.pgherd.desired.contexts import manifest
from tests.pgherd.kube.conftest import Server, new_namespace, serve_postgresqls


@pytest.mark.parametrize("is_needed", [False, True])
async def test_only_a_needed_result_holds_the_change(local: Server, local_kube: Kube, is_needed: bool) -> None:
    await serve_postgresqls(local_kube)
    namespace = await new_namespace(local_kube)
    metadata = {"name": "acid-demo", "namespace": namespace}
    await local_kube.create(POSTGRESQLS, {**manifest(), "metadata": metadata})
    local.faults.add("status", verb="create", resource="pods", code=403, message="not granted")
    pods = ({"apiVersion": "v1", "kind": "Pod", "metadata": metadata},)
    step = CheckTemplate(
        reason="", cluster="acid-demo", namespace=namespace, pods=pods, digest="0a", is_needed=is_needed
    )
    await check_template(local_kube, step)
    record = recorded(await local_kube.get(POSTGRESQLS.at(namespace, "acid-demo")), "0a")
    assert "not granted" in (record.refused if is_needed else record.unchecked)
    assert not record.has_failed
