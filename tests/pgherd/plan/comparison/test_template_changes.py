"""The reason for recreating pods names every changed part of their template."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.desired.pods.statefulset import desired_statefulset
from pgherd.plan.comparison.template import template_digest
from pgherd.plan.comparison.template_changes import template_changes
from pgjobs.keys import TEMPLATE_CHANGE
from tests.pgherd.desired.differences import contexts
from tests.pgherd.desired.variations import VARIATIONS
from tests.pgherd.plan.worlds import LEADER, REPLICA, make_cluster


@pytest.mark.parametrize("name", VARIATIONS)
def test_each_change_that_needs_new_pods_has_a_name(name: str) -> None:
    before, after = (desired_statefulset(ctx)["spec"]["template"] for ctx in contexts(VARIATIONS[name]))
    changes = template_changes(before, after, lazy=True)
    assert bool(changes) == (template_digest(before) != template_digest(after)), changes
    assert template_changes(after, after, lazy=False) == ()


TOLERATION = {"key": "a", "operator": "Equal", "value": "b", "effect": "NoSchedule"}


@pytest.mark.parametrize(
    ("was", "spec", "change"),
    [
        ({}, {"schedulerName": "fast"}, "schedulerName"),
        ({"schedulerName": "fast"}, {}, "schedulerName"),
        ({"tolerations": [TOLERATION]}, {"tolerations": [{**TOLERATION, "value": "c"}]}, "tolerations"),
        ({}, {"env": [{"name": "LANG", "value": "C"}]}, "container postgres: env LANG"),
        ({}, {"sidecars": [{"name": "metrics", "image": "a"}]}, "container metrics added"),
        (
            {},
            {"additionalVolumes": [{"name": "more", "mountPath": "/more", "volumeSource": {"emptyDir": {}}}]},
            "volumes (more), container postgres: volumeMounts",
        ),
        ({}, {"resources": {"requests": {"cpu": "2"}}}, "container postgres: resources"),
    ],
    ids=str,
)
def test_the_changed_field_is_written_beside_the_template(was: Any, spec: Any, change: str) -> None:
    cluster = make_cluster([LEADER, REPLICA], spec=spec, was=was)
    assert cluster.statefulset["metadata"]["annotations"][TEMPLATE_CHANGE] == change
