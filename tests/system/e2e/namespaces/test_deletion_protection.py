"""Without admission policies, the resource of a protected cluster can disappear. Its database keeps serving."""

from __future__ import annotations

import pytest

from tests.support.kube import operation_objects
from tests.support.platform.clusters import Cluster, Writer, manifest
from tests.support.platform.disasters import CLAIMS, archive_of, silence
from tests.support.platform.platforms import eventually, platform
from tests.system.e2e.commands import command, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.needs("folders")]

SPEC = {"numberOfInstances": 1, "backup": {"recover": True}, "enableServerCertificate": True}
KINDS = (("pods",), (CLAIMS,), ("secrets",), ("services",), ("statefulsets", "apps/v1"))


def children(cluster):
    return {one["metadata"]["uid"] for kind in KINDS for one in cluster.children(*kind).values()}


def wait_backed_up(cluster):
    cluster.wait_settled(members=1)
    eventually(lambda: cluster.condition("BackedUp").get("status") == "True", "it has a backup")


@pytest.mark.parametrize(
    ("way", "finalizers"),
    [
        ("foreground", True),
        pytest.param("owner", False, marks=pytest.mark.long),
        pytest.param("invalid", False, marks=pytest.mark.long),
        pytest.param("operator down", True, marks=pytest.mark.long),
    ],
)
def test_a_deleted_resource_leaves_its_database_to_the_next_one(way, finalizers):
    options = {"enable_finalizers": finalizers, "enable_owner_references": True}
    options["persistent_volume_claim_retention_policy"] = {"when_deleted": "delete"}
    with platform({"kubernetes": options, "aws_or_gcp": {"wal_s3_bucket": "on-this-machine"}}) as place:
        place.operator.start()
        api, cluster, owned = place.api, Cluster(place.api, "acid-shop"), manifest("acid-shop", **SPEC)
        uid = api.call("POST", f"{place.core}/configmaps", {"metadata": {"name": "app"}})["metadata"]["uid"]
        owned["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "ConfigMap", "name": "app", "uid": uid}]
        api.call("POST", cluster.resources, owned)
        wait_backed_up(cluster)
        before, archives = children(cluster), [archive_of(place, cluster)]
        with Writer(cluster) as writer:
            operation_objects.begin(cluster, "Confirm", "once")
            operation_objects.ended(cluster, "once")
            command(place, "set", cluster.name, "deletionProtection=true")
            cluster.wait_settled(members=1)
            assert "first run: pgherd set -n default" in pgherd(place, "delete", cluster.name, "--yes").stderr
            delete(place, cluster, way)
            eventually(lambda: "apply its manifest again" in str(api.get(f"{place.core}/events")), "it warns")
            writer.progress()
        assert (api.find(cluster.path), children(cluster), writer.errors) == (None, before, [])

        assert "apply its manifest again" in pgherd(place, "status", cluster.name).stderr
        password = cluster.password("zalando")
        if api.find(declared := f"{operation_objects.objects(api)}/{cluster.name}-once"):
            api.call("DELETE", declared)
            eventually(lambda: not api.find(declared), "the prune has removed the operation")
        cluster.create(**SPEC, deletionProtection=True)
        operation_objects.begin(cluster, "Confirm", "once")
        assert "has run before" in operation_objects.ended(cluster, "once")["message"]
        eventually(lambda: any(archive_of(place, cluster).rglob("*sentinel*")), "the new archive has a backup")
        wait_backed_up(cluster)
        assert (cluster.password("zalando"), writer.lost()) == (password, set())
        archives.append(archive_of(place, cluster))

        assert "ends the deletion protection" in command(place, "set", cluster.name, "deletionProtection=false")
        api.call("DELETE", cluster.path)
        eventually(lambda: not (children(cluster) or api.find(cluster.path)), "nothing is left")
        for archive in archives:
            silence(archive)
        cluster.create(**SPEC).wait_settled(members=1)
        assert not writer.lost()


def delete(place, cluster, way):
    if way == "invalid":
        cluster.change(users={"zalando": ["login", "nologin"]})
        eventually(lambda: cluster.condition("ConfigurationValid")["status"] == "False", "it is invalid")
    if way == "operator down":
        place.operator.stop()
    paths = {"owner": f"{place.core}/configmaps/app", "foreground": f"{cluster.path}?propagationPolicy=Foreground"}
    place.api.call("DELETE", paths.get(way, cluster.path))
    if way == "operator down":
        place.operator.start()
