"""Commands choose among the configurations of several installations."""

from __future__ import annotations

import pytest

from pgherd.client.settings import UnclearSettings, of_cluster
from pgherd.kube.resources import OPERATOR_CONFIGURATIONS


async def test_the_configuration_that_watches_the_namespace_applies(server):
    for name, watched in (("first", "wiki,both"), ("second", "both, shop")):
        head = {"apiVersion": "acid.zalan.do/v1", "kind": "OperatorConfiguration"}
        options = {"configuration": {"kubernetes": {"watched_namespace": watched}}}
        await server.kube.create(
            OPERATOR_CONFIGURATIONS, {**head, "metadata": {"name": name, "namespace": "default"}, **options}
        )
    async with server.invocation.session() as session:
        assert (await of_cluster(session.in_namespace("shop"))).source == "OperatorConfiguration default/second"
        with pytest.raises(UnclearSettings):
            await of_cluster(session.in_namespace("both"))
