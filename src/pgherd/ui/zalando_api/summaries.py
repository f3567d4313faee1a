"""Clusters and base backups in the shapes of the Zalando UI. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd.client.objects import Object, at_path
from pgherd.columns import UNPROCESSED
from pgjobs.values import parse_lsn

LOAD_BALANCERS = (
    "enableMasterLoadBalancer",
    "enableReplicaLoadBalancer",
    "enableMasterPoolerLoadBalancer",
    "enableReplicaPoolerLoadBalancer",
)
USUAL_IOPS, USUAL_THROUGHPUT = 3000, 125
SEGMENT = 16 * 2**20
"""WAL segment size in bytes that the Zalando UI assumes."""


def summary(resource: Object) -> dict[str, Any]:
    """Build one entry of the cluster list (spec deployment 1.4). Unset fields are empty."""
    metadata, spec = resource["metadata"], resource.get("spec") or {}
    place = f"{metadata['namespace']}/{metadata['name']}"
    return {
        "nodes": spec.get("numberOfInstances", ""),
        "memory": at_path(spec, "resources.requests.memory") or "",
        "memory_limit": at_path(spec, "resources.limits.memory") or "",
        "cpu": at_path(spec, "resources.requests.cpu") or "",
        "cpu_limit": at_path(spec, "resources.limits.cpu") or "",
        "volume_size": at_path(spec, "volume.size") or "",
        "iops": at_path(spec, "volume.iops") or USUAL_IOPS,
        "throughput": at_path(spec, "volume.throughput") or USUAL_THROUGHPUT,
        "team": spec.get("teamId") or (metadata.get("labels") or {}).get("team", ""),
        "namespace": metadata["namespace"],
        "name": metadata["name"],
        "uid": metadata["uid"],
        "namespaced_name": place,
        "full_name": f"{place}/{metadata['uid']}",
        "status": {} if resource.get("status") == UNPROCESSED else resource.get("status") or {},
        "num_elb": sum(bool(spec.get(field)) for field in LOAD_BALANCERS),
        "maintenance_windows": spec.get("maintenanceWindows") or [],
    }


def base_backup(backup: Mapping[str, Any]) -> dict[str, Any]:
    """Convert an entry of ``pgarchive list --json`` (spec deployment 1.7)."""
    start, stop = (parse_lsn(str(backup[key])) for key in ("startLsn", "finishLsn"))
    timeline = int(backup["timeline"])
    return {
        "name": backup["name"],
        "last_modified": backup["finished"],
        "expanded_size_bytes": backup.get("dataSize") or backup["uncompressedSize"],
        "wal_segment_backup_start": _segment(timeline, start),
        "wal_segment_backup_stop": _segment(timeline, stop),
        "wal_segment_offset_backup_start": f"{start % SEGMENT:08X}",
        "wal_segment_offset_backup_stop": f"{stop % SEGMENT:08X}",
    }


def _segment(timeline: int, position: int) -> str:
    high, low = divmod(position, 2**32)
    return f"{timeline:08X}{high:08X}{low // SEGMENT:08X}"
