"""A cluster's history on a server that limits the size of ConfigMaps."""

from __future__ import annotations

import base64
from dataclasses import replace

from pgherd.controllers.historian import Historian
from pgherd.controllers.write_pauses import WritePauses
from pgherd.history.pages import history_of, load
from pgherd.kube.caches import Scope
from pgherd.kube.client import connect
from pgherd.kube.resources import CONFIG_MAPS, POSTGRESQLS
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.kube.conftest import new_namespace, serve_postgresqls
from tests.pgherd.kube.following import caches_of
from tests.pgherd.kube.manifests import config_map
from tests.pgherd.kube.observations import looked
from tests.pgherd.kube.resources import postgresql, remembering
from tests.pgherd.plan.worlds import LEADER
from tests.support.kube.kubeservers import KubeServer

PAGES = [f"entries-{number:06d}" for number in range(1, 202, 20)]


async def test_a_record_that_outgrows_its_config_map_loses_its_older_half(schemaless_server: KubeServer) -> None:
    kube = await connect(schemaless_server.kubeconfig)
    await serve_postgresqls(kube)
    namespace = await new_namespace(kube)
    resource = await kube.create(POSTGRESQLS, postgresql("c", namespace))
    page = base64.b64encode(bytes((1 << 20) // len(PAGES))).decode()
    full = config_map(history_of("c"), namespace) | {"binaryData": dict.fromkeys(PAGES, page)}
    del full["metadata"]["ownerReferences"]  # of another cluster
    await kube.create(CONFIG_MAPS, full)
    async with caches_of(kube, Scope((namespace,), (CONFIG_MAPS,))) as (caches, _):
        historian = Historian(remembering(kube, caches), caches, WritePauses(caches))
        ahead = looked(resource, [LEADER], live=1, spec={"numberOfInstances": 2})
        assert ahead.plan.effects
        await historian.begin(replace(ahead, observed=replace(ahead.observed, key=resource.key)), configuration())
        assert historian.trouble(resource.key) is None
    stored = await kube.get(CONFIG_MAPS.whole().at(namespace, history_of("c")))
    assert len(load(stored["data"]).entries) == 1
    assert sorted(stored["binaryData"]) == PAGES[6:]
    await kube.close()
