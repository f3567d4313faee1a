"""A moment of a cluster as a new cluster beside it: for the command line and the console alike.

The manifest that is made is an ordinary one with ``spec.clone``. The cluster itself stays as it is.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from pgherd.client.objects import Object
from pgherd.client.recovery.archive import ArchiveContent, Window
from pgherd.errors import PgherdError

NOT_TAKEN_ALONG = (
    "clone", "standby", "streams", "enableLogicalBackup", "enableConnectionPooler", "enableReplicaConnectionPooler",
    "serviceAnnotations", "masterServiceAnnotations", "replicaServiceAnnotations", "masterNodePort", "replicaNodePort",
)  # fmt: skip
"""What belongs to the life of the source. With its annotations another cluster would get its DNS names, and a part of
its clients; with its streams, events would be published twice."""
NOT_FROM_OUTSIDE = ("enableMasterLoadBalancer", "enableReplicaLoadBalancer")
"""Without the source's annotations a load balancer may be one that everybody reaches."""


def beside(source: Object, name: str) -> dict[str, Any]:
    """The manifest of a cluster with one member that asks for the same, and takes no part in the source's life."""
    kept = {key: value for key, value in source["spec"].items() if key not in NOT_TAKEN_ALONG}
    return {
        "apiVersion": source["apiVersion"],
        "kind": source["kind"],
        "metadata": {"name": name, "namespace": source["metadata"]["namespace"]},
        "spec": {**kept, "numberOfInstances": 1, **dict.fromkeys(NOT_FROM_OUTSIDE, False)},
    }


def without_blamed(source: Object, reason: str) -> tuple[Object, Sequence[str]]:
    """The source without the parameters that keep its PostgreSQL from starting, and their names.

    ``reason``: what PostgreSQL says. It quotes the name of a parameter, or a part of its value such as a library.
    """
    server, quoted = source["spec"]["postgresql"], set(re.findall(r'"([^"]+)"', reason))
    parameters = server.get("parameters") or {}
    parts = {name: {name, *(part.strip() for part in str(value).split(","))} for name, value in parameters.items()}
    blamed = sorted(name for name in parts if parts[name] & quoted)
    kept = {name: value for name, value in parameters.items() if name not in blamed}
    spec = {**source["spec"], "postgresql": {**server, "parameters": kept}}
    return ({**source, "spec": spec} if blamed else source), blamed


def at_moment(source: Object, moment: datetime, name: str) -> dict[str, Any]:
    """The same, and it begins with the data of ``source`` at that moment."""
    clone = {"cluster": source["metadata"]["name"], "uid": source["metadata"]["uid"], "timestamp": moment.isoformat()}
    manifest = beside(source, name)
    return {**manifest, "spec": {**manifest["spec"], "clone": clone}}


def with_archived_version(source: Object, content: ArchiveContent) -> Object:
    """The source with the version of its data, where its manifest names an older one: that has no effect on a cluster
    that runs, and an older PostgreSQL could not read the archive."""
    data = max((int(backup.get("serverVersion") or 0) // 10000 for backup in content.backups), default=0)
    server = source["spec"]["postgresql"]
    if data <= int(server["version"]):
        return source
    return {**source, "spec": {**source["spec"], "postgresql": {**server, "version": str(data)}}}


def with_newest(windows: Sequence[Window], now: datetime) -> Sequence[Window]:
    """The windows of a cluster that lives and archives: the members have what its archive lacks
    (:mod:`pgherd.client.recovery.newest_wal`)."""
    return (*windows[:-1], replace(windows[-1], end=max(windows[-1].end, now))) if windows else ()


def require(moment: datetime, windows: Sequence[Window]) -> None:
    """Raises PgherdError when no window holds the moment, with the nearest one that can be restored."""
    if not windows:
        raise PgherdError("nothing can be restored yet: there is no base backup. Cure: pgherd backup")
    if any(window.start <= moment <= window.end for window in windows):
        return
    edges = [edge for window in windows for edge in (window.start, window.end)]
    nearest = min(edges, key=lambda edge: abs(edge - moment)).astimezone(UTC)
    cure = f"{nearest:%Y-%m-%dT%H:%M:%SZ} is the nearest moment"
    if moment > windows[-1].end:
        reason = "nothing is known of so late a moment"
    else:
        reason = "no backup reaches so far back" if moment < windows[0].start else "the archive has a gap there"
    raise PgherdError(f"{moment.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ} cannot be restored: {reason}. Cure: {cure}")
