"""Defaults that the API server adds to a pod template do not count as changes."""

from __future__ import annotations

from pgherd.desired.pods.statefulset import desired_statefulset
from pgherd.facts.objects.view import fields
from pgherd.kube.client import Kube
from pgherd.kube.resources import STATEFUL_SETS
from pgherd.plan.comparison.template_changes import template_changes
from tests.pgherd.desired.contexts import context, manifest
from tests.pgherd.kube.conftest import new_namespace

SPEC = {
    "tls": {"secretName": "certificate", "caFile": "ca.crt"},
    "sidecars": [{"name": "metrics", "image": "a", "ports": [{"containerPort": 9187}]}],
    "additionalVolumes": [{"name": "more", "mountPath": "/more", "volumeSource": {"configMap": {"name": "a"}}}],
    "topologySpreadConstraints": [
        {
            "maxSkew": 1,
            "topologyKey": "zone",
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": {"matchLabels": {"a": "b"}},
        }
    ],
    "enableShmVolume": True,
}


async def test_defaults_of_the_server_are_no_changes(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    options = {"enable_readiness_probe": True, "enable_pod_antiaffinity": True}
    desired = desired_statefulset(context(manifest(metadata={"namespace": namespace, "uid": None}, **SPEC), options))
    stored = await kube.apply(STATEFUL_SETS, desired)
    assert template_changes(fields(stored.spec.template), desired["spec"]["template"], lazy=False) == ()
