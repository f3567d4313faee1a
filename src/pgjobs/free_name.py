"""The ConfigMap that says that a person has deleted a cluster, so the next one of its name ignores its archives."""

from __future__ import annotations


def record_name(cluster: str) -> str:
    return f"{cluster}-name-is-free"
