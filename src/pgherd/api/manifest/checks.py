"""Checks that a schema cannot express (spec api 2.2, 2.7): names, roles, containers, Services and poolers.

Problems fall into three groups, by consequence:

* :func:`name_faults`: the cluster is not managed, status ``Invalid``;
* :func:`check_postgresql`: creating or changing the cluster fails until it is fixed;
* :func:`pgherd.desired.advice.advice.advice`: the cluster works, and a part of the manifest is skipped or corrected.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from pgherd.api import quantity
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.labels import VALUE_FIX, is_label_key, is_label_value
from pgherd.api.manifest.constants import COPY, LOCATION_VARIABLE
from pgherd.api.manifest.containers import Resources
from pgherd.api.manifest.names import LONGEST_SERVICE_NAME, new_name_faults, service_name_faults
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.api.manifest.services import AdditionalService
from pgherd.api.types import ROLE_NAME
from pgherd.errors import Fault
from pgherd.fields.paths import path_of, shown
from pgjobs.keys import CLONE_UNTIL

DATABASE_CONTAINER = "postgres"

MOST_SERVICES = 20
TAKEN_SUFFIXES = ("config", "failover", "leader", "pooler", "pooler-repl", "repl", "sync")
"""Ends of the names of the cluster's other Services, and of Patroni's Endpoints."""

_PARAMETER = re.compile(r"[a-z][a-z0-9_]*")
_OWN_PARAMETER = re.compile(
    r"(listen_(addr|port)|auth_\w+|admin_users|unix_socket_\w+|(log|pid|conf)file|user|resolv_conf|dns_\w+"
    r"|so_reuseport|peer_id|\w+_tls_\w+_file)"
)
"""Settings of PgBouncer on which logins, the wait for a primary or the pod itself depend."""
_FIELD_OF_PARAMETER = {"pool_mode": "mode", "max_db_connections": "maxDBConnections"}


def name_faults(postgresql: Postgresql, config: OperatorConfiguration) -> list[Fault]:
    """Violations of the naming rule; none while ``enable_team_id_clustername_prefix`` is off (spec api 2.2)."""
    if not config.enable_team_id_clustername_prefix:
        return []
    name, team = postgresql.name, postgresql.spec.team_id
    out = []
    if not team:
        out.append(Fault("spec.teamId", "is empty", "name the owning team (enable_team_id_clustername_prefix is on)"))
    elif not (name.lower().startswith(f"{team.lower()}-") and len(name) > len(team) + 1):
        out.append(
            Fault("metadata.name", "does not begin with the team", f"name the cluster {team}-<something>", shown(name))
        )
    return [*out, *service_name_faults(name)]


def check_postgresql(postgresql: Postgresql, config: OperatorConfiguration, *, created: bool = False) -> list[Fault]:
    """Everything that makes creating or changing this cluster fail, all at once.

    ``created`` is true if the StatefulSet exists. An unusable name or disabled containers prevent the creation of a
    cluster, but do not affect an existing one (spec api 2.2, 2.7).
    """
    new: tuple[Fault, ...] = ()
    if not created:
        new = (*new_name_faults(postgresql.name), *_switched_off(postgresql, config), *_sources(postgresql))
    always = (*_roles(postgresql), *_containers(postgresql), *_extensions(postgresql))
    sections = (*_service_faults(postgresql), *_pooler_faults(postgresql), *_backup(postgresql), *_delay(postgresql))
    return [
        *always,
        *sections,
        *new,
        *_quantities(postgresql),
        *_protection(postgresql),
        *_copy_faults(postgresql, config),
    ]


def _protection(postgresql: Postgresql) -> Iterator[Fault]:
    if postgresql.spec.deletion_protection and CLONE_UNTIL in (postgresql.metadata.annotations or {}):
        fix = f"remove the field, or the annotation {CLONE_UNTIL}"
        yield Fault("spec.deletionProtection", "is not allowed in a temporary clone", fix)


def _roles(postgresql: Postgresql) -> Iterator[Fault]:
    for name, flags in (postgresql.spec.users or {}).items():
        path = path_of(("spec", "users", name))
        if not ROLE_NAME.fullmatch(name):
            fix = "use lower-case letters, digits, - and _; a dot separates a namespace"
            yield Fault(path, "is not a role name; no role of this cluster can be created", fix)
        upper = {flag.upper() for flag in flags}
        for flag in sorted(upper):
            if f"NO{flag}" in upper:
                yield Fault(path, f"has the flags {flag} and NO{flag}", "keep one of them")


def _containers(postgresql: Postgresql) -> Iterator[Fault]:
    spec = postgresql.spec
    for index, container in enumerate(spec.init_containers or ()):
        if not container.get("image"):
            yield Fault(f"spec.initContainers[{index}].image", "is required", "name an image")
        if not container.get("name"):
            yield Fault(f"spec.initContainers[{index}].name", "is empty", "name the container")
    for index, sidecar in enumerate(spec.sidecars or ()):
        if not sidecar.image:
            yield Fault(f"spec.sidecars[{index}].image", "is required", "name an image")
        if sidecar.name == DATABASE_CONTAINER:
            yield Fault(f"spec.sidecars[{index}].name", "is the name of the database container", "choose another one")


def _extensions(postgresql: Postgresql) -> Iterator[Fault]:
    taken = {container.get("name") for container in postgresql.spec.init_containers or ()}
    for index, extension in enumerate(postgresql.spec.extensions or ()):
        if extension.volume_name in taken:
            problem = f"needs the name {extension.volume_name}, which another extension or an init container has"
            yield Fault(f"spec.extensions[{index}].name", problem, "rename one of them", shown(extension.name))
        taken.add(extension.volume_name)


def _backup(postgresql: Postgresql) -> Iterator[Fault]:
    spec = postgresql.spec
    for index, variable in enumerate(spec.env or () if spec.backup and spec.backup.destination else ()):
        if LOCATION_VARIABLE.fullmatch(name := variable["name"]):
            problem = "says where the archive is, and so does spec.backup.destination"
            yield Fault(f"spec.env[{index}].name", problem, "remove one of them", shown(name))


def _copy_faults(postgresql: Postgresql, config: OperatorConfiguration) -> Iterator[Fault]:
    """Yield the faults of ``spec.backup.copy``. If variables place the first archive, the pod compares the two."""
    backup = postgresql.spec.backup
    if backup is None or (copy := backup.copy_) is None:
        return
    for index, variable in enumerate(postgresql.spec.env or ()):
        if (name := variable["name"]).startswith(COPY) and LOCATION_VARIABLE.fullmatch(name.removeprefix(COPY)):
            problem = "says where the copy is, and so does spec.backup.copy.destination"
            yield Fault(f"spec.env[{index}].name", problem, "remove the variable", shown(name))
    shared = {"s3": config.aws_or_gcp.wal_s3_bucket, "gs": config.aws_or_gcp.wal_gs_bucket}.get(copy.scheme)
    first = backup.place if backup.destination else f"  {copy.scheme}://{shared}/spilo/"
    if first.startswith(copy.place) or copy.place.startswith(first):
        problem = "overlaps with the first archive"
        yield Fault("spec.backup.copy.destination", problem, "choose another bucket", shown(copy.destination))


def _delay(postgresql: Postgresql) -> Iterator[Fault]:
    """A replica of the standby leader would receive its WAL, and replay it at once."""
    spec = postgresql.spec
    if spec.standby is not None and (spec.standby.delay or spec.standby.stop_at) and spec.number_of_instances > 1:
        problem = "must be 1 with spec.standby.delay or stop_at, because other members would not wait"
        yield Fault("spec.numberOfInstances", problem, "add members after the promotion")


def _sources(postgresql: Postgresql) -> Iterator[Fault]:
    """A clone may become a standby cluster later, and keeps its section."""
    clone = postgresql.spec.clone
    if clone is not None and clone.cluster and postgresql.spec.standby is not None:
        problem = "cannot be combined with spec.standby: a new cluster has only one data source"
        yield Fault("spec.clone", problem, "remove one of the two sections")


def _switched_off(postgresql: Postgresql, config: OperatorConfiguration) -> Iterator[Fault]:
    spec, options = postgresql.spec, config.kubernetes
    if spec.init_containers and not options.enable_init_containers:
        yield Fault("spec.initContainers", "are switched off by the operator", "set enable_init_containers")
    if spec.sidecars and not options.enable_sidecars:
        yield Fault("spec.sidecars", "are switched off by the operator", "set enable_sidecars")


def amounts(path: str, resources: Resources | None) -> Iterator[tuple[str, str]]:
    """Path and text of every amount of a ``resources`` section."""
    if resources is None:
        return
    for side, values in (("requests", resources.requests), ("limits", resources.limits)):
        for name, field in type(values).model_fields.items() if values else ():
            text = getattr(values, name)
            if text is not None:
                yield f"{path}.{side}.{field.alias or name}", text


def _quantities(postgresql: Postgresql) -> Iterator[Fault]:
    """The pattern admits exponents that no quantity has."""
    spec = postgresql.spec
    pooler = spec.connection_pooler.resources if spec.connection_pooler else None
    quantities = []
    for field, volume in (("spec.volume", spec.volume), ("spec.walVolume", spec.wal_volume)):
        sizes = {"size": volume.size, "maxSize": volume.max_size} if volume else {}
        quantities += [(f"{field}.{name}", text) for name, text in sizes.items() if text is not None]
    quantities += [*amounts("spec.resources", spec.resources), *amounts("spec.connectionPooler.resources", pooler)]
    for index, sidecar in enumerate(spec.sidecars or ()):
        quantities += amounts(f"spec.sidecars[{index}].resources", sidecar.resources)
    for path, text in quantities:
        try:
            quantity.parse(text)
        except ValueError:
            yield Fault(path, "is not a valid Kubernetes quantity", "write for example 10Gi", shown(text))


def _service_faults(postgresql: Postgresql) -> Iterator[Fault]:
    services = postgresql.spec.additional_services or ()
    if len(services) > MOST_SERVICES:
        yield Fault("spec.additionalServices", f"has more than {MOST_SERVICES} entries", "remove some")
        return
    taken = set(TAKEN_SUFFIXES)
    for index, service in enumerate(services):
        path, name = f"spec.additionalServices[{index}]", f"{postgresql.name}-{service.name}"
        if service.name in taken:
            yield Fault(f"{path}.name", f"is taken: the cluster already uses the name {name}", "choose another one")
        elif len(name) > LONGEST_SERVICE_NAME:
            yield Fault(f"{path}.name", f"makes a name of more than {LONGEST_SERVICE_NAME} characters", "shorten it")
        taken.add(service.name)
        yield from _unused_fields(path, service)
        yield from _metadata(f"{path}.labels", service.labels, f"{path}.annotations", service.annotations)


def _unused_fields(path: str, service: AdditionalService) -> Iterator[Fault]:
    exposed, balanced = ("NodePort", "LoadBalancer"), ("LoadBalancer",)
    for field, value, types in (
        ("allowedSourceRanges", service.allowed_source_ranges, balanced),
        ("loadBalancerClass", service.load_balancer_class, balanced),
        ("externalTrafficPolicy", service.external_traffic_policy, exposed),
        ("nodePort", service.node_port, exposed),
    ):
        if value and service.type not in types:
            yield Fault(f"{path}.{field}", f"needs the type {' or '.join(types)}", "change the type, or remove it")


def _pooler_faults(postgresql: Postgresql) -> Iterator[Fault]:
    section, path = postgresql.spec.connection_pooler, "spec.connectionPooler"
    if section is None:
        return
    yield from _metadata(f"{path}.podLabels", section.pod_labels, f"{path}.podAnnotations", section.pod_annotations)
    for name, value in (section.parameters or {}).items():
        at = path_of(("spec", "connectionPooler", "parameters", name))
        if not _PARAMETER.fullmatch(name):
            yield Fault(at, "is not a setting of PgBouncer", "use lower-case letters, digits and _")
        elif name in _FIELD_OF_PARAMETER:
            yield Fault(at, "has a field of its own", f"set {path}.{_FIELD_OF_PARAMETER[name]}")
        elif _OWN_PARAMETER.fullmatch(name):
            yield Fault(at, "is set by pgherd, and the pooler would not work with another value", "remove it")
        elif re.search(r"[\n\r\0]", value):
            yield Fault(at, "has a line break, which PgBouncer cannot read", "write it on one line")


def _metadata(
    labels_path: str, labels: Mapping[str, str] | None, annotations_path: str, annotations: Mapping[str, str] | None
) -> Iterator[Fault]:
    for path, keys in ((labels_path, labels), (annotations_path, annotations)):
        for key in keys or ():
            if not is_label_key(key):
                yield Fault(path, "has a key that Kubernetes refuses", "write it like example.com/tier", shown(key))
    for key, value in (labels or {}).items():
        if not is_label_value(value):
            yield Fault(f"{labels_path}[{key}]", "is not the value of a label", VALUE_FIX, shown(value))
