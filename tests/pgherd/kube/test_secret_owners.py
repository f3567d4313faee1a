"""Clusters of one name in several namespaces, whose manifests put Secrets into the same namespace."""

from __future__ import annotations

import base64
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

import aiohttp
import pytest

from pgherd.act.clients import Clients, Target
from pgherd.act.executor import act
from pgherd.act.objects import create_secret
from pgherd.errors import Conflict
from pgherd.facts.key import Key
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube, Preconditions, Selection
from pgherd.kube.resources import CHILDREN, CONFIG_MAPS, POSTGRESQLS, SECRETS
from pgherd.observe.databases import Databases
from pgherd.observe.named_objects import NamedObjectsReader
from pgherd.observe.observer import Observer
from pgherd.observe.surroundings import Surroundings
from pgherd.plan.steps import CreateSecret, Delete
from pgherd.planning.passes import PlannedPass, plan_pass, plan_tear_down
from pgjobs.keys import APPLIED, SECRET_CLUSTER
from tests.pgherd.desired.contexts import configuration
from tests.pgherd.kube.conftest import new_namespace, patch_externally, serve_postgresqls
from tests.pgherd.plan.credential_secrets import CONTROLLER
from tests.support.platform.clusters import manifest

pytestmark = pytest.mark.system

NAME = "acid-shop"
OWNER = f"shop-owner-user.{NAME}.credentials.postgresql.acid.zalan.do"
SUPERUSER = f"postgres.{NAME}.credentials.postgresql.acid.zalan.do"


@dataclass
class Team:
    """A namespace with a cluster named ``acid-shop``."""

    kube: Kube
    http: aiohttp.ClientSession
    namespace: str
    options: dict[str, Any] = field(default_factory=lambda: {"enable_cross_namespace_secret": True})

    async def apply(self, secret_namespace: str, *databases: str) -> PlannedPass:
        prepared = {name: {"defaultUsers": True, "secretNamespace": secret_namespace} for name in ("shop", *databases)}
        resource = manifest(NAME, users={}, databases={}, preparedDatabases=prepared)
        await self.kube.apply(POSTGRESQLS, {**resource, "metadata": {"name": NAME, "namespace": self.namespace}})
        return await self.reconcile()

    async def plan(self) -> PlannedPass:
        config, key = configuration(**self.options), Key(self.namespace, NAME)
        caches = Caches(config.kubernetes.cluster_name_label)
        for resource in CHILDREN:
            caches.fill(resource, await self.kube.list(resource, Selection("", f"{caches.label}={NAME}")))
        named = NamedObjectsReader(self.kube, self.namespace)
        observer = Observer(caches, self.http, Surroundings(self.kube), named, self.kube.learned)
        observed = await observer.observe(key, await self.kube.get(POSTGRESQLS.at(*key)), config)
        return await plan_pass(observed, config, Databases(), datetime.now(UTC))

    async def reconcile(self) -> PlannedPass:
        """Run passes until one has no effect, and return that one."""
        for _ in range(5):
            planned = await self.plan()
            if not planned.plan.effects:
                return planned
            await act(planned.plan, Clients(self.kube, self.http), Target(), lambda step: None)
        raise AssertionError([step.describe() for step in planned.plan.effects])

    async def delete(self) -> None:
        config = configuration(**self.options)
        while True:
            plan = plan_tear_down((await self.plan()).observed, config, datetime.now(UTC), gone=True).plan
            if not (steps := [step for step in plan.effects if isinstance(step, Delete)]):
                break
            for step in steps:  # the API server alone has no garbage collector that would finish an orphaning
                (resource,) = [one for one in CHILDREN if one.kind == step.kind]
                await self.kube.delete(resource.at(step.namespace, step.name), Preconditions(uid=step.uid))
        await self.kube.delete(POSTGRESQLS.at(self.namespace, NAME), Preconditions())

    async def secrets(self) -> dict[str, str]:
        """Return the version of each Secret in this namespace."""
        found = await self.kube.list(SECRETS, Selection(self.namespace))
        return {one.metadata.name: one.metadata.resource_version for one in found}

    async def owner(self, secret: str = OWNER) -> str:
        return (await self.kube.get(SECRETS.at(self.namespace, secret))).metadata.annotations.get(SECRET_CLUSTER, "")

    async def consent(self, senders: str) -> None:
        metadata = {"name": "pgherd-consent", "namespace": self.namespace}
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"secrets-from": senders}}
        await self.kube.apply(CONFIG_MAPS, body)

    async def prepare(self, name: str, **metadata: Any) -> None:
        """Create a Secret as a user would."""
        metadata = {**metadata, "name": name, "namespace": self.namespace}
        data = {"password": base64.b64encode(b"prepared").decode()}
        await self.kube.create(SECRETS, {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data})


@pytest.fixture
async def teams(kube: Kube) -> AsyncIterator[list[Team]]:
    await serve_postgresqls(kube)
    async with aiohttp.ClientSession() as http:
        yield [Team(kube, http, await new_namespace(kube)) for _ in range(3)]


def refusals(planned: PlannedPass) -> dict[str, str]:
    assert planned.context is not None
    return {role: str(fault) for role, fault in planned.context.unusable_secrets.items()}


def warnings(planned: PlannedPass) -> list[str]:
    return [warning.message for warning in planned.advice if warning.reason == "NoConsent"]


@pytest.mark.parametrize("is_released", [False, True], ids=["recorded", "written by an earlier version"])
async def test_a_copied_manifest_leaves_the_secrets_of_the_original_alone(teams: list[Team], is_released: bool) -> None:
    prod, staging, _ = teams
    await prod.apply(prod.namespace)
    for name in await prod.secrets() if is_released else ():
        ref = SECRETS.at(prod.namespace, name)
        added = (await prod.kube.get(ref)).metadata.annotations.keys() & {SECRET_CLUSTER, "pgherd.io/secret"}
        await patch_externally(prod.kube, ref, {"metadata": {"annotations": dict.fromkeys(added)}})
    before = await prod.secrets()

    copy = await staging.apply(prod.namespace)
    assert await prod.secrets() == before
    assert f"belongs to cluster {prod.namespace}/{NAME}" in refusals(copy)["shop_owner_user"]
    assert copy.context is not None
    assert "shop_owner_user" not in copy.context.credentials
    await staging.delete()
    assert await prod.secrets() == before
    assert refusals(await prod.reconcile()) == {}
    assert await prod.owner() == await prod.owner(SUPERUSER) == f"{prod.namespace}/{NAME}"


@pytest.mark.parametrize("third", [False, True], ids=["beside the original", "in a third namespace"])
async def test_a_copy_takes_no_name_that_the_original_needs_later(teams: list[Team], third: bool) -> None:
    """Staging gets a new database first. Production is then deleted and created again."""
    prod, staging, apps = teams
    place = apps if third else prod
    await prod.apply(place.namespace)
    before = await place.secrets()
    await staging.apply(place.namespace, "billing")
    assert await place.secrets() == before

    await prod.delete()
    assert "pgherd-consent" in refusals(await staging.reconcile())["shop_owner_user"]
    assert OWNER not in await place.secrets()
    assert refusals(await prod.apply(place.namespace, "billing")) == {}
    assert await place.owner() == f"{prod.namespace}/{NAME}"


async def test_a_secret_that_a_team_prepared_for_its_own_cluster_is_not_adopted(teams: list[Team]) -> None:
    prod, staging, _ = teams
    await prod.prepare(OWNER)
    resource = manifest(NAME)
    await prod.kube.apply(POSTGRESQLS, {**resource, "metadata": {"name": NAME, "namespace": prod.namespace}})
    before = await prod.secrets()
    assert f"has its own cluster {NAME}" in refusals(await staging.apply(prod.namespace))["shop_owner_user"]
    assert await prod.secrets() == before


async def test_a_cluster_of_the_same_name_in_the_receiving_namespace_is_the_newcomer(teams: list[Team]) -> None:
    prod, _, apps = teams
    await prod.apply(apps.namespace)
    newcomer = await apps.apply(apps.namespace)
    assert f"belongs to cluster {prod.namespace}/{NAME}" in refusals(newcomer)["shop_owner_user"]
    assert refusals(await prod.apply(apps.namespace, "billing")) == {}


async def test_a_namespace_chooses_who_may_write_its_secrets(teams: list[Team]) -> None:
    prod, staging, apps = teams
    await apps.prepare(OWNER)
    await apps.consent(f"other,\r\n {prod.namespace}/{NAME}\r\n")
    before = await apps.secrets()
    assert f"add {staging.namespace}/{NAME}" in refusals(await staging.apply(apps.namespace))["shop_owner_user"]
    assert await apps.secrets() == before

    accepted = await prod.apply(apps.namespace)
    assert (refusals(accepted), warnings(accepted)) == ({}, [])
    assert accepted.context is not None
    assert accepted.context.credentials["shop_owner_user"].password.reveal() == "prepared"

    await prod.delete()
    await apps.consent(staging.namespace)
    assert refusals(await staging.reconcile()) == {}
    assert await apps.owner() == f"{staging.namespace}/{NAME}"


async def test_missing_consent_is_a_warning_until_the_option_requires_it(teams: list[Team]) -> None:
    prod, _, apps = teams
    planned = await prod.apply(apps.namespace)
    (warning,) = warnings(planned)
    assert "require_namespace_consent" in warning
    assert refusals(planned) == {}
    before = await apps.secrets()

    prod.options["require_namespace_consent"] = True
    assert "pgherd-consent" in refusals(await prod.apply(apps.namespace, "billing"))["billing_owner_user"]
    assert await apps.secrets() == before


async def test_a_copy_of_a_secret_belongs_to_the_cluster_beside_it(teams: list[Team]) -> None:
    """Users copy a source's Secrets, with their annotations, to its standby cluster in another namespace."""
    prod, standby, _ = teams
    await prod.apply(prod.namespace)
    metadata = (await prod.kube.get(SECRETS.at(prod.namespace, SUPERUSER))).metadata
    assert {APPLIED, SECRET_CLUSTER} <= metadata.annotations.keys()
    await standby.prepare(SUPERUSER, labels=metadata.labels, annotations=metadata.annotations)
    planned = await standby.apply(standby.namespace)
    assert planned.context is not None
    assert planned.context.credentials["postgres"].password.reveal() == "prepared"
    assert await standby.owner(SUPERUSER) == f"{standby.namespace}/{NAME}"


async def test_a_secret_of_another_controller_is_used_but_not_owned(teams: list[Team]) -> None:
    team = teams[0]
    team.options["enable_owner_references"] = True
    await team.prepare(OWNER, ownerReferences=[CONTROLLER])
    planned = await team.apply(team.namespace)
    assert planned.context is not None
    assert planned.context.credentials["shop_owner_user"].password.reveal() == "prepared"
    await team.delete()
    (kept,) = await team.kube.list(SECRETS, Selection(team.namespace))
    assert ([owner.kind for owner in kept.metadata.owner_references], [*kept.data]) == (
        ["ExternalSecret"],
        ["password"],
    )


async def test_a_controller_with_labels_of_its_own_is_asked_for_ours(teams: list[Team]) -> None:
    team = teams[0]
    await team.apply(team.namespace)
    await team.kube.delete(SECRETS.at(team.namespace, OWNER), Preconditions())
    await team.prepare(OWNER, ownerReferences=[CONTROLLER], labels={"reconcile.external-secrets.io/managed": "true"})
    (step,) = [step for step in (await team.plan()).plan.effects if isinstance(step, CreateSecret)]
    with pytest.raises(Conflict, match=f"ExternalSecret/vault; to use it, add the labels .*cluster-name={NAME}"):
        await create_secret(team.kube, step)
