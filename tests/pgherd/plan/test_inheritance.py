"""Each release of the Zalando operator is adopted without an effect on clients, and each improvement is a choice."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from pgherd.api.configuration.crd_form import overridden, parse_operator_configuration
from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.desired.advice.advice import advice
from pgherd.facts.members import PatroniCluster
from pgherd.facts.named_objects import NamedObjects
from pgherd.facts.objects.fingerprint import field_set
from pgherd.facts.objects.view import fields
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.records.inheritance import EarlierDefault, Inheritance
from pgherd.facts.store import IN_CONFIG_MAPS, IN_ENDPOINTS
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.world import World
from pgherd.observe.instances import instances
from pgherd.observe.patroni_state import read_patroni_state
from pgherd.plan.steps import Impact, Step
from pgjobs.keys import FOLLOW_CONFIGURATION, TAKEN_OVER
from tests.pgherd.plan import worlds
from tests.pgherd.plan.worlds import KEY, LEADER, NOW, REPLICA
from tests.support.platform.zalando_releases import MANAGER, RELEASES, Installation, installation, set_variables

DEFAULTS_OF_2 = {
    "kubernetes_use_configmaps": True,
    "docker_image": "spilo-18:new",
    "connection_pooler.connection_pooler_image": "pgbouncer:v2.0.1",
    "logical_backup.logical_backup_docker_image": "logical-backup:new",
}
WORKLOADS = {"StatefulSet": KEY.name, "Deployment": f"{KEY.name}-pooler"}


def world_of(made: Installation, options: dict[str, Any] | None = None) -> World:
    """Return a healthy cluster. It gets the name that :mod:`tests.pgherd.plan.worlds` gives its members."""
    text = json.dumps([made.manifest, made.objects]).replace(made.name, KEY.name).replace(",shop.", ",demo.")
    text = text.replace(f'"{made.namespace}"', f'"{KEY.namespace}"').replace(".rich.", f".{KEY.namespace}.")
    manifest, objects = json.loads(text)
    config = overridden(parse_operator_configuration({"configuration": made.options}), options or {})
    members = [LEADER, REPLICA][: manifest["spec"]["numberOfInstances"]]
    template = next(one["spec"]["template"] for one in objects if one["kind"] == "StatefulSet")
    children: dict[str, Any] = {"Pod": {}}
    for body in (one for one in objects if one["kind"] not in ("ConfigMap", "RoleBinding", "ServiceAccount")):
        entry = {"manager": MANAGER, "operation": "Update", "fieldsV1": field_set(body)}
        body["metadata"] |= {"uid": body["metadata"]["name"], "resourceVersion": "7", "managedFields": [entry]}
        children.setdefault(body["kind"], {})[body["metadata"]["name"]] = worlds.decoded(body)
    for ordinal, member in enumerate(members):
        pod = {**worlds.pod(ordinal, member, "", {}), "spec": template["spec"]}
        children["Pod"][pod["metadata"]["name"]] = worlds.decoded(pod)
    dynamic = {"postgresql": {"parameters": manifest["spec"]["postgresql"].get("parameters", {})}}
    patroni = PatroniCluster(tuple(worlds.member_of(*one) for one in enumerate(members)), KEY.name, dynamic=dynamic)
    observed = Observed(
        KEY,
        worlds.decoded(manifest),
        parse_postgresql(manifest),
        children,
        patroni=patroni,
        patroni_state=read_patroni_state(KEY.name, children),
        surroundings=worlds.surroundings(config),
        named=NamedObjects(pod_configmap=next((one["data"] for one in made.all("ConfigMap")), None)),
        catalogs=NOT_ASKED,
    )
    version = manifest["spec"]["postgresql"]["version"]
    running = tuple(
        replace(one, status=worlds.status_of(members[one.ordinal], one.name, version))
        for one in instances(observed.pods, patroni, "spilo-role")
    )
    return World(replace(observed, instances=running), observed.manifest, config, NOW)


def settle(world: World) -> list[Step]:
    ahead = until_settled(world)
    assert (ahead.blocked, ahead.unforeseen) == ((), ())
    return [one.step for one in ahead.changes]


def impacts(world: World) -> set[Impact]:
    return {step.impact for step in settle(world)} - {Impact.NONE, Impact.RELOAD}


def adopted(made: Installation, options: dict[str, Any] | None = None) -> World:
    world = world_of(made, options)
    pods = {one.uid for one in world.observed.instances}
    assert impacts(world) == set()
    assert {one.uid for one in world.observed.instances} == pods
    return world


def edit(world: World, follow: str = "", **spec: Any) -> World:
    """Change the manifest. The keys of ``spec`` are those of the model."""
    manifest = world.manifest
    metadata = manifest.metadata.model_copy(update={"annotations": {FOLLOW_CONFIGURATION: follow}})
    world.manifest = manifest.model_copy(update={"metadata": metadata, "spec": manifest.spec.model_copy(update=spec)})
    world.observed = replace(world.observed, manifest=world.manifest)
    return world


def containers(world: World, kind: str = "StatefulSet") -> list[dict[str, Any]]:
    return fields(world.observed.child(kind, WORKLOADS[kind]).spec.template)["spec"]["containers"]


def variables(world: World, kind: str = "StatefulSet") -> dict[str, Any]:
    texts = {entry["name"]: entry.get("value", "") for entry in containers(world, kind)[0]["env"]}
    return {name: json.loads(text) if text.startswith("{") else text for name, text in texts.items()}


def warnings(world: World, reason: str) -> list[str]:
    return [warning.message for warning in advice(world.cluster.context) if warning.reason == reason]


def single(release: str) -> Installation:
    made = installation(release)
    made.manifest["spec"]["numberOfInstances"] = made.named("StatefulSet", made.name)["spec"]["replicas"] = 1
    return made


@pytest.mark.parametrize("release", RELEASES)
def test_clients_notice_nothing_and_the_members_keep_their_template(release: str) -> None:
    world = world_of(installation(release))
    before = variables(world), [one.get("command") for one in containers(world)]
    assert impacts(world) == set()
    assert (variables(world), [one.get("command") for one in containers(world)]) == before
    assert warnings(world, "OptionKept") + warnings(world, "StoreKept") == []


def test_the_minimal_cluster_loses_only_the_bound_of_a_budget() -> None:
    told = [step.describe() for step in settle(world_of(installation(example="minimal")))]
    assert [line for line in told if "remove" in line] == [
        "apply PodDisruptionBudget/postgres-acid-demo-critical-op-pdb, remove spec.minAvailable"
    ]


def test_the_removal_of_owners_is_named() -> None:
    told = "\n".join(step.describe() for step in settle(world_of(installation("1.12.2"))))
    assert "; remove metadata.ownerReferences[StatefulSet] from Deployment/acid-demo-pooler" in told
    assert "apply Service/acid-demo-pooler, remove metadata.ownerReferences" in told


@pytest.mark.parametrize("make", [installation, single])
def test_the_defaults_of_another_release_change_nothing(make: Callable[[str], Installation]) -> None:
    world = adopted(make("1.15.1"), DEFAULTS_OF_2)
    assert world.observed.store == IN_ENDPOINTS
    assert containers(world)[0]["image"] == "registry.example/zalando/spilo-17:4.0-p3"
    assert warnings(world, "StoreKept") == [
        "configuration.kubernetes_use_configmaps: is not applied: this cluster stays in Kubernetes Endpoints and does "
        "not move to Kubernetes ConfigMaps, because an adopted cluster moves only at your request; to move it, "
        "add store to the "
        "cluster's annotation pgherd.io/follow-configuration, and scale it to one member; or revert the option"
    ]
    assert {text.partition(":")[0] for text in warnings(world, "OptionKept")} == {
        f"configuration.{path}" for path in DEFAULTS_OF_2 if "image" in path
    }


@pytest.mark.parametrize("option", [{"kubernetes_use_configmaps": True}, {"etcd_host": "etcd.example:2379"}])
def test_no_later_option_moves_a_single_member(option: dict[str, Any]) -> None:
    world = adopted(single("1.15.1"))
    world.config = overridden(world.config, option)
    assert settle(world) == []
    assert warnings(world, "StoreKept")


def test_the_printed_way_to_another_store_works() -> None:
    world = edit(adopted(installation(), DEFAULTS_OF_2), follow="store")
    assert settle(world) == []
    assert "because it has several members" in warnings(world, "StoreKept")[0]
    settle(edit(world, follow="store", number_of_instances=1))
    assert world.observed.store == IN_CONFIG_MAPS
    assert warnings(world, "StoreKept") == []


def test_an_image_changes_with_the_manifest_the_option_or_the_annotation() -> None:
    def image(world: World) -> str:
        settle(world)
        return containers(world)[0]["image"]

    world = adopted(installation(), DEFAULTS_OF_2)
    kept, config = image(world), world.config
    assert image(edit(world, docker_image="own:1")) == "own:1"
    assert image(edit(world, docker_image=None)) == kept
    world.config = overridden(config, {"docker_image": "spilo-18:newer"})
    assert image(world) == "spilo-18:newer"
    world.config = config
    assert image(edit(world, follow="options")) == "spilo-18:new"
    assert containers(world, "Deployment")[0]["image"] == "pgbouncer:v2.0.1"
    assert settle(edit(world, follow="")) == [], "the record no longer has the images"


def test_the_template_of_a_new_cluster_is_a_choice() -> None:
    world = edit(adopted(installation("1.10.1")), follow="template")
    assert Impact.SWITCHOVER in impacts(world)
    assert "KUBERNETES_BOOTSTRAP_LABELS" in variables(world)
    assert variables(world)["SPILO_CONFIGURATION"]["bootstrap"].keys() == {"initdb", "dcs"}
    assert "command" in containers(world)[1]


def test_an_ignored_command_applies_once_it_is_edited() -> None:
    world = adopted(installation("1.13.0"))
    assert warnings(world, "CommandIgnored")[0].startswith("spec.sidecars[0].command: is not applied")
    (sidecar,) = world.manifest.spec.sidecars
    settle(edit(world, sidecars=[sidecar.model_copy(update={"command": ["exporter"]})]))
    assert containers(world)[1]["command"] == ["exporter"]
    assert warnings(world, "CommandIgnored") == []


def test_a_misspelt_annotation_is_reported() -> None:
    (text,) = warnings(edit(world_of(installation()), follow="store, images"), "AnnotationIgnored")
    assert "images" in text
    assert text.endswith("use one or more of store, options, template")


def test_a_load_balancer_survives_another_default() -> None:
    made = installation()
    del made.manifest["spec"]["enableMasterLoadBalancer"]
    world = adopted(made, {"load_balancer.enable_replica_load_balancer": True})
    types = {name: service.spec.type for name, service in world.observed.children["Service"].items()}
    assert types == {"acid-demo": "LoadBalancer", "acid-demo-repl": "ClusterIP", "acid-demo-pooler": "ClusterIP"}
    settle(edit(world, enable_master_load_balancer=False))
    assert world.observed.child("Service", KEY.name).spec.type == "ClusterIP"


def test_the_built_in_amounts_of_1_10_stay() -> None:
    made = installation("1.10.1")
    del made.configuration["postgres_pod_resources"]
    pooler = made.configuration["connection_pooler"]
    made.configuration["connection_pooler"] = {key: value for key, value in pooler.items() if "default" not in key}
    assert containers(adopted(made))[0]["resources"]["limits"] == {"cpu": "1", "memory": "500Mi"}


def test_a_backup_image_of_1_x_keeps_its_user_after_an_edit() -> None:
    made = installation()
    made.members["securityContext"] = {"runAsUser": 101}
    world = adopted(made, {"kubernetes.spilo_runasuser": 101})
    (step,) = settle(edit(world, logical_backup_schedule="7 7 * * *"))
    assert step.manifest["spec"]["jobTemplate"]["spec"]["template"]["spec"]["securityContext"] == {}


@pytest.mark.parametrize("release", ["2.0.1", "2.0.3"])
def test_the_variables_for_irsa_stay(release: str) -> None:
    made, role = installation(release), "arn:aws:iam::1:role/postgres"
    made.manifest["spec"]["clone"] = {
        "cluster": "source",
        "timestamp": "2026-01-01T00:00:00+00:00",
        "s3_wal_path": "s3://a",
    }
    clone = {
        "CLONE_SCOPE": "source",
        "CLONE_WALE_S3_PREFIX": "s3://a",
        "CLONE_METHOD": "CLONE_WITH_WALE",
        "CLONE_TARGET_TIME": "2026-01-01T00:00:00+00:00",
        "CLONE_WAL_BUCKET_SCOPE_PREFIX": "",
        "CLONE_AWS_ROLE_ARN": role,
        "CLONE_AWS_WEB_IDENTITY_TOKEN_FILE": "/var/run/secrets/eks.amazonaws.com/serviceaccount/token",
    }
    added = {"SPILO_PROVIDER": "aws", "CLONE_AWS_REGION": "eu-central-1"} if release == "2.0.3" else {}
    set_variables(made.members["containers"][0], clone | added)
    world = adopted(made, {"aws_or_gcp.irsa_role_arn": role})
    assert {
        name: text for name, text in variables(world).items() if name.endswith(("PROVIDER", "_AWS_REGION"))
    } == added


def test_a_renamed_pooler_image_of_2_0_3_keeps_its_auth_type_in_a_rollout() -> None:
    made = installation("2.0.3")
    made.use_images("spilo", "mirror.example/pooler@sha256:0", "backup")
    world = adopted(made)
    section = world.manifest.spec.connection_pooler.model_copy(update={"mode": "session"})
    assert impacts(edit(world, connection_pooler=section)) == {Impact.POOLER}
    assert variables(world, "Deployment")["CONNECTION_POOLER_AUTH_TYPE"] == "scram-sha-256"


def test_a_cluster_that_an_earlier_pgherd_adopted_keeps_only_the_earlier_defaults() -> None:
    world = adopted(single("2.0.1"))
    for kind in ("StatefulSet", "Service"):
        world.observed.child(kind, KEY.name).metadata.annotations[TAKEN_OVER] = "true"
    world.config = overridden(world.config, {"kubernetes_use_configmaps": False})
    assert not world.cluster.roles.keeps_hashes
    assert world.cluster.context.store == IN_ENDPOINTS
    assert (
        world.cluster.statefulset["metadata"]["annotations"][TAKEN_OVER]
        == Inheritance(defaults=tuple(EarlierDefault)).record
    )


@pytest.mark.parametrize("release", RELEASES)
def test_an_adopted_cluster_stays_asynchronous_and_gets_no_certificate(release: str) -> None:
    made = installation(release)
    made.manifest["spec"].pop("patroni", None)
    world = world_of(made)
    settle(world)
    assert not world.observed.patroni.dynamic.get("synchronous_mode")
    assert not world.observed.patroni.dynamic.get("failsafe_mode")
    assert world.observed.child("Secret", f"{KEY.name}-certificate") is None
