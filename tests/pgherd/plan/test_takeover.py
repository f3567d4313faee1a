"""Adoption of a cluster that the Zalando operator runs.

``golden/takeover`` holds the specification's worked examples as a Kubernetes 1.34 API server serves them, with the
field manager ``postgres-operator``. Each test changes the live or the desired state, and states the expected steps
(spec objects 9.6, 10, 14).
"""

from __future__ import annotations

import base64
import copy
from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.databases.declared import Declared
from pgherd.plan.comparison.declared import declared
from pgherd.plan.comparison.managed_keys import recorded
from pgherd.plan.comparison.template import template_of
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Adopt, PatchObject
from pgherd.plan.takeover import was_taken_over
from pgjobs.keys import DECLARED, MANAGED_KEYS, ROLLING_UPDATE_FLAG, TAKEN_OVER, TEMPLATE_DIGEST
from tests.pgherd.plan.worlds import applied
from tests.pgherd.plan.zalando_clusters import ST, Edit, Objects, ZalandoCluster, environment_of, set_, stored, variable

TAKEN = "taken over from the Zalando operator; differences: "


@pytest.mark.parametrize("example", ["a", "b"])
def test_an_up_to_date_cluster_is_adopted_in_one_step(example: str) -> None:
    cluster = ZalandoCluster(example)
    planned = cluster.planned
    (step,) = plan_cluster(planned).effects
    assert isinstance(step, Adopt)
    assert {one.subject for one in step.adoptions} == set(stored(example))
    assert {one.subject for one in step.adoptions if one.as_it_is} == {
        name for name in stored(example) if name.startswith("Deployment/")
    }
    pods = planned.observed.children["Pod"]
    assert step.pods == tuple((name, pods[name].metadata.uid) for name in sorted(pods))
    assert step.digest == template_of(planned.statefulset)
    for one in step.adoptions:
        content = one.manifest.keys() - {"apiVersion", "kind", "metadata"}
        if one.subject.startswith("Secret/"):
            assert content == ({"type", "data"} if one.subject.endswith("-u") else set()), "passwords stay theirs"
    assert "random alphanumerics" not in repr(step) + step.describe()


POD = "spec.template.spec"


@pytest.mark.parametrize(
    "edit",
    [
        set_(ST, f"{POD}.containers.0.command", ["sleep"]),
        set_(ST, f"{POD}.containers.0.imagePullPolicy", "Always"),
        set_(ST, f"{POD}.containers.0.resources.requests.memory", "102400Ki"),
        set_(ST, f"{POD}.schedulerName", "other"),
        set_(ST, "metadata.labels", {"cluster-name": "acid-demo", "team": "former"}),
        set_(ST, "metadata.annotations", {"foreign": "x"}),
        set_(ST, "spec.volumeClaimTemplates.0.metadata.labels", {"team": "former"}),
        set_(ST, "spec.volumeClaimTemplates.0.spec.resources.requests.storage", "5120Mi"),
        variable("SPILO_CONFIGURATION", '{"bootstrap":{"dcs":{"ttl":9},"initdb":[{"auth-host":"scram-sha-256"},'
                 '{"auth-local":"trust"}]},"postgresql":{}}'),
        lambda live: environment_of(live).reverse(),
        set_("Service/acid-demo", "metadata.labels", {"cluster-name": "acid-demo"}),
        set_("Service/acid-demo", "spec.ports.0.name", "other"),
    ],
    ids=lambda _: "edit",  # a function would show its address
)  # fmt: skip
def test_fields_that_zalando_does_not_compare_affect_no_pod(edit: Edit) -> None:
    assert ZalandoCluster(edit=edit).told == []


@pytest.mark.parametrize(
    ("edit", "reason"),
    [
        (set_(ST, f"{POD}.containers.0.resources.limits.cpu", "2"), "container postgres: resources"),
        (set_(ST, f"{POD}.containers.0.ports.0.containerPort", 80), "container postgres: ports"),
        (set_(ST, f"{POD}.containers.0.volumeMounts.0.mountPath", "/x"), "container postgres: volumeMounts"),
        (set_(ST, f"{POD}.containers.0.securityContext.privileged", True), "container postgres: securityContext"),
        (set_(ST, f"{POD}.containers.0.livenessProbe", {"grpc": {"port": 1}}), "container postgres: livenessProbe"),
        (set_(ST, f"{POD}.containers.0.envFrom", [{"secretRef": {"name": "x"}}]), "container postgres: envFrom"),
        (variable("PGROOT", "/elsewhere"), "container postgres: env PGROOT"),
        (variable("SPILO_CONFIGURATION", "{}"), "container postgres: env SPILO_CONFIGURATION (bootstrap.initdb)"),
        (lambda live: environment_of(live).pop(0), "container postgres: env SCOPE"),
        (set_(ST, f"{POD}.serviceAccountName", "former"), "serviceAccountName"),
        (set_(ST, f"{POD}.terminationGracePeriodSeconds", 9), "terminationGracePeriodSeconds"),
        (set_(ST, f"{POD}.priorityClassName", "former"), "priorityClassName"),
        (set_(ST, f"{POD}.securityContext", {"fsGroup": 7}), "securityContext"),
        (set_(ST, f"{POD}.affinity", {"nodeAffinity": {"x": [1]}}), "affinity"),
        (set_(ST, f"{POD}.topologySpreadConstraints", [{"maxSkew": 1}]), "topologySpreadConstraints"),
        (set_(ST, f"{POD}.tolerations", [{"key": "x"}]), "number of tolerations"),
        (set_(ST, f"{POD}.initContainers", [{"name": "x", "image": "y"}]), "number of init containers"),
        (set_(ST, "spec.template.metadata.labels.team", "former"), "labels of the pod template"),
    ],
    ids=lambda value: value if isinstance(value, str) else "edit",  # a function would show its address
)  # fmt: skip
def test_a_change_that_needs_new_pods_is_flagged_first_and_named(edit: Edit, reason: str) -> None:
    cluster = ZalandoCluster(edit=edit)
    assert cluster.told == [
        f"ask for a rolling update on Pod/acid-demo-0 (it was created from another template: {reason})",
        f"ask for a rolling update on Pod/acid-demo-1 (it was created from another template: {reason})",
        f"apply {ST} ({TAKEN}{reason})",
    ]
    pods = next(section for section in cluster.plan.sections if section.concern == "pods")
    assert "marks" in pods.needs, "a pod that could not be marked keeps the template from being overwritten"


def test_a_pod_that_is_flagged_already_is_not_flagged_again() -> None:
    edit = variable("PGROOT", "/elsewhere")
    assert ZalandoCluster(edit=edit, pods={ROLLING_UPDATE_FLAG: "true"}).told == [
        f"apply {ST} ({TAKEN}container postgres: env PGROOT)"
    ]


def test_the_pods_keep_spilo_until_the_new_image_is_checked() -> None:
    edit, spec = set_(ST, f"{POD}.containers.0.image", "spilo:old"), {"dockerImage": "spilo:new"}
    assert "container postgres: image" in ZalandoCluster(edit=edit, spec=spec).told[0]
    cluster = ZalandoCluster(edit=edit, spec=spec, check_passed=False)
    assert not any("rolling update" in line for line in cluster.told)
    assert cluster.planned.statefulset["spec"]["template"]["spec"]["containers"][0]["image"] == "spilo:old"


def test_images_do_not_count_while_upgrades_are_lazy() -> None:
    edit = set_(ST, f"{POD}.containers.0.image", "spilo:old")
    assert ZalandoCluster("a", {"dockerImage": "spilo:new"}, {"enable_lazy_spilo_upgrade": True}, edit).told == []


@pytest.mark.parametrize(
    ("edit", "reason"),
    [
        (set_(ST, "spec.replicas", 1), "spec.replicas"),
        (
            set_(ST, "spec.persistentVolumeClaimRetentionPolicy.whenScaled", "Delete"),
            "spec.persistentVolumeClaimRetentionPolicy",
        ),
        (set_(ST, "metadata.ownerReferences", [{"uid": "x"}]), "metadata.ownerReferences"),
        (set_(ST, f"{POD}.volumes", []), "number of volumes"),
    ],
    ids=lambda value: value if isinstance(value, str) else "edit",  # a function would show its address
)
def test_a_change_in_place_marks_the_pods_as_up_to_date(edit: Edit, reason: str) -> None:
    cluster = ZalandoCluster(edit=edit)
    assert cluster.told[-1] == f"apply {ST} ({TAKEN}{reason})"
    digest = template_of(cluster.planned.statefulset)
    marks = [step for step in cluster.plan.effects if isinstance(step, PatchObject)]
    assert marks
    for step in marks:
        assert step.what == "mark as up to date"
        assert step.patch == {"metadata": {"annotations": {TEMPLATE_DIGEST: digest}}}


def test_a_replaced_stateful_set_leaves_its_pods() -> None:
    """The pods are marked while the StatefulSet still shows their template."""
    assert ZalandoCluster(spec={"volume": {"size": "6Gi"}}).told == [
        "mark as up to date on Pod/acid-demo-0 (it is up to date)",
        "mark as up to date on Pod/acid-demo-1 (it is up to date)",
        f"delete {ST}, its pods keep running (spec.volumeClaimTemplates changed, which Kubernetes allows only "
        "for a new "
        "StatefulSet)",
    ]


@pytest.mark.parametrize(
    ("name", "path", "value", "reason"),
    [
        ("Service/acid-demo", "spec.type", "NodePort", "spec.type"),
        ("Service/acid-demo", "spec.selector", {"x": "y"}, "spec.selector"),
        ("Service/acid-demo", "spec.loadBalancerSourceRanges", ["10.0.0.0/8"], "spec.loadBalancerSourceRanges"),
        ("PodDisruptionBudget/postgres-acid-demo-pdb", "spec.minAvailable", 0, "spec.minAvailable"),
        ("PodDisruptionBudget/postgres-acid-demo-pdb", "spec.selector.matchLabels.x", "y", "spec.selector"),
    ],
)
def test_other_children_of_the_small_cluster(name: str, path: str, value: Any, reason: str) -> None:
    assert ZalandoCluster(edit=set_(name, path, value)).told == [f"apply {name} ({TAKEN}{reason})"]


POOLER = "Deployment/acid-shop-pooler"
JOB = "CronJob/logical-backup-acid-shop"
CONTAINER = f"{POD}.containers.0"
JOB_POD = "spec.jobTemplate.spec.template"


@pytest.mark.parametrize(
    ("name", "path", "value", "reason"),
    [
        (POOLER, "spec.replicas", 7, "spec.replicas"),
        (POOLER, f"{CONTAINER}.image", "old", "container connection-pooler: image"),
        (POOLER, f"{CONTAINER}.resources.limits.cpu", "7", "container connection-pooler: limits"),
        (POOLER, f"{CONTAINER}.resources.limits.hugepages", "7", ""),
        (POOLER, f"{POD}.tolerations", [], ""),
        (POOLER, f"{CONTAINER}.env.11.value", "7", ""),
        (POOLER, f"{CONTAINER}.env.3.value", "former", "container connection-pooler: env PGSCHEMA"),
        (JOB, "spec.schedule", "1 1 * * *", "spec.schedule"),
        (JOB, "spec.failedJobsHistoryLimit", 9, "spec.failedJobsHistoryLimit"),
        (JOB, f"{JOB_POD}.spec.containers.0.image", "old", ""),
        (JOB, f"{JOB_POD}.spec.tolerations", [], ""),
        (JOB, "metadata.labels", {"cluster-name": "acid-shop"}, "labels"),
        ("Service/acid-shop", "spec.externalTrafficPolicy", "Local", "spec.externalTrafficPolicy"),
        ("Service/acid-shop", "metadata.annotations.owned-by", "x", "metadata.annotations[owned-by]"),
    ],
)
def test_other_children_of_the_full_cluster(name: str, path: str, value: Any, reason: str) -> None:
    expected = [f"apply {name} ({TAKEN}{reason})"] if reason else []
    assert ZalandoCluster("b", edit=set_(name, path, value)).told == expected


@pytest.mark.parametrize(("reverse", "same"), [(True, True), (False, False)])
def test_lines_of_a_user_list_have_no_order(reverse: bool, same: bool) -> None:
    def edit(live: Objects) -> None:
        data = live["Secret/acid-shop-pooler-u"]["data"]
        text = base64.b64decode(data["userlist.txt"]).decode()
        lines = [*text.splitlines(), '"robot" "x"'] if not reverse else text.splitlines()[::-1]
        data["userlist.txt"] = base64.b64encode("\n".join(lines).encode()).decode()

    assert (ZalandoCluster("b", edit=edit).told == []) is same


def test_foreign_objects_are_not_adopted() -> None:
    """Another manager wrote it: an ordinary apply, which takes nothing from it."""

    def edit(live: Objects) -> None:
        live["Service/acid-demo"]["metadata"]["managedFields"][0]["manager"] = "kubectl"

    cluster = ZalandoCluster(edit=edit)
    assert cluster.told == ["apply Service/acid-demo (the desired state changed)"]
    (step,) = [step for step in cluster.plan.effects if isinstance(step, Adopt)]
    assert "Service/acid-demo" not in {one.subject for one in step.adoptions}


def test_objects_adopted_before_a_crash_are_skipped() -> None:
    """The object has our annotation and our field ownership, so digests decide."""
    cluster = ZalandoCluster()
    (step,) = cluster.plan.effects
    assert isinstance(step, Adopt)
    done = next(one.manifest for one in step.adoptions if one.subject == "Service/acid-demo")
    planned = copy.copy(cluster.planned)
    children = {kind: dict(found) for kind, found in planned.observed.children.items()}
    children["Service"]["acid-demo"] = applied(done)
    again = plan_cluster(replace(planned, observed=replace(planned.observed, children=children)))
    (rest,) = again.effects
    assert isinstance(rest, Adopt)
    assert {one.subject for one in step.adoptions} - {one.subject for one in rest.adoptions} == {"Service/acid-demo"}


def test_records_from_before_a_rollback_are_ignored() -> None:
    """Parameters and databases that were removed from the manifest under the Zalando operator are kept."""
    records = {MANAGED_KEYS: '{"parameters":["max_connections"]}', DECLARED: '{"databases":["kept"]}'}
    live = ZalandoCluster(edit=set_(ST, "metadata.annotations", records)).planned.observed.statefulset
    assert live is not None
    assert live.metadata.annotations == records
    assert not recorded(live)
    assert declared(live) == Declared()


RESTRICTED = {"pod_security_restricted": True}


@pytest.mark.parametrize("example", ["a", "b"])
def test_adopted_pods_are_not_restricted_by_default(example: str) -> None:
    with_option, without = (ZalandoCluster(example, options=options).plan.effects for options in (RESTRICTED, {}))
    assert [step.describe() for step in with_option] == [step.describe() for step in without]
    (step,) = with_option
    assert isinstance(step, Adopt)


def test_adopted_pods_are_restricted_when_the_manifest_asks() -> None:
    cluster = ZalandoCluster(spec={"podSecurityRestricted": True})
    flagged = [line for line in cluster.told if line.startswith("ask for a rolling update")]
    assert len(flagged) == 2
    assert "securityContext, container postgres: volumeMounts, container postgres: securityContext" in flagged[0]


def test_adopted_poolers_are_restricted_when_the_manifest_asks() -> None:
    pooler = "apply Deployment/acid-shop-pooler"
    assert not [line for line in ZalandoCluster("b").told if "Deployment" in line]
    told = [line for line in ZalandoCluster("b", spec={"podSecurityRestricted": True}).told if "Deployment" in line]
    assert any(line.startswith(pooler) and "container connection-pooler: capabilities" in line for line in told), told


@pytest.mark.parametrize("gone", ["", "StatefulSet", "Service"])
def test_the_origin_of_a_cluster_is_remembered(gone: str) -> None:
    """This also holds while one of the objects is being replaced."""
    cluster = ZalandoCluster(options=RESTRICTED)
    (step,) = cluster.plan.effects
    assert isinstance(step, Adopt)
    planned = cluster.planned
    children = {kind: dict(found) for kind, found in planned.observed.children.items()}
    for one in step.adoptions:
        kind, name = one.subject.split("/")
        children[kind][name] = applied(one.manifest)
    if gone:
        del children[gone]["acid-demo"]
    adopted = replace(planned.observed, children=children)
    assert was_taken_over(adopted)
    (left,) = [view for kind in ("StatefulSet", "Service") if (view := adopted.child(kind, "acid-demo"))][:1]
    del left.metadata.annotations[TAKEN_OVER]
    assert was_taken_over(adopted) is (gone == "")


def test_a_cluster_that_pgherd_created_is_not_marked_as_adopted() -> None:
    assert not was_taken_over(replace(ZalandoCluster().planned.observed, children={}))
