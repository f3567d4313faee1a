"""Any combination of fields and options gives valid, unambiguous and deterministic manifests."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from hypothesis import given

from pgherd.desired.advice.advice import advice
from pgherd.desired.children import desired_children
from pgherd.desired.context import Context
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.manifest import revealed
from tests.pgherd.desired.combinations import combinations
from tests.pgherd.desired.golden.files import PASSWORD, identity
from tests.pgherd.desired.schemas import schema_errors

#: Keys of the lists that server-side apply merges: an item with the same key twice is refused.
KEYS = {"env": "name", "volumeMounts": "mountPath", "containers": "name", "initContainers": "name", "volumes": "name"}


def lists(value: Any, key: str = "") -> Iterator[tuple[str, list[dict[str, Any]]]]:
    if isinstance(value, dict):
        for name, member in value.items():
            yield from lists(member, name)
    elif isinstance(value, list):
        if key in KEYS:
            yield key, value
        for member in value:
            yield from lists(member)


@given(combinations())
def test_manifests_are_legal_and_unambiguous(ctx: Context) -> None:
    children = desired_children(ctx)
    for child in children:
        sent = revealed(child)
        assert schema_errors(sent, "1.34") == []
        for key, items in lists(sent):
            keys = [item[KEYS[key]] for item in items]
            assert len(keys) == len(set(keys)), (identity(child), key)
    places = [(identity(child), child["metadata"]["namespace"]) for child in children]
    assert len(places) == len(set(places))


@given(combinations())
def test_every_mount_has_a_volume(ctx: Context) -> None:
    for child in desired_children(ctx):
        if child["kind"] in ("StatefulSet", "Deployment"):
            pod = child["spec"]["template"]["spec"]
            claims = {claim["metadata"]["name"] for claim in child["spec"].get("volumeClaimTemplates", ())}
            names = {volume["name"] for volume in pod.get("volumes", ())} | claims
            for container in pod["containers"]:
                assert {mount["name"] for mount in container.get("volumeMounts", ())} <= names


@given(combinations())
def test_every_secret_that_a_pod_reads_is_created(ctx: Context) -> None:
    """Covers only the roles of this cluster; a clone's source has its own."""
    made = {desired.name for desired in role_secrets(ctx) if desired.namespace == ctx.namespace}
    made.add(ctx.config.etcd_credentials_secret)  # the user creates it
    for child in desired_children(ctx):
        if child["kind"] in ("StatefulSet", "Deployment", "CronJob"):
            for _, variables in lists(child):
                for variable in variables:
                    reference = variable.get("valueFrom", {}).get("secretKeyRef") if "name" in variable else None
                    if reference and reference["key"] in ("username", "password") and variable["name"][:5] != "CLONE":
                        assert reference["name"] in made, variable


@given(combinations())
def test_the_same_context_gives_the_same_manifests(ctx: Context) -> None:
    assert desired_children(ctx) == desired_children(ctx)
    assert advice(ctx) == advice(ctx)


@given(combinations())
def test_passwords_are_never_shown(ctx: Context) -> None:
    assert PASSWORD not in repr(desired_children(ctx))
    assert PASSWORD not in repr(ctx)
