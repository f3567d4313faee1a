"""Queries about the members' volumes."""

from __future__ import annotations


def free_ratio(clusters: str, claims: str) -> str:
    """Return the free fraction of each claim: from the kubelet if it is scraped, otherwise from the member."""
    kubelet = f"kubelet_volume_stats_available_bytes{{{claims}}} / kubelet_volume_stats_capacity_bytes{{{claims}}}"
    by_member = f"1 - pgherd_cluster_volume_used_ratio{{{clusters}}}"
    own = f'label_replace({by_member}, "persistentvolumeclaim", "pgdata-$1", "member", "(.+)")'
    claim = "(namespace, persistentvolumeclaim)"
    return f"min by {claim} ({kubelet} or on {claim} {own})"
