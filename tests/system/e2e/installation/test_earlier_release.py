"""A running cluster of the Zalando operator 1.15.1, with Endpoints, is adopted and given back."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.cli.local.home import LOGICAL_BACKUP, POOLER
from pgherd.kube.resources import resource_of
from pgjobs.keys import PREFIX
from tests.support.permissions.namespace_user import Person
from tests.support.platform.clusters import Cluster, Writer
from tests.support.platform.localkube_platform import IMAGE
from tests.support.platform.platforms import CONFIGURATION, Platform, eventually, merged, platform
from tests.support.platform.running_releases import localize, start
from tests.support.platform.zalando_releases import IDLE_TIMEOUT, MANAGER, Installation, installation

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs("folders")]

HASHES = "SELECT json_object_agg(rolname, rolpassword) FROM pg_authid WHERE rolpassword IS NOT NULL"
DEFAULTS_OF_2 = {
    "kubernetes_use_configmaps": True,
    "docker_image": "pgherd/postgres:missing",
    "connection_pooler": {"connection_pooler_image": "pgherd/pooler:missing"},
    "logical_backup": {"logical_backup_docker_image": "pgherd/logical-backup:missing"},
}
"""Stands for a configuration that has got the store and the images of another release."""


def running(cluster: Cluster) -> dict[str, Any]:
    """Return what must not change: pods, servers, hashes, pod templates, and the Services."""
    workloads = cluster.children("statefulsets", "apps/v1") | cluster.children("deployments", "apps/v1")
    pods = cluster.children("pods")
    return {
        "pods": {name: pod["metadata"]["uid"] for name, pod in pods.items()},
        "started": cluster.ask("SELECT pg_postmaster_start_time()"),
        "hashes": cluster.ask(HASHES),
        "templates": {name: _pod(one["spec"]["template"]["spec"]) for name, one in workloads.items()},
        "jobs": {name: one["spec"] for name, one in cluster.children("cronjobs", "batch/v1").items()},
        "services": {name: (one["spec"], _foreign(one)) for name, one in cluster.children("services").items()},
    }


def _pod(spec: dict[str, Any]) -> dict[str, Any]:
    """Variables have no order, and an empty value is the same as none."""
    containers = [
        {**one, "env": {entry["name"]: entry.get("value") or entry.get("valueFrom") for entry in one["env"]}}
        for one in spec["containers"]
    ]
    return {**spec, "containers": containers}


def _foreign(service: dict[str, Any]) -> dict[str, str]:
    annotations = service["metadata"].get("annotations", {})
    return {key: value for key, value in annotations.items() if not key.startswith(PREFIX)}


def give_back(place: Platform, made: Installation) -> None:
    """Stop pgherd, and restore the one object that 1.15.1 would find changed. That operator itself does not run."""
    place.operator.stop()
    budget = made.named("PodDisruptionBudget", f"postgres-{made.name}-critical-op-pdb")
    path = resource_of(budget["kind"]).path(place.api.namespace)
    place.api.call("DELETE", f"{path}/{budget['metadata']['name']}")
    place.api.call("POST", f"{path}?fieldManager={MANAGER}", budget)


def test_nothing_that_runs_changes() -> None:
    made = installation("1.15.1")
    localize(made, "default", (IMAGE, f"{POOLER}:test", f"{LOGICAL_BACKUP}:test"), "on-this-machine", {})
    # A migrated release keeps its ClusterRole, which the chart otherwise grants only for all namespaces.
    with platform(merged(made.options, {"kubernetes": {"watched_namespace": "*"}})) as place:
        cluster, person = start(place.api, made), Person(place.kubeconfig, place.api.namespace)
        login = {"host": cluster.service_address("-pooler"), "user": "app", "database": "app"}
        eventually(lambda: cluster.ask("SELECT true", **login), "the pooler serves")
        before = running(cluster)
        assert {text[:3] for text in before["hashes"].values()} == {"md5"}
        assert before["services"][made.name][1][IDLE_TIMEOUT] == "3600"
        place.settings(**DEFAULTS_OF_2)

        preview = person.run("plan", made.name, "--configuration", f"default/{CONFIGURATION}", "--why").text
        assert "clients notice nothing" in preview
        assert "spec.minAvailable: removed" in preview
        with Writer(cluster) as writer, cluster.connect(**login) as pooled:
            place.operator.start()
            eventually(lambda: cluster.condition("Progressing").get("status") == "False", "the adoption ends")
            cluster.wait_settled(members=2)
            assert running(cluster) == before
            assert "nothing to do" in person.run("plan", made.name).text
            assert "stays in Kubernetes Endpoints" in person.run("status", made.name).text
            assert f"{made.name}-leader" not in cluster.children("configmaps")

            give_back(place, made)
            writer.progress()
            assert running(cluster) == before
            (pooler,) = cluster.children("deployments", "apps/v1").values()
            assert all(entry.get("time") != "" for entry in pooler["metadata"]["managedFields"])
            assert pooled.execute("SELECT true").fetchone()
        assert (writer.errors, writer.lost()) == ([], set())

        place.operator.start()
        cluster.change(postgresql={"parameters": {"password_encryption": "scram-sha-256"}})
        eventually(lambda: {text[:5] for text in cluster.ask(HASHES).values()} == {"SCRAM"}, "all hashes are new")
        assert running(cluster)["pods"] == before["pods"]
