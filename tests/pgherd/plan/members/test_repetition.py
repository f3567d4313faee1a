"""No disruptive step repeats without effect."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import msgspec
import pytest

from pgherd.facts.objects.pods import Toleration
from pgherd.facts.objects.workloads import REVISION
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.world import World
from pgherd.plan.cluster import Cluster
from pgherd.plan.planner import plan_cluster
from pgjobs.keys import ROLLING_UPDATE_FLAG
from tests.pgherd.plan.poolers.worlds import POOLED, pod
from tests.pgherd.plan.worlds import LEADER, MEMBERS, REPLICA, effects, lines, make_cluster, plan


def edited(cluster: Cluster, kind: str, part: str, **changes: Any) -> Cluster:
    """Change fields in one part of the only child of this kind."""
    children = cluster.observed.children
    ((name, view),) = children[kind].items()
    view = msgspec.structs.replace(view, **{part: msgspec.structs.replace(getattr(view, part), **changes)})
    return replace(cluster, observed=replace(cluster.observed, children={**children, kind: {name: view}}))


def with_flagged_template(cluster: Cluster, kind: str) -> Cluster:
    (workload,) = cluster.observed.children[kind].values()
    template = msgspec.json.decode(workload.spec.template)
    template["metadata"].setdefault("annotations", {})[ROLLING_UPDATE_FLAG] = "true"
    return edited(cluster, kind, "spec", template=msgspec.Raw(msgspec.json.encode(template)))


def with_revision(cluster: Cluster, revision: str) -> Cluster:
    """The pod has this revision, and the StatefulSet has ``new``."""
    (member,) = cluster.observed.pods
    cluster = edited(cluster, "Pod", "metadata", labels={**member.metadata.labels, REVISION: revision})
    return edited(cluster, "StatefulSet", "status", update_revision="new")


def test_a_fresh_pod_that_is_outdated_stays() -> None:
    """A webhook has rewritten the image, and has also removed the record of the requested one."""
    cluster = make_cluster([LEADER.but(images={"postgres": "mirror/postgres:1"})], spec={"dockerImage": "postgres:1"})
    assert effects(plan_cluster(with_revision(cluster, "old"))) == ["recreate Pod/acid-demo-0"]
    assert lines(plan_cluster(with_revision(cluster, "new"))) == [
        "recreate Pod/acid-demo-0 (the image of container postgres changed to postgres:1) is held back: it was created "
        "from the current template, so a new pod would be the same; check what admission webhooks change in it"
    ]


def test_the_forecast_knows_that_a_new_template_has_a_new_revision() -> None:
    cluster = with_revision(make_cluster([LEADER], spec={"dockerImage": "postgres:2"}, was={}), "new")
    forecast = until_settled(World(cluster.observed, cluster.observed.manifest, cluster.config, cluster.now))
    assert "recreate Pod/acid-demo-0" in [item.step.describe() for item in forecast.steps]


def test_a_flag_in_the_template_recreates_no_member() -> None:
    cluster = with_revision(make_cluster([LEADER.but(flagged=True)]), "new")
    assert effects(plan_cluster(cluster)) == ["recreate Pod/acid-demo-0"]
    (blocked,) = lines(plan_cluster(with_flagged_template(cluster, "StatefulSet")))
    assert f"remove the annotation {ROLLING_UPDATE_FLAG} from the pod template of StatefulSet/acid-demo" in blocked


def test_a_flag_in_the_template_deletes_no_pooler() -> None:
    cluster = make_cluster([LEADER], spec=POOLED, extra=[pod(**{ROLLING_UPDATE_FLAG: "true"})])
    planned = plan_cluster(with_flagged_template(cluster, "Deployment"))
    assert "delete" not in str(effects(planned))
    assert "from the pod template of Deployment/acid-demo-pooler" in lines(planned, "poolers")[-1]


def test_the_only_member_stays_if_an_injected_toleration_could_bring_it_back() -> None:
    cluster = edited(make_cluster([LEADER]), "Pod", "spec", tolerations=(Toleration(),))
    observed = replace(cluster.observed, leaving={"": "tainted with old"}, staying=True)
    (blocked,) = lines(plan_cluster(replace(cluster, observed=observed)), *MEMBERS)
    assert "its pod tolerates nodes tainted with old (added at admission)" in blocked


@pytest.mark.parametrize(
    ("postmaster", "value", "restarts"),
    [(REPLICA.postmaster, "1GB", False), (REPLICA.postmaster, "2GB", True), ("2026-03-02 11:30:00+00:00", "1GB", True)],
)
def test_a_restart_that_changed_nothing_is_not_repeated(postmaster: str, value: str, restarts: bool) -> None:
    record = f"2 {REPLICA.postmaster} a parameter needs a restart: shared_buffers 128MB → 1GB"
    pending = (("shared_buffers", "128MB", value),)
    replica = REPLICA.but(pending=pending, postmaster=postmaster, annotations={"pgherd.io/futile-restart": record})
    planned = plan([LEADER, replica])
    assert effects(planned) == ["restart PostgreSQL in acid-demo-1"] * restarts
    assert ("2 restarts did not apply these values" in str(lines(planned))) != restarts
