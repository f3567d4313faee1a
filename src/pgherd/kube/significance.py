"""Filters for the object changes that trigger a reconcile.

Every few seconds, Patroni renews its leader object and publishes each member's WAL position. These updates are cached
but trigger nothing: 1,000 idle clusters would otherwise cause hundreds of reconciles per second. For kinds that are not
listed here, every change is significant.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from pgherd.facts.draining_nodes import lost
from pgherd.facts.objects.config_and_storage import HISTORY, ConfigMap
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.objects.services import Endpoints
from pgherd.facts.objects.shared_objects import Node
from pgherd.facts.objects.view import View
from pgherd.facts.reports.usage import TAG as USAGE

# Patroni's heartbeat on <c>-leader, or on the Endpoints <c>; its `leader` annotation is not among these.
HEARTBEAT = frozenset({"renewTime", "optime", "slots", "retain_slots", "failsafe"})
POSITIONS = frozenset({"xlog_location", "replay_lsn", "receive_lsn", "timeline"})


def _pod(old: Pod, new: Pod) -> bool:
    return (
        old.status != new.status
        or old.spec != new.spec
        or old.metadata.labels != new.metadata.labels
        or old.metadata.deletion_timestamp != new.metadata.deletion_timestamp
        or old.metadata.owner_references != new.metadata.owner_references
        or _member(old.metadata.annotations) != _member(new.metadata.annotations)
    )


def _member(annotations: Mapping[str, str]) -> dict[str, Any]:
    """Return the annotations without the WAL positions in Patroni's ``status``, and without the figures for users.

    It only counts whether the size and the memory are known. The audit gets their later values with the next pass.
    """
    status = annotations.get("status")
    if status is None:
        return dict(annotations)
    try:
        member = msgspec.json.decode(status)
    except msgspec.DecodeError:
        return dict(annotations)
    if isinstance(member, dict):
        member = {key: value for key, value in member.items() if key not in POSITIONS}
        if isinstance(tags := member.get("tags"), dict):
            member["tags"] = {name: tag for name, tag in tags.items() if name != USAGE}
            figures = tags.get(USAGE)
            member[USAGE] = [isinstance(figures, dict) and bool(figures.get(name)) for name in ("size", "memory")]
    return {**annotations, "status": member}


def _configuration(old: ConfigMap, new: ConfigMap) -> bool:
    """Ignore a cluster's history, which the operator writes and no plan reads (:mod:`pgherd.history`)."""
    return (old.data != new.data and HISTORY not in new.data) or _patroni(old, new)


def _endpoints(old: Endpoints, new: Endpoints) -> bool:
    return old.subsets != new.subsets or _patroni(old, new)


def _patroni(old: ConfigMap | Endpoints, new: ConfigMap | Endpoints) -> bool:
    before, after = old.metadata, new.metadata
    return (
        before.uid != after.uid
        or before.ownership != after.ownership
        or before.labels != after.labels
        or before.deletion_timestamp != after.deletion_timestamp
        or before.owner_references != after.owner_references
        or _without_heartbeat(before.annotations) != _without_heartbeat(after.annotations)
    )


def _without_heartbeat(annotations: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in annotations.items() if key not in HEARTBEAT}


def _resource(old: PostgresqlResource, new: PostgresqlResource) -> bool:
    """True if the labels, annotations, finalizers, spec or status changed.

    A status change matters unless it arrived in the response to our own write (:func:`is_only_status`). Otherwise
    another client wrote it or the response was lost, so the last reconcile compared against an outdated status.
    """
    return _inputs_differ(old, new) or bytes(old.status) != bytes(new.status)


def is_only_status(old: View | None, new: View | None) -> bool:
    """True if two versions of a ``postgresql`` resource differ at most in their status."""
    return isinstance(old, PostgresqlResource) and isinstance(new, PostgresqlResource) and not _inputs_differ(old, new)


def _inputs_differ(old: PostgresqlResource, new: PostgresqlResource) -> bool:
    before, after = old.metadata, new.metadata
    return (
        before.uid != after.uid
        or before.generation != after.generation
        or before.labels != after.labels
        or before.annotations != after.annotations
        or before.finalizers != after.finalizers
        or before.deletion_timestamp != after.deletion_timestamp
        or bytes(old.spec) != bytes(new.spec)
    )


def _node(old: Node, new: Node) -> bool:
    """Ignore the status updates that a kubelet sends every few minutes."""
    return old.spec != new.spec or old.metadata.labels != new.metadata.labels or lost([old]) != lost([new])


SIGNIFICANCE: Mapping[str, Callable[[Any, Any], bool]] = {
    "Pod": _pod,
    "ConfigMap": _configuration,
    "Endpoints": _endpoints,
    "postgresql": _resource,
    "Node": _node,
    "Lease": lambda _old, _new: False,  # only heartbeats of nodes are watched, and their store is polled
}
