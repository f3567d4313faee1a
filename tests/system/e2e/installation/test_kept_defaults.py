"""A plain cluster of 0.4.0 gets each default that cuts no client off, and keeps the others through a disaster."""

from __future__ import annotations

import json

import pytest

from tests.support.host.releases import VERSION_0_4
from tests.support.platform.clusters import Cluster, Writer, plain
from tests.support.platform.disasters import archive_of, power_cut, silence
from tests.support.platform.platforms import eventually, platform
from tests.system.e2e.commands import done
from tests.system.random_user.versions import CHECKOUT, release, run_operator

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("faults", "folders", "processes")]

OPTIONS = {"aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}
POOLED = {"connectionPooler": {"numberOfInstances": 1}, "backup": {"recover": True}}
KEPT = "kept from pgherd 0.4.0 or earlier"


def explained(place, cluster, field):
    facts = json.loads(done(place, "explain", field, "--cluster", cluster.name, "-o", "json"))
    return facts["value"], facts["valueOrigin"]


def pool_mode(cluster):
    (deployment,) = cluster.children("deployments", "apps/v1").values()
    variables = deployment["spec"]["template"]["spec"]["containers"][0]["env"]
    return next(one["value"] for one in variables if one["name"] == "CONNECTION_POOLER_MODE")


def test_a_cluster_of_0_4_is_updated_and_recovered():
    with platform(OPTIONS) as place:
        place.settings(enable_server_certificates=None)
        run_operator(place, release(place.home / "release", VERSION_0_4))
        cluster = Cluster(place.api, "acid-old")
        place.api.call("POST", cluster.resources, plain(cluster.name, **POOLED))
        cluster.wait_settled(members=2)
        assert not cluster.synchronous()
        pods = {name: pod["metadata"]["uid"] for name, pod in cluster.children("pods").items()}

        with Writer(cluster) as writer:
            writer.progress()
            run_operator(place, CHECKOUT)
            eventually(cluster.synchronous, "it is synchronous")
            cluster.wait_settled(members=2)
            writer.progress()
            assert not writer.lost()
        assert {name: pod["metadata"]["uid"] for name, pod in cluster.children("pods").items()} == pods
        assert explained(place, cluster, "connectionPooler.mode") == ("transaction", KEPT)
        assert explained(place, cluster, "enableServerCertificate") == ("false", KEPT)
        assert explained(place, cluster, "numberOfInstances") == ("2", "manifest")

        done(place, "backup", cluster.name, "--yes")
        archive = archive_of(place, cluster)
        with power_cut(place, cluster):
            done(place, "delete", cluster.name, "--yes")
            kinds = ("persistentvolumeclaims", "services", "secrets")
            eventually(lambda: not any(map(cluster.children, kinds)), "all is gone")
        silence(archive)
        place.api.call("POST", cluster.resources, plain(cluster.name, **POOLED))
        eventually(lambda: cluster.condition("Recovered").get("status") == "True", "it is recovered")
        eventually(lambda: pool_mode(cluster) == "transaction", "its pooler has the earlier mode")
        assert explained(place, cluster, "enableServerCertificate")[0] == "true"
