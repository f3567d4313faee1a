"""Reads members' claims from the API server. The caches may be late, and lack claims without the cluster's labels."""

from __future__ import annotations

from collections.abc import Iterable

from pgherd.facts.objects.config_and_storage import PersistentVolumeClaim
from pgherd.kube.client import Kube, Selection
from pgherd.kube.resources import CLAIMS


async def read_claims(kube: Kube, namespace: str, names: Iterable[str]) -> dict[str, PersistentVolumeClaim]:
    """Return those of these claims that exist, by name. The operator may list claims, but not get them."""
    claims: list[PersistentVolumeClaim] = []
    for name in names:
        by_name = Selection(namespace, fields=f"metadata.name={name}")
        claims += await kube.list(CLAIMS, by_name)
    return {claim.metadata.name: claim for claim in claims}
