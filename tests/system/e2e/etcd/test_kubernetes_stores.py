"""A single member moves between Patroni's two stores in Kubernetes, and back."""

from __future__ import annotations

import pytest

from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.platforms import eventually, platform

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("processes")]

SLOT = "SELECT confirmed_flush_lsn::text FROM pg_replication_slots WHERE slot_name = 'changes'"


def move(place, cluster, source):
    (pod,) = cluster.uids().values()
    place.settings(kubernetes_use_configmaps=source == "endpoints")
    eventually(lambda: pod not in cluster.uids().values(), "the pod is replaced")
    eventually(lambda: f"{cluster.name}-config" not in cluster.children(source), "the previous store is deleted")
    cluster.wait_settled(members=1)


def managers_of_slices(cluster):
    path = f"{cluster.api.root('discovery.k8s.io/v1')}/endpointslices"
    listed = cluster.api.get(f"{path}?labelSelector=kubernetes.io/service-name={cluster.name}")["items"]
    return {one["metadata"]["labels"]["endpointslice.kubernetes.io/managed-by"] for one in listed}


@pytest.mark.parametrize("was_left", [False, True], ids=["moved by pgherd", "moved by an earlier operator"])
def test_a_move_back_keeps_the_slot_that_was_declared_in_between(was_left):
    with platform({"kubernetes_use_configmaps": False}) as place:
        place.operator.start()
        logical = {"version": "18", "parameters": {"wal_level": "logical"}}
        cluster = Cluster(place.api, "acid-moving").create(numberOfInstances=1, postgresql=logical)
        cluster.wait_settled(members=1)
        config = cluster.children("endpoints")["acid-moving-config"]["metadata"]
        with Writer(cluster) as writer:
            move(place, cluster, "endpoints")
            if was_left:
                metadata = {key: config[key] for key in ("name", "labels", "annotations")}
                left = {"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata}
                place.api.call("POST", f"{cluster.core}/endpoints", left)
            slot = {"type": "logical", "database": "postgres", "plugin": "pgoutput"}
            cluster.change(patroni={"slots": {"changes": slot}})
            position = eventually(lambda: cluster.ask(f"SELECT ({SLOT})"), "the slot exists")
            writer.progress()
            move(place, cluster, "configmaps")
            writer.progress()
        assert (cluster.ask(SLOT), writer.lost()) == (position, set())
        assert managers_of_slices(cluster) == {"endpointslicemirroring-controller.k8s.io"}
