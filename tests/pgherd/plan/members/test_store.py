"""A cluster has one store at a time, and moves to another only while member 0 is alone."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import msgspec
import pytest

from pgherd.api.configuration.compat import option_warnings
from pgherd.api.configuration.configmap import parse_configmap
from pgherd.api.configuration.etcd import etcd_faults
from pgherd.desired.advice.advice import advice
from pgherd.desired.context import Context
from pgherd.desired.defaults import with_defaults
from pgherd.desired.names import ServiceRole
from pgherd.desired.network.services import desired_service
from pgherd.desired.patroni.spilo_configuration import failsafe_mode
from pgherd.desired.pods.postgres_environment import postgres_environment
from pgherd.desired.pods.statefulset import desired_statefulset
from pgherd.desired.store import StoreChoice
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.services import EndpointSlice
from pgherd.facts.objects.view import View
from pgherd.facts.records.inheritance import EarlierDefault, Inheritance
from pgherd.facts.store import IN_CONFIG_MAPS, IN_ENDPOINTS, Store, StoreKind
from pgherd.plan.cluster import Cluster
from pgherd.plan.comparison.template import with_digest
from pgherd.plan.configuration_change import Disruption, consequence
from pgherd.plan.members.scaling import plan_scale
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import StatusFacts, derive_status
from pgjobs.keys import COPY_OF, STORE_ERROR, STORE_MOVING
from tests.pgherd.desired.contexts import configuration, context, manifest
from tests.pgherd.plan import statuses, worlds
from tests.pgherd.plan.life import Life
from tests.pgherd.plan.worlds import LEADER, REPLICA, applied, checked, effects, lines, make_cluster

ETCD: dict[str, Any] = {"etcd_host": "one:2379"}
ZALANDO = Store(StoreKind.ETCD, ("one:2379",))
MOVES = pytest.mark.parametrize(
    ("had", "options", "option"),
    [
        ({}, ETCD, "etcd_host"),
        ({"kubernetes_use_configmaps": False}, ETCD, "etcd_host"),
        (ETCD, {}, "etcd_host"),
        (ETCD, {**ETCD, "etcd_api_version": 2}, "etcd_api_version"),
        (ETCD, {"etcd_host": "two:2379"}, "etcd_host"),
    ],
    ids=["to etcd", "from Endpoints", "from etcd", "API version", "other host"],
)


def child(kind: str, name: str, **annotations: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "annotations": annotations}}


COPY = child("ConfigMap", "acid-demo-config", initialize="7", **{COPY_OF: "/pgherd"})


def claim(ordinal: int, **annotations: str) -> dict[str, Any]:
    return child("PersistentVolumeClaim", f"pgdata-acid-demo-{ordinal}", **annotations)


def variables(ctx: Context) -> dict[str, str]:
    return {entry["name"]: entry.get("value", "") for entry in postgres_environment(ctx)}


def kept(cluster: Cluster) -> list[str]:
    return [warning.message for warning in advice(cluster.context) if warning.reason == "StoreKept"]


def having(cluster: Cluster, kind: str, view: View) -> Cluster:
    children = cluster.observed.children
    seen = replace(cluster.observed, children={**children, kind: {**children.get(kind, {}), view.metadata.name: view}})
    return replace(cluster, observed=seen, context=worlds.context(seen, cluster.config))


def with_pod_in(cluster: Cluster, store: Store) -> Cluster:
    pod = cluster.observed.child("Pod", "acid-demo-0")
    assert isinstance(pod, Pod)
    spec = msgspec.structs.replace(pod.spec, containers=(msgspec.structs.replace(pod.spec.containers[0], store=store),))
    return having(cluster, "Pod", msgspec.structs.replace(pod, spec=spec))


def adopted(members: list[worlds.One], **around: Any) -> Cluster:
    """Return a cluster on etcd as the Zalando operator and earlier releases create it."""
    cluster = make_cluster(members, **{"options": ETCD, **around})
    earlier = replace(cluster.context, store_choice=StoreChoice(ZALANDO, pods_write_endpoints=True))
    cluster = having(cluster, "Service", applied(desired_service(earlier, ServiceRole.MASTER)))
    return having(cluster, "StatefulSet", applied(with_digest(desired_statefulset(earlier))))


def test_a_new_cluster_has_keys_of_its_own_in_version_3() -> None:
    ctx = make_cluster([], options=ETCD, without="everything").context
    given = variables(ctx)
    assert given["ETCD3_HOSTS"] == "one:2379"
    assert json.loads(given["SPILO_CONFIGURATION"])["namespace"] == f"/pgherd/$(POD_NAMESPACE)/{ctx.uid}"
    assert desired_service(ctx, ServiceRole.MASTER)["spec"]["selector"]["spilo-role"] == "master"


def test_variables_of_the_user_still_complete_etcd_host() -> None:
    spec = {"env": [{"name": "ETCD_PROTOCOL", "value": "https"}]}
    assert "ETCD_HOST" in variables(make_cluster([], options=ETCD, spec=spec, without="everything").context)


def test_an_adopted_cluster_keeps_its_variables_keys_and_endpoints() -> None:
    ctx = adopted([LEADER, REPLICA]).context
    given = variables(ctx)
    assert {name for name in given if name.startswith(("ETCD", "PGHERD_STORE", "KUBERNETES_BOOT"))} == {"ETCD_HOST"}
    assert "namespace" not in json.loads(given["SPILO_CONFIGURATION"])
    assert "selector" not in desired_service(ctx, ServiceRole.MASTER)["spec"]


def test_the_service_selects_by_label_before_a_member_with_our_image_can_lead() -> None:
    ctx = adopted([LEADER, REPLICA.but(annotations={"status": "{}"})]).context
    assert desired_service(ctx, ServiceRole.MASTER)["spec"]["selector"]["spilo-role"] == "master"


@MOVES
def test_several_members_keep_their_store_and_get_other_changes(
    had: dict[str, Any], options: dict[str, Any], option: str
) -> None:
    spec = {"env": [{"name": "NEW", "value": "1"}]}
    cluster = make_cluster([LEADER, REPLICA], options=options, had=had, spec=spec, was={})
    assert cluster.context.store == cluster.observed.store
    (message,) = kept(cluster)
    assert message.startswith(f"configuration.{option}: is not applied: this cluster stays in ")
    assert "scale it to one member or hibernate it" in message
    assert effects(plan_cluster(cluster), "services", "pods") == ["apply StatefulSet/acid-demo"]


@MOVES
def test_the_refusal_is_forecast(had: dict[str, Any], options: dict[str, Any], option: str) -> None:
    resource = manifest(numberOfInstances=2)
    found = consequence(context(resource, had), context(resource, options))
    assert found.undergoes is Disruption.REFUSED
    assert [fault.partition(": ")[0] for fault in found.faults] == [f"configuration.{option}"]


@MOVES
def test_one_member_moves_and_stays_alone_until_it_leads_there(
    had: dict[str, Any], options: dict[str, Any], option: str
) -> None:
    before = make_cluster([LEADER], options=options, had=had)
    old, new = before.observed.store, before.context.store
    assert old is not None
    assert not kept(before)
    assert new.identity != old.identity
    assert effects(plan_cluster(checked(before)), "pods") == ["apply StatefulSet/acid-demo"]
    growing = make_cluster([LEADER], options=options, had=had, spec={"numberOfInstances": 2}, was={})
    assert kept(growing)
    moved = with_pod_in(having(growing, "StatefulSet", applied(before.statefulset)), old)
    assert (moved.context.store, plan_scale(moved).replicas) == (new, 1)
    arrived = with_pod_in(moved, new)
    assert (arrived.context.store, plan_scale(arrived).replicas) == (new, 2)
    assert STORE_MOVING not in arrived.statefulset["metadata"]["annotations"]


def test_the_previous_store_is_deleted_after_the_move() -> None:
    left = [child("Endpoints", "acid-demo-config", initialize="7"), child("Endpoints", "acid-demo", leader="a"), COPY]
    before = make_cluster([LEADER], options=ETCD, had={"kubernetes_use_configmaps": False}, extra=left)
    moved = having(before, "StatefulSet", applied(before.statefulset))
    assert effects(plan_cluster(moved), "previous store") == []
    deleted, released = effects(plan_cluster(with_pod_in(moved, before.context.store)), "previous store")
    assert deleted == "delete Endpoints/acid-demo-config"
    assert "remove the old lock" in released


@pytest.mark.parametrize(("kind", "to_configmaps"), [("Endpoints", True), ("ConfigMap", False)])
def test_a_move_within_kubernetes_leaves_nothing_for_a_move_back(kind: str, to_configmaps: bool) -> None:
    options, had = ({"kubernetes_use_configmaps": value} for value in (to_configmaps, not to_configmaps))
    before = make_cluster([LEADER], options=options, had=had, extra=[child(kind, "acid-demo-config", initialize="7")])
    assert before.observed.store is not None
    moved = with_pod_in(having(before, "StatefulSet", applied(before.statefulset)), before.observed.store)
    assert effects(plan_cluster(moved), "previous store") == []
    arrived = with_pod_in(moved, before.context.store)
    assert effects(plan_cluster(arrived), "previous store") == [f"delete {kind}/acid-demo-config"]


@pytest.mark.parametrize(("kind", "to_configmaps"), [("Endpoints", False), ("ConfigMap", True)])
def test_what_an_earlier_operator_left_in_the_next_store_is_deleted_first(kind: str, to_configmaps: bool) -> None:
    options, had = ({"kubernetes_use_configmaps": value} for value in (to_configmaps, not to_configmaps))
    both = [child(one, "acid-demo-config", config=f'{{"from": "{one}"}}') for one in ("Endpoints", "ConfigMap")]
    moving = checked(make_cluster([LEADER], options=options, had=had, extra=both))
    assert moving.observed.known_state.configuration != {"from": kind}
    steps = effects(plan_cluster(moving), "previous store", "pods")
    assert steps == [f"delete {kind}/acid-demo-config", "apply StatefulSet/acid-demo"]
    staying = make_cluster([LEADER], options=had, extra=both)
    refused = make_cluster([LEADER, REPLICA], options=options, had=had, extra=both)
    taken_back = with_pod_in(moving, moving.context.store)
    for cluster in (staying, refused, taken_back):
        assert effects(plan_cluster(cluster), "previous store") == []


def test_running_members_keep_their_store_without_a_statefulset() -> None:
    cluster = with_pod_in(make_cluster([LEADER, REPLICA]), IN_ENDPOINTS)
    seen = replace(cluster.observed, children={**cluster.observed.children, "StatefulSet": {}})
    assert worlds.context(seen, cluster.config).store == IN_ENDPOINTS


@pytest.mark.parametrize(("marks", "moves"), [({}, False), ({"pgherd.io/asleep": "true"}, True)])
def test_a_stopped_cluster_moves_only_if_member_0_has_every_row(marks: dict[str, str], moves: bool) -> None:
    zero = {"numberOfInstances": 0}
    cluster = make_cluster([], options=ETCD, had={}, spec=zero, extra=[claim(0, **marks), claim(1)])
    assert (cluster.context.store != IN_CONFIG_MAPS) is moves


@pytest.mark.parametrize(
    "options",
    [{"etcd_host": "one:2379,two:2379"}, {**ETCD, "etcd_credentials_secret": "a"}, {"etcd_host": "two:2379"}],
    ids=["more hosts", "login", "an address that the pods check"],
)
def test_the_way_to_the_same_etcd_can_change(options: dict[str, Any]) -> None:
    cluster = make_cluster([LEADER, REPLICA], options=options, had=ETCD, extra=[COPY])
    assert cluster.observed.store is not None
    assert cluster.context.store.identity == cluster.observed.store.identity
    assert effects(plan_cluster(checked(cluster)), "pods") == ["apply StatefulSet/acid-demo"]


@pytest.mark.parametrize(("hosts", "warns"), [("two:2379", True), ("one:2379,two:2379", False)])
def test_the_forecast_warns_if_all_hosts_change(hosts: str, warns: bool) -> None:
    before, after = (
        make_cluster([LEADER, REPLICA], options=options, had=ETCD, extra=[COPY]).context
        for options in (ETCD, {"etcd_host": hosts})
    )
    found = consequence(before, after)
    assert found.undergoes is Disruption.ROLLING_UPDATE
    assert any("stops at the first replica" in note for note in found.notes) is warns


def test_a_new_prefix_applies_only_to_new_clusters() -> None:
    cluster = make_cluster([LEADER, REPLICA], options={**ETCD, "etcd_key_prefix": "/other"}, had=ETCD)
    assert effects(plan_cluster(cluster), "services", "template check", "pods") == []


@pytest.mark.parametrize(("claims", "host"), [([claim(0)], "one:2379"), ([], "two:2379")])
def test_without_a_statefulset_the_store_lasts_as_long_as_the_data(claims: list[dict[str, Any]], host: str) -> None:
    around = {"options": {"etcd_host": "two:2379"}, "had": ETCD, "without": ["StatefulSet/acid-demo"]}
    assert make_cluster([], extra=claims, **around).context.store.hosts == (host,)


@pytest.mark.parametrize("name", ["NAMESPACE", "ETCD3_HOST"])
def test_a_variable_cannot_split_the_members(name: str) -> None:
    before = adopted([LEADER, REPLICA]).observed.statefulset
    assert before is not None
    cluster = having(adopted([LEADER, REPLICA], spec={"env": [{"name": name, "value": "a"}]}), "StatefulSet", before)
    assert "a variable that selects Patroni's store" in lines(plan_cluster(cluster), "discovery")[0]
    assert effects(plan_cluster(cluster), "pods") == []


@pytest.mark.parametrize(
    ("options", "spec", "is_on"),
    [
        ({}, {}, False),
        (ETCD, {}, True),
        ({**ETCD, "enable_patroni_failsafe_mode": "false"}, {}, False),
        (ETCD, {"patroni": {"failsafe_mode": False}}, False),
    ],
)
def test_failsafe_mode_is_the_default_with_etcd(options: dict[str, Any], spec: dict[str, Any], is_on: bool) -> None:
    """Also for an adopted cluster, which has none otherwise."""
    adopted = Inheritance(defaults=tuple(EarlierDefault))
    ctx = with_defaults(replace(context(manifest(**spec), inherited=adopted), config=parse_configmap(options)))
    assert failsafe_mode(ctx) is is_on
    assert any(warning.reason == "FailsafeOff" for warning in advice(ctx)) is (bool(options) and not is_on)


@pytest.mark.parametrize(
    "options",
    [
        {"etcd_host": "https://user:hidden@etcd:2379"},
        {"etcd_host": "a:1 b:2"},
        {"etcd_host": "etcd:99999"},
        {"etcd_key_prefix": "/$(HOME)"},
        {"etcd_ca_secret": "etcd/ca"},
    ],
)
def test_an_unusable_option_is_named(options: dict[str, Any]) -> None:
    (fault,) = etcd_faults(configuration(**options))
    assert [fault.path] == list(options)
    assert "hidden" not in str(fault)


def test_options_for_etcd_need_its_host() -> None:
    assert [fault.path for fault in option_warnings(configuration(etcd_ca_secret="a"))] == ["etcd_ca_secret"]


@pytest.mark.parametrize(("address", "reason"), [("10.0.0.0", "True PrimaryUp"), ("10.0.0.1", "False NoAddress")])
def test_spilo_is_ready_only_if_it_has_written_the_endpoints(address: str, reason: str) -> None:
    endpoints = {**child("Endpoints", "acid-demo"), "subsets": [{"addresses": [{"ip": address}]}]}
    cluster = adopted([LEADER, REPLICA], extra=[endpoints])
    status = derive_status(StatusFacts(cluster.observed, plan_cluster(cluster), 2), statuses.NOW)
    assert statuses.told(status)["Ready"].startswith(reason)


def test_a_primary_without_its_label_is_not_ready() -> None:
    ready = statuses.conditions(LEADER.but(label="primary"), REPLICA, options=ETCD)["Ready"]
    assert ready.startswith("False NoAddress: Service acid-demo does not lead to the primary acid-demo-0")


@pytest.mark.parametrize(
    ("annotations", "cause"), [({STORE_ERROR: "it refuses"}, "it refuses"), ({}, "Patroni cannot read")]
)
def test_an_outage_of_etcd_is_reported_and_disturbs_no_member(annotations: dict[str, str], cause: str) -> None:
    members = [one.but(annotations=annotations, flagged=True) for one in (LEADER, REPLICA)]
    told = statuses.conditions(*members, options=ETCD, patroni="no answer")
    assert told["Ready"].startswith("True")
    assert told["Degraded"].startswith(
        f"True StoreUnreachable: etcd at one:2379 (API version 3) is unreachable from acid-demo-0, acid-demo-1: {cause}"
    )
    assert effects(worlds.plan(members, options=ETCD, patroni="no answer"), *worlds.MEMBERS) == []


@pytest.mark.parametrize(("label", "steps"), [("", 1), ("master", 0)])
def test_a_pod_that_never_reached_etcd_gets_the_corrected_address(label: str, steps: int) -> None:
    """A primary in failsafe mode can miss a request, but it has its label."""
    waiting = worlds.One(role="", label=label, template=worlds.PREVIOUS, annotations={STORE_ERROR: "it refuses"})
    assert len(effects(worlds.plan([waiting], options=ETCD, patroni="no answer"), "rolling update")) == steps


@pytest.mark.parametrize(
    ("image", "patroni", "warns"),
    [("zalando/spilo-18", "", True), ("zalando/spilo-15", "3.0.1", False), ("pgherd/postgres", "", False)],
)
def test_spilo_with_patroni_4_gets_a_warning(image: str, patroni: str, warns: bool) -> None:
    ctx = context(manifest(dockerImage=image), ETCD, patroni_version=patroni)
    assert any(warning.reason == "SpiloWithEtcd" for warning in advice(ctx)) is warns


@pytest.mark.parametrize(("had", "options"), [({}, ETCD), (ETCD, {}), (ETCD, {"etcd_host": "two:2379"})])
def test_the_forecast_follows_a_move_to_its_end(had: dict[str, Any], options: dict[str, Any]) -> None:
    life = Life.begin(had)
    life.settle()
    before = life.world.observed.store
    life.world.config = configuration(**options)
    for members in (1, 2):
        life.change(numberOfInstances=members)
        life.settle()
    observed = life.world.observed
    assert observed.store != before
    assert [observed.store_of(one.name) for one in observed.instances] == [observed.store] * 2


def arrived_in_endpoints():
    options, had = ({"kubernetes_use_configmaps": value} for value in (False, True))
    before = make_cluster([LEADER], options=options, had=had)
    growing = make_cluster([LEADER], options=options, had=had, spec={"numberOfInstances": 2}, was={})
    growing = having(growing, "Service", applied(desired_service(before.context, ServiceRole.MASTER)))
    return with_pod_in(having(growing, "StatefulSet", applied(before.statefulset)), IN_ENDPOINTS)


def test_a_move_to_endpoints_deletes_the_slice_with_the_old_address():
    stale = EndpointSlice(metadata=Metadata(name="acid-demo-x7k2p", uid="1"))
    cluster = having(arrived_in_endpoints(), "EndpointSlice", stale)
    assert effects(plan_cluster(cluster), "previous store") == ["delete EndpointSlice/acid-demo-x7k2p"]
    assert STORE_MOVING in cluster.statefulset["metadata"]["annotations"], "the deletion can still fail"


def test_a_move_to_endpoints_stays_open_while_the_service_has_its_selector():
    arrived = arrived_in_endpoints()
    selected = make_cluster([LEADER], options={"kubernetes_use_configmaps": True}).observed.child(
        "Service", "acid-demo"
    )
    assert selected.spec.selector
    assert STORE_MOVING in having(arrived, "Service", selected).statefulset["metadata"]["annotations"]
    assert STORE_MOVING not in arrived.statefulset["metadata"].get("annotations", {})


def test_a_move_to_endpoints_stays_open_while_the_slices_cannot_be_listed():
    arrived = arrived_in_endpoints()
    seen = replace(arrived.observed, unread={"EndpointSlice": "403"})
    cluster = replace(arrived, observed=seen, context=worlds.context(seen, arrived.config))
    assert STORE_MOVING in cluster.statefulset["metadata"]["annotations"]
    assert plan_scale(cluster).replicas == 1
    assert any("list and delete endpointslices" in str(one) for one in plan_cluster(cluster).blocked)
