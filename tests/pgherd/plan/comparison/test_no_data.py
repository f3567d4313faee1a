"""The guards for existing data do not bind a cluster that has never had any."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.forecast.objects import by_others
from pgherd.forecast.pods import controllers_observe, statefulset_scales
from pgherd.observe.patroni_state import read_patroni_state
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.plan.life import Life
from tests.pgherd.plan.worlds import KEY, effects, lines

CRASH = "container postgres: CrashLoopBackOff: PGVERSION: needs PostgreSQL 15, which is not installed"
APPLY = "apply StatefulSet/acid-demo"


def put(life: Life, kind: str, name: str, **annotations: str) -> None:
    content = {"spec": {"resources": {"requests": {"storage": "1Gi"}}}} if kind == "PersistentVolumeClaim" else {}
    life.world.put(kind, by_others(kind, name, KEY.namespace, annotations, **content))
    observed = life.world.observed
    life.world.observed = replace(observed, patroni_state=read_patroni_state(KEY.name, observed.children))


def crashing(*, kept: bool = False, options: dict[str, Any] | None = None, **spec: Any) -> Life:
    """A new cluster of version 15 whose two pods never start. ``kept``: its volumes existed before."""
    options = {"pod_management_policy": "parallel", **(options or {})}
    life = Life.begin(options, postgresql={"version": "15"}, **spec)
    for ordinal in range(2 * kept):
        put(life, "PersistentVolumeClaim", f"pgdata-acid-demo-{ordinal}")
    for _ in range(4):
        life.reconcile()
        controllers_observe(life.world)
        statefulset_scales(life.world)
    life.world.change_instances(lambda instance: replace(instance, trouble=CRASH, has_container_error=True, node="a"))
    assert len(life.world.observed.instances) == 2
    return life


def test_its_version_can_be_corrected() -> None:
    life = crashing()
    life.change(postgresql={"version": "17"})
    assert effects(life.reconcile(), "pods") == [APPLY]
    controllers_observe(life.world)
    assert effects(life.reconcile(), "rolling update") == ["recreate Pod/acid-demo-0"]
    assert life.world.observed.pod_version == "17"


def test_it_can_be_scaled_down() -> None:
    life = crashing()
    life.change(numberOfInstances=1)
    assert effects(life.plan(), "pods") == [APPLY]


def test_its_store_can_be_corrected() -> None:
    life = crashing(options={"etcd_host": "etcd:2379"})
    life.world.config = configuration(pod_management_policy="parallel")
    assert effects(life.plan(), "discovery", "template check", "pods") == [APPLY]


def test_its_extensions_can_be_removed() -> None:
    life = crashing(extensions=[{"name": "rum", "image": "rum:1"}])
    life.change(extensions=None)
    life.world.observed = replace(life.world.observed, used_extensions={"rum": "the cluster has no leader"})
    assert effects(life.plan(), "pods") == [APPLY]


def kept_volumes() -> Life:
    return crashing(kept=True)


def copying_data() -> Life:
    life = crashing()
    put(life, "ConfigMap", "acid-demo-config", initialize="")
    return life


def lost_its_state() -> Life:
    life = crashing()
    put(life, "ConfigMap", "acid-demo-config", initialize="7")
    life.reconcile()
    life.world.remove("ConfigMap", "", "acid-demo-config")
    return life


def prepared_volume() -> Life:
    life = crashing()
    life.world.remove("PersistentVolumeClaim", "", "pgdata-acid-demo-0")
    return life


@pytest.mark.parametrize("make", [kept_volumes, copying_data, lost_its_state, prepared_volume])
def test_a_cluster_that_may_have_data_keeps_its_guards(make: Any) -> None:
    life = make()
    life.change(postgresql={"version": "17"}, numberOfInstances=1)
    assert "scale from 2 to 1 is held back: Patroni reports no leader" in lines(life.reconcile(), "pods")
    assert life.world.observed.pod_version == "15"
