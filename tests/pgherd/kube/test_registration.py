"""At startup, the operator creates or updates the CRDs, and never downgrades them."""

from __future__ import annotations

import asyncio
import copy
import secrets
from collections.abc import Mapping
from typing import Any

import pytest

from pgherd import __version__
from pgherd.api.configuration.startup import DefinitionWait
from pgherd.api.crd import crds
from pgherd.api.release import with_release
from pgherd.controllers import registration
from pgherd.controllers.registration import register
from pgherd.facts.objects import fingerprint
from pgherd.kube.call import Call
from pgherd.kube.client import Kube
from pgherd.kube.resources import CUSTOM_RESOURCE_DEFINITIONS
from pgjobs.keys import APPLIED, RELEASE
from tests.pgherd.kube.conftest import Server


@pytest.fixture
def definition() -> dict[str, Any]:
    return in_group_of_its_own(crds()[2])


def in_group_of_its_own(definition: Mapping[str, Any]) -> dict[str, Any]:
    """The real API server serves all test processes."""
    one: dict[str, Any] = copy.deepcopy(dict(definition))
    one["spec"]["group"] = f"registration-{secrets.token_hex(4)}.example.org"
    one["metadata"]["name"] = f"{one['spec']['names']['plural']}.{one['spec']['group']}"
    return one


async def live(kube: Kube, definition: dict[str, Any]) -> dict[str, Any]:
    found: dict[str, Any] = await kube.get(CUSTOM_RESOURCE_DEFINITIONS.whole().of(definition))
    return found


def fields_of(found: dict[str, Any]) -> Any:
    return found["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"].keys()


def changed(definition: dict[str, Any]) -> dict[str, Any]:
    """Return the CRD with a field that this release does not know."""
    one = copy.deepcopy(definition)
    fields: dict[str, Any] = one["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
    fields["fromTheFuture"] = {"type": "string"}
    return one


async def test_crds_are_created_once_and_then_left_alone(kube: Kube, definition: dict[str, Any]) -> None:
    await register(kube, [definition])
    first = await live(kube, definition)
    assert first["metadata"]["annotations"][RELEASE] == __version__
    await register(kube, [definition])
    assert (await live(kube, definition))["metadata"]["generation"] == first["metadata"]["generation"]


async def test_our_own_crds_do_not_count_as_overwritten(kube: Kube, caplog: pytest.LogCaptureFixture) -> None:
    """This holds despite the defaults that the API server adds."""
    definitions = [in_group_of_its_own(one) for one in crds()]
    await register(kube, definitions)
    await register(kube, definitions)
    assert "overwritten" not in caplog.text


@pytest.mark.parametrize("version", ["0.0.9", "", "unknown"])
async def test_an_older_crd_is_updated(kube: Kube, definition: dict[str, Any], version: str) -> None:
    await kube.apply(CUSTOM_RESOURCE_DEFINITIONS, with_release(changed(definition), version))
    await register(kube, [definition])
    found = await live(kube, definition)
    assert "fromTheFuture" not in fields_of(found)
    assert found["metadata"]["annotations"][APPLIED] == fingerprint.intent(with_release(definition))


async def test_an_unmarked_crd_is_updated(kube: Kube, definition: dict[str, Any]) -> None:
    """The CRD is created as Helm and kubectl would create it."""
    await kube.create(CUSTOM_RESOURCE_DEFINITIONS, definition)
    await register(kube, [definition])
    assert (await live(kube, definition))["metadata"]["annotations"][RELEASE] == __version__


async def test_a_crd_that_the_zalando_operator_overwrote_is_updated(kube: Kube, definition: dict[str, Any]) -> None:
    """After a rollback, the Zalando operator replaces the spec and leaves our annotations."""
    await register(kube, [definition])
    theirs = changed(await live(kube, definition))
    ref = CUSTOM_RESOURCE_DEFINITIONS.of(definition)
    await kube.connection.fetch(Call("PUT", ref.path, "update", {"fieldManager": "postgres-operator"}, theirs))
    await register(kube, [definition])
    assert "fromTheFuture" not in fields_of(await live(kube, definition))


def overwritten(found: dict[str, Any]) -> dict[str, Any]:
    """Return the CRD without one of pgherd's own fields, and with the annotations that ``kubectl apply`` leaves."""
    one = copy.deepcopy(found)
    one["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"].popitem()
    return one


async def replaced_by_kubectl(kube: Kube, definition: dict[str, Any]) -> None:
    ref, theirs = CUSTOM_RESOURCE_DEFINITIONS.of(definition), overwritten(await live(kube, definition))
    await kube.connection.fetch(Call("PUT", ref.path, "update", {"fieldManager": "kubectl-client-side-apply"}, theirs))


async def test_a_crd_that_another_program_overwrote_is_restored(
    kube: Kube, definition: dict[str, Any], monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """It is restored at the next start, and while the operator runs."""
    monkeypatch.setattr(registration, "FOLLOWED", 0.1)
    await register(kube, [definition])
    ours = fields_of(await live(kube, definition))
    await replaced_by_kubectl(kube, definition)
    assert fields_of(await live(kube, definition)) != ours
    await register(kube, [definition])
    assert fields_of(await live(kube, definition)) == ours
    assert "overwritten by kubectl-client-side-apply" in caplog.text

    told = asyncio.Event()
    following = asyncio.create_task(registration.follow(kube, [definition], DefinitionWait(), told.set, writes=True))
    await replaced_by_kubectl(kube, definition)
    async with asyncio.timeout(60):
        await told.wait()
    assert fields_of(await live(kube, definition)) == ours
    following.cancel()


async def test_one_forbidden_crd_leaves_the_others_monitored(
    local: Server, local_kube: Kube, definition: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The permissions of an earlier release do not cover a new kind."""
    monkeypatch.setattr(registration, "FOLLOWED", 0.01)
    await register(local_kube, [definition])
    await replaced_by_kubectl(local_kube, definition)
    newest, told = crds()[-1], asyncio.Event()
    local.faults.add("status", name=newest["metadata"]["name"], code=403, times=0)
    following = asyncio.create_task(
        registration.follow(local_kube, [newest, definition], DefinitionWait(), told.set, writes=True)
    )
    async with asyncio.timeout(60):
        await told.wait()
    following.cancel()


def test_repeated_overwrites_trigger_passes_only_rarely() -> None:
    """An example is a program that keeps the Zalando CRD in sync with its repository."""
    pauses = [registration.FOLLOWED]
    while pauses[-1] < registration.RAREST:
        pauses.append(registration.next_pause(pauses[-1], restored=True))
    assert pauses[:3] == [60, 120, 240]
    assert registration.next_pause(registration.RAREST, restored=True) == registration.RAREST
    assert registration.next_pause(registration.RAREST, restored=False) == registration.FOLLOWED


async def test_without_registration_an_overwritten_crd_is_reported(
    kube: Kube, definition: dict[str, Any], monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(registration, "FOLLOWED", 0.1)
    await register(kube, [definition])
    await replaced_by_kubectl(kube, definition)
    following = asyncio.create_task(registration.follow(kube, [definition], DefinitionWait(), print, writes=False))
    async with asyncio.timeout(60):
        while "pgherd crd | kubectl apply" not in caplog.text:  # noqa: ASYNC110 - the log is polled
            await asyncio.sleep(0.1)
    following.cancel()


@pytest.mark.parametrize("version", ["0.1.1", "0.10.0", "2.0.0"])
async def test_a_newer_crd_stays(
    kube: Kube, definition: dict[str, Any], monkeypatch: pytest.MonkeyPatch, version: str
) -> None:
    monkeypatch.setattr(registration, "__version__", "0.1.0")
    await kube.apply(CUSTOM_RESOURCE_DEFINITIONS, with_release(changed(definition), version))
    await register(kube, [definition])
    assert "fromTheFuture" in fields_of(await live(kube, definition))
