"""The steps between the restore of a namespace and the start of its members."""

from __future__ import annotations

import pytest

from pgherd.plan.members.admission import describe_admission
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply
from pgjobs.admission import Request, stamp
from pgjobs.keys import LAST_RESTORE, MADE_FOR
from tests.pgherd.plan.worlds import KEY, LEADER, PREVIOUS, STARTING, One, applied, effects, make_cluster, seeing

COPY = stamp("elsewhere", "uid-of-the-original")
SILENT = One(role="", answers=False)
OWN = {MADE_FOR: make_cluster([LEADER]).context.uid}
RESET = [
    "delete ConfigMap/acid-demo-leader",
    "delete ConfigMap/acid-demo-sync",
    "take over Patroni's state on ConfigMap/acid-demo-config",
]


def waiting(ordinal, marks=OWN, *, has_data=True):
    uid = make_cluster([SILENT] * 2).observed.instances[ordinal].uid
    return SILENT.but(annotations={**marks, **Request(uid, has_data).annotation})


def restored(members, state=COPY, template_for=OWN, **around):
    keys = {"config": {"initialize": "7", **state}, "leader": {"leader": "acid-demo-0"}, "sync": {}}
    extra = [
        {"kind": "ConfigMap", "metadata": {"name": f"acid-demo-{key}", "namespace": KEY.namespace, "annotations": text}}
        for key, text in keys.items()
    ]
    cluster = make_cluster(members, extra=extra, **around)
    cluster.statefulset["spec"]["template"]["metadata"]["annotations"] |= template_for
    written = applied(cluster.statefulset, whole={"status": {"observedGeneration": 1}})
    return seeing(cluster, children={**cluster.observed.children, "StatefulSet": {KEY.name: written}})


def steps(cluster):
    return effects(plan_cluster(cluster), "admission", "rolling update")


def test_copied_pods_are_replaced_only_from_the_cluster_s_own_template():
    members = [waiting(0, COPY), waiting(1, COPY)]
    foreign = restored(members, template_for={MADE_FOR: "the-original"})
    assert effects(plan_cluster(foreign), "pods", "admission") == ["apply StatefulSet/acid-demo"]
    assert steps(restored(members)) == ["delete Pod/acid-demo-0", "delete Pod/acid-demo-1"]


def test_a_copied_pod_stays_while_its_files_may_be_arriving():
    cluster = restored([waiting(0), STARTING.but(annotations=COPY, template=PREVIOUS)])
    assert steps(cluster) == []
    assert describe_admission(cluster.observed).endswith("is complete: kubectl delete pod -n pg-demo acid-demo-1")


def test_a_pod_of_the_restored_statefulset_goes_before_it_could_admit_itself():
    assert steps(restored([waiting(0), STARTING.but(annotations={MADE_FOR: "other"})])) == ["delete Pod/acid-demo-1"]


def test_the_restored_rights_end_before_any_member_is_admitted():
    members = [waiting(0, has_data=False), waiting(1)]
    assert steps(restored(members)) == RESET
    assert steps(restored(members, state={})) == ["admit the member on Pod/acid-demo-1"]


def test_the_state_of_a_live_leader_is_only_stamped():
    plan = plan_cluster(restored([LEADER, waiting(1)]))
    assert effects(plan, "admission") == RESET[-1:]
    (patch,) = (step.patch for step in plan.steps if step.describe() == RESET[-1])
    assert LAST_RESTORE not in patch["metadata"]["annotations"]


def test_a_silent_member_may_be_a_live_leader():
    assert steps(restored([SILENT.but(annotations=OWN), waiting(1)])) == []


@pytest.mark.parametrize(("origin", "recover"), [("elsewhere", True), (KEY.namespace, False)])
def test_empty_volumes_never_begin_an_empty_cluster(origin, recover):
    backup = {"destination": "s3://shop", "recover": recover}
    cluster = restored([waiting(0, has_data=False)], stamp(origin, "other"), spec={"backup": backup})
    assert steps(cluster) == []
    assert "its volumes are empty" in describe_admission(cluster.observed)


def test_only_a_new_template_begins_to_name_the_resource():
    assert effects(plan_cluster(make_cluster([LEADER])), "pods", "pod annotations") == []
    changed = make_cluster([LEADER], was={}, spec={"env": [{"name": "TZ", "value": "UTC"}]})
    (write,) = (one for one in plan_cluster(changed).steps if isinstance(one, Apply) and one.changes_template)
    assert write.manifest["spec"]["template"]["metadata"]["annotations"].items() >= OWN.items()
