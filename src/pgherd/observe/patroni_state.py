"""Reads Patroni's state from the annotations of its objects.

Each key is an object named ``CLUSTER-KEY``: a ConfigMap, or Endpoints. Among Endpoints, the lock is on those of the
primary Service. With etcd, pgherd's image copies the keys to ConfigMaps. A cluster that has moved to another store can
have both kinds. Those of the StatefulSet's store then come first.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from pgherd.facts.objects.view import View
from pgherd.facts.objects.workloads import StatefulSet
from pgherd.facts.patroni_state import (
    NO_CONFIGURATION,
    LeaderPosition,
    Lock,
    PatroniState,
    StateKey,
    StateObject,
    SwitchoverRequest,
)
from pgherd.facts.store import IN_ENDPOINTS
from pgherd.facts.unknown import Unknown
from pgherd.kube.resources import CONFIG_MAPS, ENDPOINTS, Resource
from pgjobs.keys import ARCHIVED_END, COPY_OF, LOCK_VERSION, UNKNOWN_WAL_END, WAL_END
from pgjobs.values import parse_time
from pgjobs.writer import PARAMETER

if TYPE_CHECKING:  # it imports the models, which reading commands avoid
    from pgherd.facts.observed import Children

RESOURCES: tuple[Resource[Any], ...] = (CONFIG_MAPS, ENDPOINTS)

Annotations = Mapping[str, str]


def object_name(cluster: str, key: StateKey) -> str:
    """Return the name of the object with this key."""
    return f"{cluster}-{key}"


def configuration_with_record(view: View) -> Mapping[str, Any]:
    """Return Patroni's configuration on this object if it may have a record of the right to write; else nothing."""
    text = view.metadata.annotations.get("config", "")
    stored = _configuration(text) if PARAMETER in text else NO_CONFIGURATION
    return {} if isinstance(stored, Unknown) else stored


def read_patroni_state(cluster: str, children: Children, unread: Mapping[str, str] = {}) -> PatroniState | Unknown:
    """Return the state among a cluster's children. ``unread`` maps the kinds that could not be read to the reason."""
    resources = _in_order(cluster, children)
    views = {
        (resource.kind, key): view
        for resource in resources
        for key in StateKey
        if (view := children.get(resource.kind, {}).get(object_name(cluster, key))) is not None
    }
    annotations = {place: view.metadata.annotations for place, view in views.items()}
    locks = tuple(_locks(cluster, resources, children, annotations))
    reasons = [unread[resource.kind] for resource in RESOURCES if resource.kind in unread]
    if reasons and not views and not locks:
        return Unknown(reasons[-1])
    configs = [found for (_, key), found in annotations.items() if key is StateKey.CONFIG]
    identifiers = [config["initialize"] for config in configs if "initialize" in config]
    texts = [config["config"] for config in configs if config.get("config")]
    request = next((found for (_, key), found in annotations.items() if key is StateKey.FAILOVER), {})
    return PatroniState(
        locks=locks,
        identifier=max(identifiers, key=bool, default=None),
        configuration=_configuration(texts[0]) if texts else NO_CONFIGURATION,
        timelines=configs[0].get("history", "") if configs else "",
        switchover=_switchover(request),
        failover_to="" if request.get("leader") else request.get("member", ""),
        objects=tuple(_state_object(kind, key, view) for (kind, key), view in views.items()),
        is_complete=not reasons,
        position=_position(cluster, children),
        is_end_archived=_is_end_archived(cluster, children),
    )


def _in_order(cluster: str, children: Children) -> Sequence[Resource[Any]]:
    """Return the kinds of Patroni's objects, beginning with the one that the members use."""
    statefulset = children.get("StatefulSet", {}).get(cluster)
    uses_endpoints = isinstance(statefulset, StatefulSet) and statefulset.store == IN_ENDPOINTS
    return RESOURCES[::-1] if uses_endpoints else RESOURCES


def _leader_object(cluster: str, kind: str, children: Children) -> View | None:
    return children.get(kind, {}).get(cluster if kind == ENDPOINTS.kind else object_name(cluster, StateKey.LEADER))


def _position(cluster: str, children: Children) -> LeaderPosition | None:
    """Read only the store of the StatefulSet, because an earlier one has an earlier position."""
    statefulset = children.get("StatefulSet", {}).get(cluster)
    store = statefulset.store if isinstance(statefulset, StatefulSet) else None
    view = _leader_object(cluster, store.objects, children) if store is not None else None
    if store is None or view is None or not _state_object(store.objects, StateKey.LEADER, view).belongs_to(store):
        return None
    text, end = view.metadata.annotations.get("optime", ""), view.metadata.annotations.get(WAL_END)
    lsn = int(text) if text.isdecimal() else 0
    if end == UNKNOWN_WAL_END:
        return LeaderPosition(lsn, lacks_end=True)
    return LeaderPosition(lsn, is_end=end == text) if lsn else None


def _is_end_archived(cluster: str, children: Children) -> bool:
    """Read each store, because the StatefulSet of a deleted cluster is gone."""
    views = filter(None, (_leader_object(cluster, resource.kind, children) for resource in RESOURCES))
    records = (view.metadata.annotations for view in views if ARCHIVED_END in view.metadata.annotations)
    return any(record[ARCHIVED_END] == record.get(WAL_END) for record in records)


def _locks(
    cluster: str,
    resources: Iterable[Resource[Any]],
    children: Children,
    annotations: Mapping[tuple[str, StateKey], Annotations],
) -> Iterator[Lock]:
    for kind in (resource.kind for resource in resources):
        view = _leader_object(cluster, kind, children)
        if view is None or not (holder := view.metadata.annotations.get("leader")):
            continue
        sync, config = (annotations.get((kind, key), {}) for key in (StateKey.SYNC, StateKey.CONFIG))
        standbys = tuple(filter(None, map(str.strip, sync.get("sync_standby", "").split(","))))
        yield Lock(
            holder,
            _state_object(kind, StateKey.LEADER, view),
            renewed=parse_time(view.metadata.annotations.get("renewTime")),
            etcd_version=view.metadata.annotations.get(LOCK_VERSION, ""),
            has_address=kind == ENDPOINTS.kind,
            synchronous_standbys=standbys if sync.get("leader") == holder else None,
            configuration=_configuration(config.get("config") or "{}"),
        )


def _state_object(kind: str, key: StateKey, view: View) -> StateObject:
    metadata = view.metadata
    is_copy = kind == CONFIG_MAPS.kind and COPY_OF in metadata.annotations
    return StateObject(
        key, kind, metadata.name, metadata.uid, metadata.resource_version, metadata.creation_timestamp, is_copy
    )


def _configuration(text: str) -> Mapping[str, Any] | Unknown:
    try:
        content = json.loads(text)
    except ValueError:
        content = None
    return content if isinstance(content, dict) else Unknown("Patroni's stored configuration is not a JSON object")


def _switchover(request: Annotations) -> SwitchoverRequest | None:
    leader, scheduled = request.get("leader"), request.get("scheduled_at", "")
    time = parse_time(scheduled)
    return SwitchoverRequest(leader, time) if leader and (time or not scheduled) else None
