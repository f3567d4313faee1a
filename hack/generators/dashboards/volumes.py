"""Queries about the members' volumes."""

from __future__ import annotations

USED = {"pgdata": "pgherd_cluster_volume_used_ratio", "pgwal": "pgherd_cluster_wal_volume_used_ratio"}


def free_ratio(clusters: str, claims: str) -> str:
    """Return the free fraction of each claim: from the kubelet if it is scraped, otherwise from the member."""
    kubelet = f"kubelet_volume_stats_available_bytes{{{claims}}} / kubelet_volume_stats_capacity_bytes{{{claims}}}"
    claim = "(namespace, persistentvolumeclaim)"
    own = f" or on {claim} ".join(
        f'label_replace(1 - {metric}{{{clusters}}}, "persistentvolumeclaim", "{template}-$1", "member", "(.+)")'
        for template, metric in USED.items()
    )
    return f"min by {claim} ({kubelet} or on {claim} {own})"
