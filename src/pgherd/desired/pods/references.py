"""Objects of other owners that the database pods cannot start without: Secrets, ConfigMaps and the priority class.

Kubernetes does not start a container while one of them, or a required key, is missing. Optional references and objects
that the operator creates are not included.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.desired.context import Context
from pgherd.desired.names import secret_name
from pgherd.desired.pods.archive_environment import REQUIRED_KEYS


@dataclass(frozen=True)
class Reference:
    """``field`` of the manifest, or option of the configuration, that names the object; ``keys`` have to be in it."""

    field: str
    kind: str
    name: str
    keys: tuple[str, ...] = ()


def pod_references(ctx: Context) -> tuple[Reference, ...]:
    """Return each reference once, in the order of the manifest."""
    spec, config = ctx.postgresql.spec, ctx.config
    found = [*_certificate(ctx), *_clone(ctx)]
    for field, store in (("spec.backup", spec.backup), ("spec.backup.copy", spec.backup and spec.backup.copy_)):
        if store is not None and store.secret_name:
            found.append(
                Reference(f"{field}.secretName", "Secret", store.secret_name, REQUIRED_KEYS.get(store.scheme, ()))
            )
    found += _variables("spec", {"env": spec.env, "envFrom": spec.env_from})
    for index, sidecar in enumerate(spec.sidecars or ()):
        found += _variables(f"spec.sidecars[{index}]", {"env": sidecar.env})
    for index, container in enumerate(spec.init_containers or ()):
        found += _variables(f"spec.initContainers[{index}]", container)
    for container in config.sidecars or ():
        found += _variables("configuration.sidecars", container)
    for index, volume in enumerate(spec.additional_volumes or ()):
        found += _volume(f"spec.additionalVolumes[{index}].volumeSource", volume.volume_source)
    if name := config.aws_or_gcp.additional_secret_mount:
        found.append(Reference("configuration.aws_or_gcp.additional_secret_mount", "Secret", name))
    if spec.pod_priority_class_name:
        found.append(Reference("spec.podPriorityClassName", "PriorityClass", spec.pod_priority_class_name))
    elif name := config.kubernetes.pod_priority_class_name:
        found.append(Reference("configuration.kubernetes.pod_priority_class_name", "PriorityClass", name))
    return tuple(dict.fromkeys(found))


def _certificate(ctx: Context) -> Iterator[Reference]:
    tls = ctx.postgresql.spec.tls
    if tls is None or not tls.secret_name:
        return
    yield Reference("spec.tls.secretName", "Secret", tls.secret_name)
    if tls.ca_file and tls.ca_secret_name:
        yield Reference("spec.tls.caSecretName", "Secret", tls.ca_secret_name)


def _clone(ctx: Context) -> Iterator[Reference]:
    """The password of a running source. The pods name it as long as the manifest has the section."""
    clone = ctx.postgresql.spec.clone
    if clone is not None and clone.cluster and not clone.timestamp:
        name = ctx.clone_secret or secret_name(ctx, ctx.config.users.replication_username, clone.cluster)
        yield Reference("spec.clone.cluster", "Secret", name, ("password",))


def _variables(path: str, container: Mapping[str, Any]) -> Iterator[Reference]:
    for index, variable in enumerate(container.get("env") or ()):
        source = variable.get("valueFrom") or {}
        for key, kind in (("secretKeyRef", "Secret"), ("configMapKeyRef", "ConfigMap")):
            yield from _named(f"{path}.env[{index}].valueFrom", kind, source.get(key), "name")
    for index, source in enumerate(container.get("envFrom") or ()):
        for key, kind in (("secretRef", "Secret"), ("configMapRef", "ConfigMap")):
            yield from _named(f"{path}.envFrom[{index}]", kind, source.get(key), "name")


def _volume(path: str, source: Mapping[str, Any]) -> Iterator[Reference]:
    yield from _named(path, "Secret", source.get("secret"), "secretName")
    yield from _named(path, "ConfigMap", source.get("configMap"), "name")
    for index, projected in enumerate((source.get("projected") or {}).get("sources") or ()):
        at = f"{path}.projected.sources[{index}]"
        yield from _named(at, "Secret", projected.get("secret"), "name")
        yield from _named(at, "ConfigMap", projected.get("configMap"), "name")


def _named(path: str, kind: str, reference: Mapping[str, Any] | None, name: str) -> Iterator[Reference]:
    if reference and reference.get(name) and not reference.get("optional"):
        items: Iterable[Mapping[str, Any]] = reference.get("items") or ()
        keys = [reference["key"]] if reference.get("key") else [item["key"] for item in items if item.get("key")]
        yield Reference(path, kind, str(reference[name]), tuple(keys))
