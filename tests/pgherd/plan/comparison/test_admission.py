"""Plans for clusters whose pods and templates an admission webhook has changed."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import msgspec
import pytest

from pgherd.facts.objects.view import View, fields
from pgherd.facts.poolers import GATE, Gate
from pgherd.plan.cluster import Cluster
from pgherd.plan.plan import Plan
from pgherd.plan.planner import plan_cluster
from tests.pgherd.plan.poolers.worlds import POOLED, written
from tests.pgherd.plan.worlds import LEADER, REPLICA, applied, checked, context, effects, lines, make_cluster, plan
from tests.support.platform.company_admission import apply_policies, mirrored

OLD, NEW = {"dockerImage": "postgres:1"}, {"dockerImage": "postgres:2"}


def admitted(workload: Any) -> View:
    template = msgspec.json.decode(workload.spec.template)
    apply_policies(template["spec"])
    spec = msgspec.structs.replace(workload.spec, template=msgspec.Raw(msgspec.json.encode(template)))
    return msgspec.structs.replace(workload, spec=spec)


def company(of_pods: dict[str, Any], *kinds: str, **around: Any) -> Cluster:
    """Two members that were created from the spec ``of_pods``. The webhook also changes the objects of ``kinds``."""
    template = fields(make_cluster([LEADER, REPLICA], spec=of_pods).observed.statefulset.spec.template)
    pod = {"images": {"postgres": mirrored(of_pods["dockerImage"])}, "annotations": template["metadata"]["annotations"]}
    cluster = make_cluster([LEADER.but(**pod), REPLICA.but(**pod)], **around)
    children = cluster.observed.children
    changed = {kind: {name: admitted(view) for name, view in children[kind].items()} for kind in kinds}
    observed = replace(cluster.observed, children={**children, **changed})
    return replace(cluster, observed=observed, context=context(observed, cluster.config))


@pytest.mark.parametrize("kinds", [(), ("StatefulSet",)])
def test_a_rewritten_image_is_current(kinds: tuple[str, ...]) -> None:
    assert lines(plan_cluster(company(OLD, *kinds, spec=OLD))) == []


@pytest.mark.parametrize("kinds", [(), ("StatefulSet",)])
def test_a_new_image_still_reaches_the_pods(kinds: tuple[str, ...]) -> None:
    changed = checked(company(OLD, *kinds, spec=NEW, was=OLD))
    assert "apply StatefulSet/acid-demo" in effects(plan_cluster(changed))
    assert effects(plan_cluster(company(OLD, *kinds, spec=NEW))) == ["recreate Pod/acid-demo-1"]


def test_the_template_keeps_the_requested_image_during_a_check() -> None:
    assert effects(plan_cluster(company(OLD, "StatefulSet", spec=NEW, was=OLD)), "pods") == []


@pytest.mark.parametrize(
    ("change", "replaces"),
    [
        ({"connectionPooler": {"numberOfInstances": 3}}, False),
        ({"connectionPooler": {"maxDBConnections": 24}}, False),
        ({"podAnnotations": {"team": "shop"}}, False),
        ({"connectionPooler": {"dockerImage": "pooler:2"}}, True),
        ({"connectionPooler": {"mode": "transaction"}}, True),
    ],
)
def test_a_changed_template_replaces_no_more_pooler_pods(change: dict[str, Any], replaces: bool) -> None:
    name = "acid-demo-pooler"
    created = written(plan([LEADER], spec=POOLED, without=[f"Deployment/{name}"])).manifest

    def planned(spec: dict[str, Any], manifest: dict[str, Any]) -> Plan:
        cluster = make_cluster([LEADER], spec=spec, was=POOLED)
        children = {**cluster.observed.children, "Deployment": {name: admitted(applied(manifest))}}
        observed = replace(cluster.observed, children=children, gates=(Gate(name, f"{name}-x", "10.0.0.9", GATE),))
        return plan_cluster(replace(cluster, observed=observed))

    step = written(planned(POOLED | change, created))
    assert step.replaces_poolers == replaces
    assert (step.manifest["spec"]["template"] != created["spec"]["template"]) == replaces
    assert effects(planned(POOLED | change, step.manifest), "poolers") == []
