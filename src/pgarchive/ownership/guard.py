"""The check before each write and deletion, and the store that applies it.

A verdict is reused for ``VALID_FOR`` seconds, so a WAL file normally costs no request. A deletion always checks.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property, partial
from pathlib import Path

from pgarchive.errors import ArchiveError, Refused
from pgarchive.ownership import evidence, heartbeat, notes, record, twins
from pgarchive.ownership.evidence import Standing
from pgarchive.ownership.notes import Tenure
from pgarchive.ownership.record import Cluster, Record
from pgarchive.store import Listing, Store, StoredObject, open_store

logger = logging.getLogger(__name__)

DATA = "PGARCHIVE_DATA"
"""Variable with the cluster's data directory."""
VALID_FOR, REFUSED_FOR = 30.0, 1.0
"""Seconds for which a permission and a refusal are reused."""
SHARERS_VALID_FOR = 600.0
"""Seconds for which the owner reuses the list of sharers. It needs that list only for a warning."""
TAKE_OVER = "pgarchive owner --take-over"


class NotOwner(ArchiveError):
    """The archive belongs to another cluster. Nothing was written or deleted."""


class OwnershipGuard:
    """Admits a cluster to the place with the record, ``root``. May be used by several threads at once.

    ``standing`` is called only if the record does not name the cluster. ``data`` gets the verdict for the status.
    """

    def __init__(self, cluster: Cluster, root: Store, standing: Callable[[], Standing], data: Path | None) -> None:
        self.cluster, self.root = cluster, root
        self._standing, self._data = standing, data
        self._verdict = notes.read_verdict(data) if data else {}
        self._expires = 0.0
        self._listed: tuple[Record | None, float, tuple[Cluster, ...]] = None, 0.0, ()

    def require(self, *, fresh: bool = False) -> None:
        """Claim a free archive. Raises NotOwner, Unavailable, or Damaged for an unreadable record."""
        if fresh or time.monotonic() >= self._expires:
            try:
                verdict = self._decide()
                seconds = REFUSED_FOR if "conflict" in verdict else VALID_FOR
            except Refused as error:
                # Not reused, because access may return at any time.
                verdict, seconds = self._without_access(error), 0
            if verdict != self._verdict and "warning" in verdict:
                logger.warning("%s", verdict["warning"])
            self._verdict, self._expires = verdict, time.monotonic() + seconds
            if self._data is not None:
                notes.note_verdict(self._data, verdict)
        if conflict := self._verdict.get("conflict"):
            raise NotOwner(conflict)

    def is_recorded(self) -> bool:
        """True if the record names this cluster. Claims nothing. Raises Unavailable, Damaged."""
        try:
            stored = record.read(self.root)
            return stored is not None and self.cluster in (stored.owner, *record.sharers(self.root, stored))
        except Refused:
            return False

    def _decide(self) -> dict[str, str]:
        if (stored := record.read(self.root)) is not None:
            return self._compare(stored)
        standing = self._standing()
        if standing is Standing.UNDECIDED:
            return {}
        if standing is not Standing.NEWCOMER:
            return self._compare(record.claim(self.root, self.cluster))
        # Another member of this cluster may have stored the record and the content just now.
        if (stored := record.read(self.root)) is not None:
            return self._compare(stored)
        # Where no record can be stored, the content may be this cluster's own.
        record.require_access(self.root)
        return self._conflict("has the backups or WAL of another cluster")

    def _without_access(self, error: Refused) -> dict[str, str]:
        """A bucket policy that is older than records must not stop archiving. A known conflict stays."""
        if "conflict" in self._verdict:
            return self._verdict
        fix = f"To fix: allow reading and writing {self.root}/{record.DIRECTORY}/"
        return {"warning": f"the archive's owner cannot be checked, so other clusters can write there: {error}. {fix}"}

    def _compare(self, stored: Record) -> dict[str, str]:
        writers = [stored.owner, *self._sharers(stored)]
        tenure = self._new_tenure(stored, writers)
        if self._data is not None:
            notes.note_tenure(self._data, self.cluster, str(self.root), tenure)
        if not tenure.admitted_by:
            return self._conflict(f"belongs to {self._describe(stored.owner, tenure)}")
        if others := ", ".join(str(writer) for writer in writers if writer != self.cluster):
            fix = f"give each cluster its own path, and run `{TAKE_OVER}` in a pod of the one that keeps this path"
            return {
                "warning": f"{self.root} is shared with {others}, so a restore can give the wrong data. To fix: {fix}"
            }
        return {}

    def _sharers(self, stored: Record) -> tuple[Cluster, ...]:
        listed_for, expires, sharers = self._listed
        if self.cluster != stored.owner or listed_for != stored or time.monotonic() >= expires:
            sharers = record.sharers(self.root, stored)
            self._listed = stored, time.monotonic() + SHARERS_VALID_FOR, sharers
        return sharers

    def _new_tenure(self, stored: Record, writers: Collection[Cluster]) -> Tenure:
        if self.cluster == stored.owner:
            tenure = notes.read_tenure(self._data, self.cluster, str(self.root)) if self._data else Tenure()
            return twins.settle(self.root, self.cluster, stored, tenure, is_primary=self._is_primary())
        if self.cluster not in writers:
            if stored.exclusive or self._standing() is not Standing.WRITER:
                return Tenure()
            record.join(self.root, self.cluster)
        return Tenure(admitted_by=stored.owner.incarnation)

    def _is_primary(self) -> bool:
        return self._data is not None and (self._data / "PG_VERSION").exists() and not any(self._data.glob("*.signal"))

    def _describe(self, owner: Cluster, tenure: Tenure) -> str:
        if owner != self.cluster:
            return f"the cluster {owner}"
        uid = f" (uid {owner.uid})" if owner.uid else ""
        until = f" until that has been silent for {heartbeat.SILENT_AFTER:.0f} s"
        return f"another cluster named {owner}{uid}{until if self._is_primary() and not tenure.barred else ''}"

    def _conflict(self, problem: str) -> dict[str, str]:
        fix = (
            "give this cluster its own path (WALG_*_PREFIX or WAL_BUCKET_SCOPE_SUFFIX), or, if the other cluster no"
            f" longer uses this one, run `{TAKE_OVER}` in a pod of {self.cluster}"
        )
        return {"conflict": f"{self.root} {problem}, so nothing is written there. To fix: {fix}"}


class GuardedStore:
    """See ``Store``. Methods that change the store also raise NotOwner."""

    def __init__(self, store: Store, guard: Callable[[], OwnershipGuard]) -> None:
        self._store, self._make_guard = store, guard

    @cached_property
    def guard(self) -> OwnershipGuard:
        """Created on first use, because a reader needs no second connection."""
        return self._make_guard()

    @property
    def unguarded(self) -> Store:
        """The store without the check, for the holds that any reader may leave."""
        return self._store

    def __str__(self) -> str:
        return str(self._store)

    def write(self, name: str, content: Iterable[bytes], expected: int = 0) -> None:
        self.guard.require()
        self._store.write(name, content, expected)

    def create(self, name: str, content: Iterable[bytes]) -> None:
        self.guard.require()
        self._store.create(name, content)

    def delete(self, names: Iterable[str]) -> None:
        if names := list(names):
            self.guard.require(fresh=True)
            self._store.delete(names)

    def read(self, name: str, start: int = 0, length: int | None = None) -> Iterator[bytes]:
        return self._store.read(name, start, length)

    def stat(self, name: str) -> StoredObject | None:
        return self._store.stat(name)

    def find(self, names: Sequence[str], *, is_expected: bool = False) -> StoredObject | None:
        return self._store.find(names, is_expected=is_expected)

    def listing(self, name: str) -> Listing:
        return self._store.listing(name)

    def tree(self, name: str, after: str = "") -> Iterator[StoredObject]:
        return self._store.tree(name, after)


def open_guarded(variables: Mapping[str, str], patience: float) -> Store:
    """Like ``open_store``, with the check if the variables name a cluster. Raises ConfigurationError."""
    store, cluster = open_store(variables, patience), Cluster.of(variables)
    if cluster is None:
        return store
    above, data = record.without_version(variables), Path(variables[DATA]) if variables.get(DATA) else None

    def guard() -> OwnershipGuard:
        root = store if above == variables else open_store(above, patience)
        return OwnershipGuard(cluster, root, partial(_standing, cluster, data, variables, root), data)

    return GuardedStore(store, guard)


def _standing(cluster: Cluster, data: Path | None, variables: Mapping[str, str], root: Store) -> Standing:
    return Standing.UNDECIDED if data is None else evidence.standing(cluster, data, variables, root)


def require_owner(store: Store, *, fresh: bool = False) -> None:
    """Check before any write, to report a conflict early. Raises like ``OwnershipGuard.require``."""
    if isinstance(store, GuardedStore):
        store.guard.require(fresh=fresh)


def is_own(store: Store) -> bool:
    """True if the record names this program's cluster, or the program has none. Raises Unavailable, Damaged."""
    return not isinstance(store, GuardedStore) or store.guard.is_recorded()
