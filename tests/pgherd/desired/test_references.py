"""Every object that a database pod cannot start without is known in advance."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.pods.references import pod_references
from pgherd.desired.pods.statefulset import pod_template
from tests.pgherd.desired.contexts import context, manifest

KINDS = {
    "secretKeyRef": ("Secret", "name"),
    "secretRef": ("Secret", "name"),
    "secret": ("Secret", "secretName"),
    "configMapKeyRef": ("ConfigMap", "name"),
    "configMapRef": ("ConfigMap", "name"),
    "configMap": ("ConfigMap", "name"),
}


def named(part: Any) -> Iterator[tuple[str, str]]:
    """Return the kind and name of each object that a pod template requires."""
    if isinstance(part, list):
        for item in part:
            yield from named(item)
    if not isinstance(part, dict):
        return
    for key, value in part.items():
        if key in KINDS and not value.get("optional"):
            kind, name = KINDS[key]
            yield kind, value.get(name) or value["name"]
        elif key == "priorityClassName":
            yield "PriorityClass", value
        else:
            yield from named(value)


def variable(kind: str, name: str, **more: Any) -> dict[str, Any]:
    return {"name": name.upper(), "valueFrom": {f"{kind}KeyRef": {"name": name, "key": "key", **more}}}


ITEMS = [{"key": "k", "path": "k"}]
SPEC: dict[str, Any] = {
    "tls": {"secretName": "cert", "caSecretName": "authority", "caFile": "ca.crt"},
    "clone": {"cluster": "acid-source"},
    "env": [variable("secret", "a"), variable("configMap", "b"), variable("secret", "c", optional=True)],
    "envFrom": [{"secretRef": {"name": "d"}}, {"configMapRef": {"name": "e"}}],
    "sidecars": [{"name": "one", "image": "one:1", "env": [variable("secret", "f")]}],
    "initContainers": [{"name": "two", "image": "two:1", "env": [variable("configMap", "g")]}],
    "additionalVolumes": [
        {
            "name": "h",
            "mountPath": "/h",
            "volumeSource": {"secret": {"secretName": "h", "items": [{"key": "k", "path": "k"}]}},
        },
        {"name": "i", "mountPath": "/i", "volumeSource": {"configMap": {"name": "i"}}},
        {
            "name": "j",
            "mountPath": "/j",
            "volumeSource": {"projected": {"sources": [{"secret": {"name": "j"}}, {"configMap": {"name": "k"}}]}},
        },
        {"name": "l", "mountPath": "/l", "volumeSource": {"secret": {"secretName": "l", "optional": True}}},
    ],
    "podPriorityClassName": "urgent",
}


def test_references_of_the_pod_template() -> None:
    sidecars = [{"name": "three", "image": "three:1", "envFrom": [{"secretRef": {"name": "m"}}]}]
    ctx = context(manifest(**SPEC), {"sidecars": sidecars, "additional_secret_mount": "n"})
    own = {("Secret", secret.name) for secret in role_secrets(ctx)}
    found = {(reference.kind, reference.name) for reference in pod_references(ctx)}
    assert found == set(named(pod_template(ctx))) - own
    assert {name for _, name in found} >= {"cert", "authority", *"abdefghijkmn", "urgent"}


def test_fields_and_keys() -> None:
    references = {reference.name: reference for reference in pod_references(context(manifest(**SPEC)))}
    assert (references["a"].field, references["a"].keys) == ("spec.env[0].valueFrom", ("key",))
    assert (references["h"].field, references["h"].keys) == ("spec.additionalVolumes[0].volumeSource", ("k",))


def test_a_plain_cluster_needs_nothing() -> None:
    assert pod_references(context()) == ()
