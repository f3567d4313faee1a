"""Finds the source of a standby cluster in this Kubernetes: its Service, Secrets and pods."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.api.types import DNS_SUBDOMAIN
from pgherd.desired.context import Context
from pgherd.desired.databases.previous_secrets import by_role
from pgherd.desired.databases.secrets import role_secrets
from pgherd.desired.names import secret_name
from pgherd.desired.patroni.standby_section import SECTION
from pgherd.desired.replicas import replica_count
from pgherd.errors import ManifestError
from pgherd.facts.draining_nodes import lost
from pgherd.facts.key import Key
from pgherd.facts.members import PatroniCluster
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.services import Service
from pgherd.facts.objects.workloads import StatefulSet
from pgherd.facts.observed import NOT_ASKED
from pgherd.facts.patroni_state import LeaderPosition, PatroniState
from pgherd.facts.run_state import RunState, needs_start, run_state
from pgherd.facts.source import SourceCluster
from pgherd.facts.unknown import Unknown
from pgherd.facts.volumes.member_volumes import MemberVolumes
from pgherd.kube.caches import Caches
from pgherd.kube.resources import CLAIMS, PODS, POSTGRESQLS, SECRETS, SERVICES, STATEFUL_SETS, Resource
from pgherd.observe.instances import instances
from pgherd.observe.manifest import read_manifest
from pgherd.observe.patroni_state import RESOURCES as STATE_RESOURCES
from pgherd.observe.patroni_state import read_patroni_state
from pgjobs.keys import SOURCE_HIBERNATED_AT
from pgjobs.writer import record_in

READ_OF_SOURCE: tuple[Resource[Any], ...] = (PODS, CLAIMS, STATEFUL_SETS, *STATE_RESOURCES)
"""The kinds of the source's children that are read, besides its Service and Secrets."""
_POSITION = re.compile(r"[0-9]{1,20}")


def source_cluster(
    caches: Caches, manifest: Postgresql, config: OperatorConfiguration, patroni: PatroniCluster | Unknown
) -> SourceCluster:
    """Find the source in the manifest, or else the one that Patroni still follows.

    Only the caches are searched, so this operator must also manage the source.
    """
    host, context = source_host(manifest, patroni), Context(postgresql=manifest, config=config)
    service = source_service(caches, host, context.namespace) if host else None
    noted = noted_stop((manifest.metadata.annotations or {}).get(SOURCE_HIBERNATED_AT, ""))
    if service is None:
        return SourceCluster(noted_stop=noted)
    metadata, address = service.metadata, "" if service.spec.cluster_ip == "None" else service.spec.cluster_ip
    cluster = metadata.labels.get(config.kubernetes.cluster_name_label, "")
    managed = _managed(caches, Key(metadata.namespace, cluster), config)
    found = replace(managed, name=metadata.name, address=address, noted_stop=noted)
    if metadata.namespace != context.namespace:
        # Permission to create clusters here must not give access to Secrets there.
        return replace(found, name=f"{metadata.name}.{metadata.namespace}")
    names = {secret.role: secret_name(context, secret.role, cluster) for secret in role_secrets(context)}
    previous = by_role(caches.children(SECRETS, Key(metadata.namespace, cluster)), names.keys())
    secrets = {
        role: caches.get(SECRETS, metadata.namespace, name) or next(iter(previous.get(role, ())), None)
        for role, name in names.items()
    }
    return replace(found, secrets={role: secret for role, secret in secrets.items() if secret is not None})


def noted_stop(text: str) -> LeaderPosition | None:
    """Parse the standby's note. Any text but a plain position leaves the end of the source's commits unknown."""
    if _POSITION.fullmatch(text):
        return LeaderPosition(int(text))
    return LeaderPosition(0, lacks_end=True) if text else None


def _managed(caches: Caches, key: Key, config: OperatorConfiguration) -> SourceCluster:
    resource = caches.get(POSTGRESQLS, *key)
    if resource is None:
        return SourceCluster()
    state = cached_run_state(caches, resource, config)
    members = instances(cached_members(caches, key)[1], NOT_ASKED, "", lost(caches.nodes()))
    # The last pod publishes its position only as it ends.
    stops = not state.wants_members
    running = (one.name for one in members if one.running and not one.lost and (stops or not one.terminating))
    position = cached_state(caches, key).position if state is not RunState.RUNNING else None
    if position is None and state is RunState.STOPPED and not resource.metadata.deleting:
        position = LeaderPosition(0, lacks_end=True)
    return SourceCluster(
        key=key,
        uid=resource.metadata.uid,
        running_member=next(running, ""),
        state=state,
        start_command=resource.stop.start_command if stops and not resource.metadata.deleting else "",
        stopped_at=position,
    )


def cached_run_state(caches: Caches, resource: PostgresqlResource, config: OperatorConfiguration) -> RunState:
    """Return the run state of another cluster."""
    key, manifest = resource.key, read_manifest(resource)
    statefulset, pods = cached_members(caches, key)
    state = partial(run_state, statefulset, pods, MemberVolumes(key.name, _cached(caches, CLAIMS, key)))
    if isinstance(manifest, ManifestError):  # the operator neither stops nor starts it
        return state(wants_members=not needs_start(statefulset, pods))
    found = state(wants_members=replica_count(Context(postgresql=manifest, config=config)) > 0)
    return state(wants_members=False) if found is RunState.STARTING and resource.metadata.deleting else found


def cached_members(caches: Caches, key: Key) -> tuple[StatefulSet | None, list[Pod]]:
    """Return another cluster's StatefulSet and its pods, without those of poolers and jobs."""
    pods = [pod for pod in caches.children(PODS, key) if pod.metadata.name.rpartition("-")[0] == key.name]
    return _cached(caches, STATEFUL_SETS, key).get(key.name), pods


def cached_state(caches: Caches, key: Key) -> PatroniState:
    """Return what Patroni has stored for another cluster; empty if that cannot be read."""
    children = {kind.kind: _cached(caches, kind, key) for kind in (STATEFUL_SETS, *STATE_RESOURCES)}
    state = read_patroni_state(key.name, children)
    return PatroniState() if isinstance(state, Unknown) else state


def _cached(caches: Caches, kind: Resource[Any], key: Key) -> dict[str, Any]:
    return {view.metadata.name: view for view in caches.children(kind, key)} if kind in caches.child_resources else {}


def source_host(manifest: Postgresql, patroni: PatroniCluster | Unknown) -> str:
    """The host that the cluster is to follow, or else the one that it followed; empty if there is none."""
    section = manifest.spec.standby
    return (section.standby_host or "") if section is not None else followed_host(patroni)


def followed_host(patroni: PatroniCluster | Unknown) -> str:
    """The host that Patroni's configuration names, or else the previous source that is watched, or nothing."""
    if isinstance(patroni, Unknown) or isinstance(patroni.dynamic, Unknown):
        return ""
    section, record = patroni.dynamic.get(SECTION), record_in(patroni.dynamic)
    if isinstance(section, Mapping):
        return str(section.get("host") or "")
    return record.rival.rpartition(":")[0] if record is not None else ""


def source_service(caches: Caches, host: str, namespace: str) -> Service | None:
    """The Service that a pod in ``namespace`` reaches by this name or address; None for any other host."""
    if is_address(host):
        return next((service for service in caches.store(SERVICES) if service.spec.cluster_ip == host), None)
    name = service_name(host, namespace)
    return caches.get(SERVICES, *name) if name is not None else None


def service_name(host: str, namespace: str) -> Key | None:
    """The Service that a pod in ``namespace`` may mean by this host name; None for a name outside Kubernetes."""
    name, *rest = host.split(".")
    if len(rest) > 1 and rest[1] != "svc":
        return None
    namespace = rest[0] if rest else namespace
    return Key(namespace, name) if DNS_SUBDOMAIN.fullmatch(namespace) else None


def is_address(host: str) -> bool:
    """True for an IP address, false for a name."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
