"""A cluster of the Zalando operator is adopted without disruption.

The objects are the specification's worked examples. They are created as the Zalando operator does, by plain requests
under its field manager, and the API server adds its defaults. Then pgherd observes, plans and acts.
"""

from __future__ import annotations

import copy
from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

import aiohttp
import pytest

from pgherd.act.clients import Clients, Target
from pgherd.act.executor import act
from pgherd.act.objects import adopt
from pgherd.api.configuration.crd_form import parse_operator_configuration
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.desired.pods.statefulset import desired_statefulset
from pgherd.facts.key import Key
from pgherd.facts.objects import decoding
from pgherd.facts.objects.differences import compare
from pgherd.kube import views
from pgherd.kube.adoption import adopt as take_fields
from pgherd.kube.caches import Caches
from pgherd.kube.call import Call
from pgherd.kube.client import Kube, Selection
from pgherd.kube.resources import (
    CHILDREN,
    CONFIG_MAPS,
    CRON_JOBS,
    DEPLOYMENTS,
    NAMESPACES,
    PODS,
    POSTGRESQLS,
    SECRETS,
    SERVICE_ACCOUNTS,
    STATEFUL_SETS,
    Resource,
    resource_of,
)
from pgherd.observe.databases import Databases
from pgherd.observe.named_objects import NamedObjectsReader
from pgherd.observe.observer import Observer
from pgherd.observe.surroundings import Surroundings
from pgherd.plan.steps import Adopt, Impact, Step
from pgherd.planning.passes import PlannedPass, plan_pass
from pgjobs.keys import MADE_FOR, REQUESTED_IMAGES, ROLLING_UPDATE_FLAG, ROLLING_UPDATE_REASON, TEMPLATE_DIGEST
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.desired.golden.files import BEYOND, load, objects
from tests.pgherd.desired.golden.normalise import normalised
from tests.pgherd.kube.conftest import Server, new_namespace, patch_externally, serve_postgresqls
from tests.support.platform.zalando_releases import RELEASES, installation
from tests.support.suite.tiers import every

pytestmark = pytest.mark.system

REFERENCE = "postgres-operator"


@dataclass
class Adopted:
    """A cluster that the Zalando operator created, on a real server."""

    kube: Kube
    http: aiohttp.ClientSession
    config: OperatorConfiguration
    key: Key
    before: dict[str, Any] = field(default_factory=dict)

    async def observe(self) -> PlannedPass:
        caches = Caches(self.config.kubernetes.cluster_name_label)
        for resource in CHILDREN:
            selection = Selection(self.key.namespace, f"{caches.label}={self.key.name}")
            caches.fill(resource, await self.kube.list(resource, selection))
        named = NamedObjectsReader(self.kube, self.key.namespace)
        observer = Observer(caches, self.http, Surroundings(self.kube), named, self.kube.learned)
        resource_seen = await self.kube.get(POSTGRESQLS.at(*self.key))
        observed = await observer.observe(self.key, resource_seen, self.config)
        return await plan_pass(observed, self.config, Databases(), datetime.now(UTC))

    async def run(self) -> list[str]:
        """Run one pass and return its steps, except those that add connection keys."""
        ahead = await self.observe()
        assert not ahead.plan.faults, ahead.plan.faults
        outcome = await act(ahead.plan, Clients(self.kube, self.http), Target(), lambda step: None)
        assert not outcome.failed, {name: [str(one) for one in all_] for name, all_ in outcome.failed.items()}
        return [step.describe() for step in without_keys(outcome.done)]

    async def whole(self, resource: Resource[Any], name: str) -> dict[str, Any]:
        return await self.kube.get(resource.whole().at(self.key.namespace, name))

    async def pods(self) -> dict[str, dict[str, Any]]:
        selection = Selection(self.key.namespace, f"cluster-name={self.key.name}")
        found = await self.kube.list(PODS.whole(), selection)
        return {pod["metadata"]["name"]: pod for pod in found}


@pytest.fixture
async def http() -> AsyncIterator[aiohttp.ClientSession]:
    async with aiohttp.ClientSession() as session:
        yield session


async def as_reference(kube: Kube, manifest: dict[str, Any], manager: str = REFERENCE) -> None:
    resource = resource_of(manifest["kind"])
    path = resource.path(manifest["metadata"]["namespace"])
    await kube.connection.fetch(Call("POST", path, "create", {"fieldManager": manager}, decoding.plain(manifest)))


async def merge(kube: Kube, resource: Resource[Any], where: tuple[str, str], body: Any) -> None:
    """Patch an object as the Zalando operator."""
    path = resource.at(*where).path
    kind = "application/merge-patch+json"
    await kube.connection.fetch(Call("PATCH", path, "patch", {"fieldManager": REFERENCE}, body, kind))


async def cluster_of_the_reference(kube: Kube, http: aiohttp.ClientSession, example: str, **changes: Any) -> Adopted:
    """``changes`` are options of the configuration that pgherd is started with."""
    await serve_postgresqls(kube)
    namespace = await new_namespace(kube)
    resource = load(example, "input.yaml")
    old = resource["metadata"]["namespace"], resource["metadata"].pop("uid")
    await kube.apply(NAMESPACES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
    resource = moved(resource, old, (namespace, ""))
    path = POSTGRESQLS.path(namespace)
    made = views.mapping.decode(
        await kube.connection.fetch(Call("POST", path, "create", {"fieldManager": "kubectl-create"}, resource))
    )
    uid, name = made["metadata"]["uid"], resource["metadata"]["name"]
    children = [moved(child, old, (namespace, uid)) for child in objects(example).values()]
    await surroundings(kube, example, namespace)
    (template,) = [child for child in children if child["kind"] == "StatefulSet"]
    for ordinal in range(template["spec"]["replicas"]):
        await as_reference(kube, pod_of(template, ordinal), "kube-controller-manager")
    for child in children:
        await as_reference(kube, child)
    options = load("b", "configuration.yaml") | {"pod_environment_configmap": "pg-env"} if example == "b" else {}
    options |= {"kubernetes_use_configmaps": False} if example == "c" else {}
    adopted = Adopted(kube, http, configuration(**{**options, **changes}), Key(namespace, name))
    adopted.before = await adopted.pods()
    assert adopted.before
    return adopted


async def surroundings(kube: Kube, example: str, namespace: str) -> None:
    """Prerequisites: account and binding of the pods, and what the configuration of B names."""
    place = {"namespace": namespace}
    await as_reference(
        kube, {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "postgres-pod", **place}}
    )
    group = "rbac.authorization.k8s.io"
    binding = {"apiVersion": f"{group}/v1", "kind": "RoleBinding", "metadata": {"name": "postgres-pod", **place}}
    await as_reference(
        kube, {**binding, "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": "postgres-pod"}, "subjects": []}
    )
    if example == "b":
        head = {"apiVersion": "v1", "metadata": {"name": "pg-env", **place}}
        await kube.create(CONFIG_MAPS, {**head, "kind": "ConfigMap", "data": load("b", "environment.yaml")})
        keys = {"AWS_SECRET_ACCESS_KEY": "eA==", "AWS_ACCESS_KEY_ID": "eA=="}
        secret = {**head, "kind": "Secret", "metadata": {"name": "pg-env-secret", **place}, "data": keys}
        await kube.create(SECRETS, secret)


def moved(thing: Any, old: tuple[str, str], new: tuple[str, str]) -> Any:
    """Return the same objects in another namespace, for a resource with another UID."""
    if isinstance(thing, dict):
        return {key: moved(value, old, new) for key, value in thing.items()}
    if isinstance(thing, list):
        return [moved(value, old, new) for value in thing]
    if isinstance(thing, str):
        return new[0] if thing == old[0] else thing.replace(old[1], new[1]).replace(f".{old[0]}.", f".{new[0]}.")
    return thing


def pod_of(statefulset: dict[str, Any], ordinal: int) -> dict[str, Any]:
    """Return a pod as the StatefulSet controller creates it."""
    name = f"{statefulset['metadata']['name']}-{ordinal}"
    template = copy.deepcopy(statefulset["spec"]["template"])
    claim = {"name": "pgdata", "persistentVolumeClaim": {"claimName": f"pgdata-{name}"}}
    spec = template["spec"]
    spec["volumes"] = [*(spec.get("volumes") or []), claim]
    metadata = {**template["metadata"], "name": name, "namespace": statefulset["metadata"]["namespace"]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def without_keys(steps: Iterable[Step]) -> list[Step]:
    """Omit the steps that add connection keys to Secrets, one pass after their adoption."""
    return [step for step in steps if not step.describe().startswith("update the connection keys")]


def told(ahead: PlannedPass) -> list[tuple[str, str]]:
    return [(step.describe(), step.reason) for step in without_keys(ahead.plan.effects)]


def untouched(before: dict[str, Any], after: dict[str, Any]) -> None:
    """Assert that no pod was recreated, stopped or changed, except for its annotations."""
    assert before.keys() == after.keys()
    for name, pod in before.items():
        same = after[name]
        assert same["metadata"]["uid"] == pod["metadata"]["uid"]
        assert "deletionTimestamp" not in same["metadata"]
        assert same["spec"] == pod["spec"]
        assert same["metadata"]["labels"] == pod["metadata"]["labels"]


@pytest.mark.parametrize("example", ["a", "b", "c"])
async def test_only_the_adoption_is_planned(kube: Kube, http: aiohttp.ClientSession, example: str) -> None:
    adopted = await cluster_of_the_reference(kube, http, example)
    name = adopted.key.name
    secrets = {view.metadata.name: view.data for view in await kube.list(SECRETS, Selection(adopted.key.namespace))}
    deployments = {
        view["metadata"]["name"]: view
        for view in await kube.list(DEPLOYMENTS.whole(), Selection(adopted.key.namespace))
    }
    statefulset = await adopted.whole(STATEFUL_SETS, name)
    ahead = await adopted.observe()
    adoption, *others = ahead.plan.effects
    assert isinstance(adoption, Adopt)
    assert [step.describe() for step in others] == [f"create {one}" for one in BEYOND[example]]
    assert [one.removes for one in adoption.adoptions if one.removes] == [], "defaults do not count"
    assert not ahead.plan.blocked
    await adopted.run()

    assert await adopted.run() == []
    assert (await adopted.observe()).plan.effects == ()
    pods = await adopted.pods()
    untouched(adopted.before, pods)
    after = await adopted.whole(STATEFUL_SETS, name)
    digest = after["spec"]["template"]["metadata"]["annotations"].pop(TEMPLATE_DIGEST)
    del after["spec"]["template"]["metadata"]["annotations"][REQUESTED_IMAGES]
    del after["spec"]["template"]["metadata"]["annotations"][MADE_FOR]
    assert {pod["metadata"]["annotations"][TEMPLATE_DIGEST] for pod in pods.values()} == {digest}
    assert normalised(after)["spec"] == normalised(statefulset)["spec"]
    for view in await kube.list(SECRETS, Selection(adopted.key.namespace)):
        assert {key: view.data[key] for key in secrets[view.metadata.name]} == secrets[view.metadata.name]
        assert "uri" in view.data or "credentials" not in view.metadata.name
    for view in await kube.list(DEPLOYMENTS.whole(), Selection(adopted.key.namespace)):
        assert view["spec"] == deployments[view["metadata"]["name"]]["spec"], "any change would replace pooler pods"


async def test_an_interrupted_adoption_continues(kube: Kube, http: aiohttp.ClientSession) -> None:
    adopted = await cluster_of_the_reference(kube, http, "a")
    (step,) = (await adopted.observe()).plan.effects
    assert isinstance(step, Adopt)
    await adopt(kube, replace(step, adoptions=step.adoptions[:3], pods=step.pods[:1]))
    last = step.adoptions[3].manifest
    await take_fields(kube, last)  # died between the two halves of one
    (rest,) = without_keys((await adopted.observe()).plan.effects)
    assert isinstance(rest, Adopt)
    assert rest.pods == step.pods[1:]
    await adopted.run()
    assert told(await adopted.observe()) == []
    untouched(adopted.before, await adopted.pods())
    assert all(pod["metadata"]["annotations"][TEMPLATE_DIGEST] for pod in (await adopted.pods()).values())


async def test_a_change_that_needs_new_pods_is_flagged_before_it_is_written(
    kube: Kube, http: aiohttp.ClientSession
) -> None:
    """The reason survives the overwritten template, even if the operator dies."""
    adopted = await cluster_of_the_reference(kube, http, "a", default_cpu_request="200m", pam_role_name="people")
    done = await adopted.run()
    first, second = "acid-demo-0", "acid-demo-1"
    assert done[0] == f"ask for a rolling update on Pod/{first}"
    assert done[1] == f"ask for a rolling update on Pod/{second}"
    assert "apply StatefulSet/acid-demo" in done
    for pod in (await adopted.pods()).values():
        annotations = pod["metadata"]["annotations"]
        assert annotations[ROLLING_UPDATE_FLAG] == "true"
        assert annotations[ROLLING_UPDATE_REASON] == (
            "container postgres: resources, container postgres: env HUMAN_ROLE"
        )
    untouched(adopted.before, await adopted.pods())


async def test_a_field_that_is_no_longer_desired_is_named_and_removed(kube: Kube, http: aiohttp.ClientSession) -> None:
    adopted = await cluster_of_the_reference(kube, http, "a")
    annotations = {"metadata": {"annotations": {"former": "x"}}}
    await merge(kube, STATEFUL_SETS, (adopted.key.namespace, "acid-demo"), annotations)
    (step,) = await adopted.run()
    assert step.endswith("; remove metadata.annotations[former] from StatefulSet/acid-demo")
    assert "former" not in (await adopted.whole(STATEFUL_SETS, "acid-demo"))["metadata"]["annotations"]


async def cluster_of_a_release(kube: Kube, http: aiohttp.ClientSession, release: str) -> Adopted:
    await serve_postgresqls(kube)
    namespace, made = await new_namespace(kube), installation(release)
    await kube.apply(NAMESPACES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
    made.configuration["kubernetes"]["pod_environment_configmap"] = f"{namespace}/pod-config"
    old = made.namespace, made.manifest["metadata"].pop("uid")
    await as_reference(kube, moved(made.manifest, old, (namespace, "")), "kubectl-create")
    uid = (await kube.get(POSTGRESQLS.at(namespace, made.name))).metadata.uid
    for child in (moved(child, old, (namespace, uid)) for child in made.objects):
        for ordinal in range(child["spec"]["replicas"] if child["kind"] == "StatefulSet" else 0):
            await as_reference(kube, pod_of(child, ordinal), "kube-controller-manager")
        await as_reference(kube, child)
    config = parse_operator_configuration({"configuration": made.options})
    adopted = Adopted(kube, http, config, Key(namespace, made.name))
    adopted.before = await adopted.pods()
    return adopted


@pytest.mark.parametrize("release", every(4, RELEASES))
async def test_each_release_loses_only_the_named_fields(kube: Kube, http: aiohttp.ClientSession, release: str) -> None:
    async def stored() -> dict[str, Any]:
        selection = Selection(adopted.key.namespace, f"cluster-name={adopted.key.name}")
        kinds = ("StatefulSet", "Deployment", "CronJob", "Service", "PodDisruptionBudget", "Endpoints")
        found = {kind: await kube.list(resource_of(kind).whole(), selection) for kind in kinds}
        return {f"{kind}/{one['metadata']['name']}": one for kind in kinds for one in found[kind]}

    adopted = await cluster_of_a_release(kube, http, release)
    before, steps = await stored(), (await adopted.observe()).plan.effects
    assert {step.impact for step in steps} == {Impact.NONE}
    writes = [one for step in steps for one in (step.adoptions if isinstance(step, Adopt) else [step])]
    named = {
        (one.subject, path.removesuffix("[StatefulSet]")) for one in writes for path in getattr(one, "removes", ())
    }
    await adopted.run()
    assert await adopted.run() == []
    after = await stored()
    changes = [(name, change) for name in before for change in compare("", before[name], after[name])]
    assert {(name, change.path) for name, change in changes if not change.new} == named
    changed = [f"{name} {change}" for name, change in changes if change.old and change.new]
    assert [line for line in changed if "SPILO_CONFIGURATION" not in line] == [], "only its order of keys may differ"
    untouched(adopted.before, await adopted.pods())


async def test_the_backup_job_and_poolers_of_a_full_cluster(kube: Kube, http: aiohttp.ClientSession) -> None:
    """After the adoption our digests apply, so one change is one step."""
    adopted = await cluster_of_the_reference(kube, http, "b")
    await adopted.run()
    change = {"spec": {"logicalBackupSchedule": "7 7 * * *"}}
    await merge(kube, POSTGRESQLS, tuple(adopted.key), change)  # type: ignore[arg-type]
    assert [step.describe() for step in without_keys((await adopted.observe()).plan.effects)] == [
        "apply CronJob/logical-backup-acid-shop"
    ]
    await adopted.run()
    job = await adopted.whole(CRON_JOBS, "logical-backup-acid-shop")
    assert job["spec"]["schedule"] == "7 7 * * *"


async def test_pods_that_the_zalando_operator_recreated_meanwhile_stay(kube: Kube, http: aiohttp.ClientSession) -> None:
    """Migrate to pgherd, back, and to pgherd again.

    The Zalando operator keeps our annotations when it changes the template, so its new pods carry an outdated digest.
    """
    adopted = await cluster_of_the_reference(kube, http, "a")
    await adopted.run()
    spec = (await adopted.whole(STATEFUL_SETS, "acid-demo"))["spec"]
    spec["template"]["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "300m"
    where = (adopted.key.namespace, "acid-demo")
    await merge(kube, STATEFUL_SETS, where, {"spec": spec})
    await merge(kube, POSTGRESQLS, where, {"spec": {"resources": {"requests": {"cpu": "300m"}}}})
    (step,) = without_keys((await adopted.observe()).plan.effects)
    assert isinstance(step, Adopt)
    await adopted.run()
    assert told(await adopted.observe()) == []
    template = (await adopted.whole(STATEFUL_SETS, "acid-demo"))["spec"]["template"]
    digest = template["metadata"]["annotations"][TEMPLATE_DIGEST]
    assert {pod["metadata"]["annotations"][TEMPLATE_DIGEST] for pod in (await adopted.pods()).values()} == {digest}


ODD: dict[str, Any] = {
    "env": [
        {"name": "MEMORY", "valueFrom": {"resourceFieldRef": {"resource": "limits.memory"}}},
        {"name": "MEGABYTES", "valueFrom": {"resourceFieldRef": {"resource": "limits.memory", "divisor": "1Mi"}}},
        {"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
        {"name": "MAYBE", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b", "optional": False}}},
        {"name": "EMPTY", "value": ""},
    ],
    "envFrom": [{"prefix": "", "configMapRef": {"name": "a", "optional": True}}],
    "livenessProbe": {"initialDelaySeconds": 0, "timeoutSeconds": 0, "httpGet": {"path": "/liveness", "port": 8008}},
    "initContainers": [
        {
            "name": "first",
            "image": "busybox",
            "command": ["true"],
            "env": [{"name": "A", "value": "$(B)"}],
            "resources": {"requests": {"cpu": "0.50", "memory": "1024Mi"}, "limits": {"memory": "1Gi"}},
            "securityContext": {"runAsUser": 0, "privileged": False, "capabilities": {"add": []}},
            "volumeMounts": [{"name": "pgdata", "mountPath": "/data", "readOnly": False, "subPath": ""}],
            "ports": [{"containerPort": 80, "hostPort": 0, "name": ""}],
        }
    ],
    "sidecars": [{"name": "second", "image": "busybox", "ports": [{"containerPort": 81}], "resources": {}}],
    "resources": {"requests": {"cpu": "1.0", "memory": "1e9"}, "limits": {"cpu": "1000m", "memory": "2000000K"}},
    "volume": {"size": "1.5Gi", "selector": {"matchLabels": {"a": "b"}, "matchExpressions": []}},
    "tolerations": [{"key": "a", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 0}],
    "topologySpreadConstraints": [
        {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {}}
    ],
    "nodeAffinity": {
        "preferredDuringSchedulingIgnoredDuringExecution": [],
        "requiredDuringSchedulingIgnoredDuringExecution": {
            "nodeSelectorTerms": [{"matchExpressions": [{"key": "a", "operator": "Exists", "values": []}]}]
        },
    },
    "additionalVolumes": [
        {"name": "empty", "mountPath": "/opt/a", "subPath": "", "volumeSource": {"emptyDir": {}}},
        {"name": "config", "mountPath": "/opt/b", "volumeSource": {"configMap": {"name": "x"}}},
        {
            "name": "host",
            "mountPath": "/opt/c",
            "targetContainers": ["all"],
            "volumeSource": {"hostPath": {"path": "/"}},
        },
        {
            "name": "several",
            "mountPath": "/opt/d",
            "volumeSource": {"projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}},
        },
    ],
    "spiloFSGroup": 0,
}
"""Fields whose spelling an API server changes, or to which it adds something."""


async def test_an_unusual_manifest_recreates_no_pod(kube: Kube, http: aiohttp.ClientSession) -> None:
    adopted = await cluster_of_the_reference(kube, http, "a")
    await merge(kube, POSTGRESQLS, tuple(adopted.key), {"spec": ODD})  # type: ignore[arg-type]
    ahead = await adopted.observe()
    assert ahead.context is not None
    desired = decoding.plain(desired_statefulset(ahead.context))
    await kube.delete(STATEFUL_SETS.at(*adopted.key))
    await as_reference(kube, desired)
    (step,) = (await adopted.observe()).plan.effects
    assert isinstance(step, Adopt)
    assert [one.removes for one in step.adoptions if one.removes] == []
    await adopted.run()
    assert told(await adopted.observe()) == []
    untouched(adopted.before, await adopted.pods())


async def test_adoption_with_only_the_zalando_permissions(
    local: Server, local_kube: Kube, http: aiohttp.ClientSession
) -> None:
    """That role may create and delete disruption budgets, but not change them (spec deployment 2.4)."""
    adopted = await cluster_of_the_reference(local_kube, http, "a")
    resource = "poddisruptionbudgets.policy"
    local.faults.add("status", verb="patch", resource=resource, code=403, times=0, message="not granted")
    await adopted.run()
    assert told(await adopted.observe()) == []
    untouched(adopted.before, await adopted.pods())


@pytest.mark.system
async def test_the_role_for_irsa_reaches_the_existing_account(kube: Kube, http: aiohttp.ClientSession) -> None:
    adopted = await cluster_of_the_reference(kube, http, "a")
    account, key = SERVICE_ACCOUNTS.at(adopted.key.namespace, "postgres-pod"), "eks.amazonaws.com/role-arn"

    async def annotations_with(role: str) -> dict[str, str]:
        adopted.config = configuration(irsa_role_arn=role)
        await adopted.run()
        return (await kube.get(account)).metadata.annotations

    await patch_externally(kube, account, {"metadata": {"annotations": {"team": "shop"}}})
    for role in ("first", "second"):
        assert await annotations_with(role) == {"team": "shop", key: role, "pgherd.io/role-arn": role}
    assert await annotations_with("") == {"team": "shop"}
    await patch_externally(kube, account, {"metadata": {"annotations": {key: "of the team"}}})
    for role in ("first", ""):
        assert (await annotations_with(role))[key] == "of the team"
