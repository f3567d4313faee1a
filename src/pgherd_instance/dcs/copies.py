"""Copies of the state in etcd, in the ConfigMaps and the format of Patroni's Kubernetes store.

The operator reads them, so it needs no access to etcd. A copy can make a pod wait, but never lets it lead.

Invariant: a copy never goes back to an older state. The writer reads the ConfigMap first and etcd afterwards, and its
write depends on the ConfigMap's resource version.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping
from http import HTTPStatus
from typing import Any

from patroni.dcs import Cluster

from pgherd_instance.dcs.kubernetes_api import Api, ApiError
from pgjobs.admission import stamp
from pgjobs.keys import COPY_OF, LAST_LEADER, WAL_END

TRIES = 3

Annotations = Mapping[str, str | None]
"""None means that the annotation must not exist."""
Copies = Mapping[str, Annotations]
"""The last part of a ConfigMap's name → its annotations."""


def read(dcs: Any) -> Cluster:
    """Read the state without changing what Patroni's loop has last seen. Raises DCSError."""
    return dcs._load_cluster(dcs.client_path(""), dcs._postgresql_cluster_loader)


def of_state(cluster: Cluster) -> Copies:
    """Return the copies of everything but the lock. An empty store has none, because it may be the wrong one."""
    if cluster.initialize is None:
        return {}
    sync = cluster.sync
    return {
        "config": {
            "initialize": cluster.initialize,
            "config": json.dumps(cluster.config.data, separators=(",", ":")) if cluster.config else None,
            "history": cluster.history.value if cluster.history else None,
        },
        "sync": {
            "leader": sync.leader or None,
            "sync_standby": sync.sync_standby or None,
            "quorum": str(sync.quorum) if sync.leader else None,
        },
    }


def write(api: Api, dcs: Any, parts: Iterable[str], desired: Callable[[], Copies]) -> None:
    """Bring these ConfigMaps up to date. ``desired`` reads etcd. Raises ApiError and DCSError."""
    for part in parts:
        for tries_left in reversed(range(TRIES)):
            present = api.metadata(f"configmaps/{api.scope}-{part}")
            try:
                _write(api, part, present, desired().get(part, {}), dcs.client_path(""))
                break
            except ApiError as error:
                if error.status != HTTPStatus.CONFLICT or not tries_left:
                    raise


def withdraw_lock(api: Api) -> None:
    """Remove this member's name from the copy of the lock. Raises ApiError."""
    path = f"configmaps/{api.scope}-leader"
    present = api.metadata(path)
    if present and (present.get("annotations") or {}).get("leader") == api.member:
        api.patch(path, annotations={"leader": None}, resourceVersion=present["resourceVersion"])


def mark_wal_end(api: Api, position: int) -> None:
    """Add the position of this member's clean shutdown, unless another member has led since. Raises ApiError."""
    path, annotations = f"configmaps/{api.scope}-leader", {"optime": str(position), WAL_END: str(position)}
    present = api.metadata(path)
    if present and (present.get("annotations") or {}).get(LAST_LEADER) == api.member:
        api.patch(path, annotations=annotations, resourceVersion=present["resourceVersion"])


def differs(present: Mapping[str, Any], **desired: Annotations) -> bool:
    """Return True if an object's metadata lacks some of the desired ``labels`` or ``annotations``."""
    return any(
        (present.get(field) or {}).get(key) != value
        for field, entries in desired.items()
        for key, value in entries.items()
    )


def _write(api: Api, part: str, present: Mapping[str, Any] | None, annotations: Annotations, prefix: str) -> None:
    name, marked = f"{api.scope}-{part}", {**annotations, COPY_OF: prefix}
    if present is not None and part == "config":
        marked |= stamp(present["namespace"], present["uid"])
    if present is None:
        if any(value is not None for value in annotations.values()):
            given = {key: value for key, value in marked.items() if value is not None}
            metadata = {"name": name, "labels": api.labels, "annotations": given}
            api.call("POST", "configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
    elif annotations and differs(present, labels=api.labels, annotations=marked):
        version = present["resourceVersion"]
        api.patch(f"configmaps/{name}", labels=api.labels, annotations=marked, resourceVersion=version)
