"""Objects that the configuration names are fetched and cached. For environment Secrets, only keys are kept."""

from __future__ import annotations

import asyncio
import base64
from datetime import timedelta
from typing import Any

import pytest

from pgarchive.codec.key_variables import key_digest
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.server import Tls
from pgherd.certificates import AUTHORITY, make_pair
from pgherd.desired.pods.environment import secret_variable
from pgherd.desired.pods.references import Reference
from pgherd.facts.certificates import ServerIdentity
from pgherd.facts.key import Key
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.secret import Secret
from pgherd.facts.unknown import Unknown
from pgherd.kube.caches import Caches
from pgherd.kube.call import Call
from pgherd.kube.client import Kube
from pgherd.kube.resources import CONFIG_MAPS, PRIORITY_CLASSES, SECRETS
from pgherd.observe import named_objects
from pgherd.observe.backup_key import secret_without_key
from pgherd.observe.named_objects import NamedObjectsReader
from tests.pgherd.kube.conftest import Server, new_namespace
from tests.support.host.polling import until

HIDDEN = "not-for-logs"


def config(**options: Any) -> OperatorConfiguration:
    backup = {"logical_backup_cronjob_environment_secret": options.pop("job", "")}
    return OperatorConfiguration.model_validate({"kubernetes": options, "logical_backup": backup})


async def make_secret(kube: Kube, namespace: str, name: str, **data: str) -> None:
    encoded = {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}
    metadata = {"namespace": namespace, "name": name}
    await kube.create(SECRETS, {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": encoded})


async def make_config_map(kube: Kube, namespace: str, name: str, **data: str) -> None:
    metadata = {"namespace": namespace, "name": name}
    await kube.create(CONFIG_MAPS, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})


@pytest.fixture
async def calls(local_kube: Kube, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Requests sent to the server."""
    asked: list[str] = []
    fetch = local_kube.connection.fetch

    async def watched(call: Call) -> bytes:
        asked.append(f"{call.method} {call.path}")
        return await fetch(call)

    monkeypatch.setattr(local_kube.connection, "fetch", watched)
    return asked


async def test_a_second_observation_makes_no_request(local: Server, local_kube: Kube, calls: list[str]) -> None:
    home, here = await new_namespace(local_kube), await new_namespace(local_kube)
    await make_config_map(local_kube, home, "env", A="1")
    await make_secret(local_kube, here, "env", TOKEN=HIDDEN, KEY=HIDDEN)
    await make_secret(local_kube, here, "dump", AWS=HIDDEN)
    await make_secret(local_kube, home, "roles", u="robot", p=HIDDEN)
    await make_config_map(local_kube, home, "roles", other="{}")
    reader = NamedObjectsReader(local_kube, home)
    role = {"secretname": "roles", "userkey": "u", "passwordkey": "p"}
    options = config(
        pod_environment_configmap="env", pod_environment_secret="env", job="dump", infrastructure_roles_secrets=[role]
    )
    calls.clear()
    first = await reader.read(here, options, backup=True)
    assert first.pod_configmap == {"A": "1"}
    assert first.pod_secret_keys == ("KEY", "TOKEN")
    assert first.backup_secret_keys == ("AWS",)
    assert first.infrastructure_roles["robot"].password == Secret(HIDDEN)
    assert [complaint.path for complaint in first.complaints] == ["infrastructure role other"]
    assert len(calls) == 5
    assert HIDDEN not in repr(first)
    assert HIDDEN not in repr([seen for key, seen in reader._seen.items() if key[1] == "keys"])
    calls.clear()
    assert await reader.read(here, options, backup=True) == first
    assert calls == []
    assert (await reader.read(here, options, backup=False)).backup_secret_keys is None


async def test_no_request_is_sent_if_no_object_is_named(local_kube: Kube, calls: list[str]) -> None:
    found = await NamedObjectsReader(local_kube, "home").read("here", config(), backup=True)
    assert (found.pod_configmap, found.pod_secret_keys, found.backup_secret_keys) == (None, None, None)
    assert calls == []


async def test_a_missing_object_is_fetched_again(local_kube: Kube, calls: list[str]) -> None:
    """The ConfigMap may also be in the cluster's namespace."""
    home, here = await new_namespace(local_kube), await new_namespace(local_kube)
    reader = NamedObjectsReader(local_kube, home)
    options = config(pod_environment_configmap="env", pod_environment_secret="env")
    assert (await reader.read(here, options, backup=False)).pod_configmap is None
    await make_config_map(local_kube, here, "env", A="1")
    await make_secret(local_kube, here, "env", B="2")
    found = await reader.read(here, options, backup=False)
    assert found.pod_configmap == {"A": "1"}
    assert found.pod_secret_keys == ("B",)


async def test_an_object_that_pods_need_and_that_does_not_exist(local_kube: Kube, calls: list[str]) -> None:
    here = await new_namespace(local_kube)
    cluster, reader = Key(here, "acid-a"), NamedObjectsReader(local_kube, here)
    priority = Reference("spec.podPriorityClassName", "PriorityClass", "urgent")
    settings = Reference("spec.envFrom[0]", "ConfigMap", "settings")
    token = Reference("spec.env[0].valueFrom", "Secret", "tokens", ("token",))

    for reference in (priority, settings, token):
        fault = await reader.missing(cluster, [reference])
        assert f"{reference.field}: names the {reference.kind} {reference.name}, which does not exist" in str(fault)
    await local_kube.create(
        PRIORITY_CLASSES,
        {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "urgent"}, "value": 9},
    )
    await make_config_map(local_kube, here, "settings", A="1")
    await make_secret(local_kube, here, "tokens", other=HIDDEN)
    assert await reader.missing(cluster, [priority, settings]) is None
    assert "names the key token of the Secret tokens, which has no such key" in str(
        await reader.missing(cluster, [token])
    )
    await local_kube.patch(SECRETS.at(here, "tokens"), {"data": {"token": "YQ=="}})
    assert await reader.missing(cluster, [token]) is None
    calls.clear()
    assert await reader.missing(cluster, [priority, settings, token]) is None
    assert calls == []


async def test_a_binary_file_of_a_config_map_is_one_of_its_keys(local_kube: Kube) -> None:
    here = await new_namespace(local_kube)
    head = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "files", "namespace": here}}
    await local_kube.create(CONFIG_MAPS, {**head, "data": {"a": "1"}, "binaryData": {"keys.p12": "/w=="}})
    files = Reference("spec.additionalVolumes[0].volumeSource", "ConfigMap", "files", ("a", "keys.p12"))
    assert await NamedObjectsReader(local_kube, here).missing(Key(here, "acid-a"), [files]) is None


async def test_an_unreadable_object_counts_as_existing(local: Server, local_kube: Kube) -> None:
    reader = NamedObjectsReader(local_kube, "default")
    local.faults.add("status", verb="get", resource="secrets", code=403, times=0)
    assert await reader.missing(Key("default", "acid-a"), [Reference("spec.tls", "Secret", "hidden", ("a",))]) is None


async def test_a_renewed_certificate_is_read_after_a_pass_that_failed(local_kube: Kube) -> None:
    """Its authority may differ, and then no connection to the database would succeed."""
    here = await new_namespace(local_kube)
    cluster, reader = Key(here, "acid-a"), NamedObjectsReader(local_kube, here)
    tls = Tls.model_validate({"secretName": "cert", "caFile": "ca.crt"})
    trusted = []
    for _ in range(2):
        authority = await make_pair("authority", AUTHORITY, timedelta(days=1))
        pair = await make_pair("db.example.org", {}, timedelta(days=1), authority)
        files = {"tls.crt": pair.certificate, "tls.key": pair.key.reveal(), "ca.crt": authority.certificate}
        await make_secret(local_kube, here, "cert", **files)
        reader.doubt(cluster)
        trusted.append(await reader.certificate(cluster, tls))
        assert trusted[-1] == ServerIdentity("db.example.org", authority.certificate)
        await local_kube.delete(SECRETS.at(here, "cert"))
        assert await reader.certificate(cluster, tls) == trusted[-1], "it is remembered while the cluster is healthy"


async def test_secrets_of_clusters_come_from_the_caches(local_kube: Kube, calls: list[str]) -> None:
    """Otherwise a recreated cluster would be verified with the previous cluster's authority."""
    caches = Caches()
    reader = NamedObjectsReader(local_kube, "here", caches=caches)
    for version, key in enumerate(("a", "b"), 1):
        metadata = Metadata(namespace="here", name="cert", resource_version=str(version))
        caches.store(SECRETS).put(SecretObject(metadata=metadata, data={key: Secret("1")}))
        assert await reader.missing(Key("here", "acid-a"), [Reference("spec.tls", "Secret", "cert", (key,))]) is None
    assert calls == []


async def test_an_unreadable_object_differs_from_a_missing_one(local: Server, local_kube: Kube) -> None:
    here = await new_namespace(local_kube)
    await make_secret(local_kube, here, "env", TOKEN=HIDDEN)
    await make_secret(local_kube, here, "roles", u="robot", p=HIDDEN)
    await make_config_map(local_kube, here, "env", A="1")
    role = {"secretname": f"{here}/roles", "userkey": "u", "passwordkey": "p"}
    options = config(
        pod_environment_configmap=f"{here}/env",
        pod_environment_secret="env",
        job="env",
        infrastructure_roles_secrets=[role],
    )
    reader = NamedObjectsReader(local_kube, here)
    for resource in ("secrets", "configmaps"):
        local.faults.add("status", verb="get", resource=resource, code=403, times=0)
    found = await reader.read(here, options, backup=True)
    assert isinstance(found.pod_configmap, Unknown)
    assert isinstance(found.pod_secret_keys, Unknown)
    assert isinstance(found.backup_secret_keys, Unknown)
    assert found.infrastructure_roles == {}
    assert found.roles_unread.startswith(f"infrastructure roles: Secret {here}/roles cannot be read: get Secret ")
    assert [str(complaint) for complaint in found.complaints] == [found.roles_unread]
    local.faults.clear()
    allowed = await reader.read(here, options, backup=True)
    assert (allowed.pod_secret_keys, allowed.roles_unread) == (("TOKEN",), "")
    assert list(allowed.infrastructure_roles) == ["robot"]


async def test_a_change_is_noticed_and_triggers_one_pass(local: Server, local_kube: Kube, calls: list[str]) -> None:
    here = await new_namespace(local_kube)
    await make_config_map(local_kube, here, "env", A="1")
    options = config(pod_environment_configmap=f"{here}/env", pod_environment_secret="late")
    reader = NamedObjectsReader(local_kube, here)
    assert not await reader.changed()
    await reader.read(here, options, backup=False)
    assert not await reader.changed()

    await local_kube.patch(CONFIG_MAPS.at(here, "env"), {"data": {"A": "2"}})
    assert await reader.changed()
    assert not await reader.changed()
    calls.clear()
    found = await reader.read(here, options, backup=False)
    assert found.pod_configmap == {"A": "2"}
    assert not [call for call in calls if "configmaps" in call], "it was read just now"

    # A missing object is created and deleted again.
    await make_secret(local_kube, here, "late", TOKEN=HIDDEN)
    assert await reader.changed()
    assert (await reader.read(here, options, backup=False)).pod_secret_keys == ("TOKEN",)
    await local_kube.delete(SECRETS.at(here, "late"))
    assert await reader.changed()
    assert (await reader.read(here, options, backup=False)).pod_secret_keys is None


async def test_a_failed_read_is_not_a_change(local: Server, local_kube: Kube) -> None:
    here = await new_namespace(local_kube)
    await make_config_map(local_kube, here, "env", A="1")
    reader = NamedObjectsReader(local_kube, here)
    options = config(pod_environment_configmap=f"{here}/env")
    await reader.read(here, options, backup=False)
    rule = local.faults.add("status", verb="get", resource="configmaps", code=403, times=0)
    assert not await reader.changed()
    assert rule.hits == 1
    local.faults.clear()
    assert not await reader.changed()


async def test_a_follower_is_notified_of_a_change_and_survives_a_busy_server(
    local: Server, local_kube: Kube, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(named_objects, "FOLLOWED", 0.05)
    here = await new_namespace(local_kube)
    await make_config_map(local_kube, here, "env", A="1")
    reader = NamedObjectsReader(local_kube, here)
    await reader.read(here, config(pod_environment_configmap=f"{here}/env"), backup=False)
    told = asyncio.Event()
    following = asyncio.create_task(reader.follow(told.set))
    rule = local.faults.add("status", verb="get", resource="configmaps", code=503, times=2)
    await until(lambda: rule.hits == 2)
    assert not told.is_set()
    await local_kube.patch(CONFIG_MAPS.at(here, "env"), {"data": {"A": "2"}})
    async with asyncio.timeout(60):
        await told.wait()
    following.cancel()


async def test_a_secret_that_lacks_the_leaders_key_is_named(local_kube: Kube) -> None:
    here = await new_namespace(local_kube)
    await make_secret(local_kube, here, "keys", first=f"{HIDDEN}\n", second="another")
    reader = NamedObjectsReader(local_kube, here)

    async def lacking(**keys: str) -> str:
        variables = {name: secret_variable(name, "keys", key) for name, key in keys.items()}
        return await secret_without_key(reader, here, variables, key_digest(HIDDEN))

    assert await lacking(WALG_LIBSODIUM_KEY="first") == ""
    assert await lacking(WALG_LIBSODIUM_KEY="second") == "keys"
    assert await lacking(WALG_LIBSODIUM_KEY="deleted") == "keys"
    assert await lacking(WALG_LIBSODIUM_KEY="second", PGARCHIVE_EARLIER_KEY_1="first") == ""
