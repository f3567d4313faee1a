"""The steps that change Patroni's store.

The operator has no client for etcd, so it asks a member (spec instance 1.6).
"""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.facts.patroni_state import Lock
from pgherd.plan.steps import Delete, Step


@dataclass(frozen=True, kw_only=True)
class ReleaseLock(Step):
    """Release the leader lock, if it is still exactly as observed.

    With ``removes_address``, the primary Service stops leading to the holder.
    """

    namespace: str
    lock: Lock
    what: str
    removes_address: bool = False

    @property
    def subject(self) -> str:
        return f"{self.lock.stored_in.kind}/{self.lock.stored_in.name}"

    def describe(self) -> str:
        return f"{self.what} on {self.subject}"


@dataclass(frozen=True, kw_only=True)
class ReleaseInEtcd(ReleaseLock):
    """Ask the members at ``addresses`` to release the lock, if it still has its version. Then patch its copy."""

    addresses: tuple[str, ...]

    def describe(self) -> str:
        return f"{self.what} in etcd"


@dataclass(frozen=True, kw_only=True)
class DeleteWithKeys(Delete):
    """Delete a pod of a deleted cluster. First tell its member to remove the keys if it is the last one to stop."""

    address: str
