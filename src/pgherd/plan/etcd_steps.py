"""The steps that change keys in etcd. The operator has no client for it, so it asks a member (spec instance 1.6)."""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.plan.steps import Delete, PatchObject


@dataclass(frozen=True, kw_only=True)
class ReleaseInEtcd(PatchObject):
    """Ask the members at ``addresses`` to release the lock, if it still has this ``version``. Then patch its copy."""

    leader: str
    version: str
    addresses: tuple[str, ...]

    def describe(self) -> str:
        return f"{self.what} in etcd"


@dataclass(frozen=True, kw_only=True)
class DeleteWithKeys(Delete):
    """Delete a pod of a deleted cluster. First tell its member to remove the keys if it is the last one to stop."""

    address: str
