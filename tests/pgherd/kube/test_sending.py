"""``pgherd apply`` after another program applied the manifest: fields removed from the file are removed."""

from __future__ import annotations

import asyncio
from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.client.manifests.apply import as_written, send
from pgherd.client.manifests.field_owners import CONSOLE
from pgherd.errors import PgherdError
from pgherd.facts.objects.differences import differences
from pgherd.facts.redaction import LAST_APPLIED
from pgherd.kube.call import Call
from pgherd.kube.client import Kube
from pgherd.kube.resources import POSTGRESQLS
from tests.pgherd.kube.conftest import Server, new_namespace, patch_externally, serve_postgresqls
from tests.support.kube.kubectl import Kubectl, kubectl_path

pytestmark = pytest.mark.system

__all__ = ["kubectl_path"]

WHOLE = POSTGRESQLS.whole()


def manifest(namespace: str) -> dict[str, Any]:
    return {
        "apiVersion": POSTGRESQLS.api_version,
        "kind": POSTGRESQLS.kind,
        "metadata": {"name": "acid-a", "namespace": namespace, "labels": {"team": "acid", "tier": "gold"}},
        "spec": {
            "teamId": "acid",
            "numberOfInstances": 2,
            "users": {"app": [], "admin": ["superuser"]},
            "databases": {"app": "app", "old": "app"},
            "sidecars": [{"name": "one", "image": "a"}],
            "resources": {"limits": {"memory": "1Gi"}},
            "postgresql": {"version": "18", "parameters": {"max_connections": "200"}},
        },
    }


def edited(previous: dict[str, Any]) -> dict[str, Any]:
    """Return the manifest without all optional fields, and with one value changed."""
    new = deepcopy(previous)
    del new["metadata"]["labels"]["tier"]
    for section, name in (("users", "admin"), ("databases", "old"), ("postgresql", "parameters")):
        del new["spec"][section][name]
    del new["spec"]["sidecars"], new["spec"]["resources"]
    return {**new, "spec": {**new["spec"], "numberOfInstances": 3}}


def content(obj: dict[str, Any]) -> dict[str, Any]:
    return {"labels": obj["metadata"]["labels"], "spec": obj["spec"]}


async def created_by(kube: Kube, desired: dict[str, Any], manager: str, *, applied: bool) -> None:
    """Create the object as another program would: by server-side apply or by a plain request."""
    ref = WHOLE.of(desired)
    parameters = {"fieldManager": manager}
    if applied:
        call = Call("PATCH", ref.path, "apply", parameters, desired, "application/apply-patch+yaml")
    else:
        call = Call("POST", WHOLE.path(ref.namespace), "create", parameters, desired)
    await kube.connection.fetch(call)


@pytest.mark.parametrize("command", [["apply"], ["apply", "--server-side"], ["create"]])
async def test_fields_removed_from_a_file_that_kubectl_applied_are_removed(
    server: Server, kube: Kube, kubectl_path: Path, tmp_path: Path, command: list[str]
) -> None:
    await serve_postgresqls(kube)
    namespace = await new_namespace(kube)
    kubectl = Kubectl(kubectl_path, server.kubeconfig, tmp_path, namespace)
    file = tmp_path / "file.yaml"
    previous = manifest(namespace)
    desired = edited(previous)
    file.write_text(yaml.safe_dump(previous))
    await asyncio.to_thread(kubectl, *command, "-f", str(file))
    await patch_externally(kube, WHOLE.of(previous), {"spec": {"users": {"guest": []}}})

    predicted = await send(kube, desired, dry_run=True)
    before = await kube.get(WHOLE.of(previous))
    assert content(before)["spec"]["users"].keys() == {"app", "admin", "guest"}, "a dry run changes nothing"
    after = await send(kube, desired)
    assert after["spec"]["users"] == {"app": [], "guest": []}, "what a single edit added was in no file"
    del after["spec"]["users"]["guest"], predicted["spec"]["users"]["guest"]
    assert content(after) == content(desired)
    assert content(predicted) == content(after)
    again = await send(kube, desired)
    assert differences("postgresql", await kube.get(WHOLE.of(previous)), again) == []

    if command == ["apply"]:  # kubectl uses the annotation to find removed fields
        added = {**desired, "spec": {**desired["spec"], "users": {"app": [], "new": ["superuser"]}}}
        await send(kube, added)
        file.write_text(yaml.safe_dump(desired))
        await asyncio.to_thread(kubectl, "apply", "-f", str(file))
        assert (await kube.get(WHOLE.of(previous)))["spec"]["users"].keys() == {"app", "guest"}


@pytest.mark.parametrize(
    ("manager", "applied", "name"),
    [
        ("kustomize-controller", True, "Flux (kustomize-controller)"),
        ("argocd-controller", False, "Argo CD (argocd-controller)"),
        ("our-platform", True, "our-platform"),
    ],
)
async def test_a_synchronized_object_is_changed_only_on_request(
    kube: Kube, manager: str, applied: bool, name: str
) -> None:
    """Its source would revert an apply. A preview still shows the effects of the new manifest."""
    await serve_postgresqls(kube)
    namespace = await new_namespace(kube)
    previous = manifest(namespace)
    previous["metadata"]["annotations"] = {LAST_APPLIED: "{}"}
    await created_by(kube, previous, manager, applied=applied)
    desired = edited(as_written(previous))
    only_removed = {**desired, "spec": {**desired["spec"], "numberOfInstances": 2}}
    for dry_run in (True, False):
        with pytest.raises(PgherdError) as refusal:
            await send(kube, only_removed, dry_run=dry_run)
        assert f"is kept up to date by {name}" in str(refusal.value)
        assert "spec.users.admin: - " in str(refusal.value)
    await send(kube, as_written(previous))

    predicted = await send(kube, desired, force_conflicts=True, dry_run=True)
    assert content(predicted) == content(desired)
    assert content(await kube.get(WHOLE.of(previous))) == content(previous)
    assert content(await send(kube, desired, force_conflicts=True)) == content(desired)


async def test_a_cluster_of_the_console_follows_its_file(kube: Kube) -> None:
    """The console's first manifest counts like a file that kubectl sent. A later edit in the console is kept."""
    await serve_postgresqls(kube)
    previous = manifest(await new_namespace(kube))
    await kube.create(WHOLE, previous, manager=CONSOLE)
    await kube.patch(WHOLE.of(previous), {"spec": {"users": {"guest": []}}})
    after = await send(kube, edited(previous))
    assert after["spec"]["users"] == {"app": [], "guest": []}


async def test_a_version_that_was_seen_is_still_required_after_the_take_over(kube: Kube) -> None:
    await serve_postgresqls(kube)
    previous = manifest(await new_namespace(kube))
    await created_by(kube, previous, "kubectl-create", applied=False)
    seen = (await kube.get(WHOLE.of(previous)))["metadata"]["resourceVersion"]
    desired = edited(previous)
    desired["metadata"]["resourceVersion"] = seen
    assert (await send(kube, desired))["spec"]["numberOfInstances"] == 3
    with pytest.raises(PgherdError, match="changed meanwhile"):
        await send(kube, desired)
