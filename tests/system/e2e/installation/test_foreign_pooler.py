"""A Deployment that has the pooler's name and labels, but another program, keeps no worker busy."""

from __future__ import annotations

import pytest

from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import eventually, platform

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_it_is_replaced_and_later_removed() -> None:
    with platform() as place:
        place.operator.start()
        cluster = Cluster(place.api, "acid-taken").create(numberOfInstances=1)
        cluster.wait_settled(members=1)
        name, image = f"{cluster.name}-pooler", cluster.pods()[cluster.primary()]["spec"]["containers"][0]["image"]
        labels = {"application": "db-connection-pooler", "cluster-name": cluster.name, "connection-pooler": name}
        labels |= {"spilo-role": "master", "team": "acid"}
        pod = {"containers": [{"name": "other", "image": image, "command": ["true"]}]}
        spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
        place.api.call(
            "POST", f"{place.apps}/deployments", {"metadata": {"name": name, "labels": labels}, "spec": spec}
        )

        def containers() -> set[str]:
            return {pod["spec"]["containers"][0]["name"] for pod in cluster.children("pods").values()}

        eventually(lambda: "other" in containers(), "the other program has a pod")
        for is_enabled, expected in ((True, {"postgres", "connection-pooler"}), (False, {"postgres"})):
            cluster.change(enableConnectionPooler=is_enabled)
            place.wait_idle()
            assert cluster.settled()
            eventually(lambda expected=expected: containers() == expected, f"only {expected} run")
