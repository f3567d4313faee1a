"""The record of an archive's owner. It is stored beside WAL-G's directories, where WAL-G ignores it.

All major versions of a cluster (``…/wal/VERSION``) share one record in ``…/wal``. Otherwise another cluster could take
the directory of the version that the owner upgrades to next.
"""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from pgarchive.errors import AlreadyStored, ConfigurationError, Damaged, Missing, Refused
from pgarchive.store import Store
from pgarchive.system.waiting import attempts

CLUSTER, UID = "PGARCHIVE_CLUSTER", "PGARCHIVE_CLUSTER_UID"
"""Variables with this program's cluster, as ``NAMESPACE/NAME``, and its uid if that is known."""
SITE = "PGARCHIVE_SITE"
"""Variable that identifies the Kubernetes cluster. Within one site, a name has only one running cluster."""
DIRECTORY = "owner"
RECORD, CLAIMS, SHARERS = f"{DIRECTORY}/record.json", f"{DIRECTORY}/claims", f"{DIRECTORY}/sharers"
TURN = 3.0
"""Seconds that each rival of a claim has to store its record."""
PAUSE = 0.1
_PREFIX = re.compile(r"WAL[GE]_\w*PREFIX")


@dataclass(frozen=True)
class Cluster:
    """Two clusters are equal if namespace and name are. ``uid`` and ``site`` are empty if unknown."""

    namespace: str
    name: str
    uid: str = field(default="", compare=False)
    site: str = field(default="", compare=False)

    @classmethod
    def of(cls, variables: Mapping[str, str]) -> Cluster | None:
        """Return this program's cluster, or None outside a cluster. Raises ConfigurationError."""
        if not (text := variables.get(CLUSTER)):
            return None
        namespace, _, name = text.partition("/")
        if not (namespace and name) or "/" in name:
            raise ConfigurationError(CLUSTER, f"is {text!r}", "write it as NAMESPACE/NAME")
        return cls(namespace, name, variables.get(UID, ""), variables.get(SITE, ""))

    @property
    def incarnation(self) -> str:
        """A text that differs between clusters of one name."""
        return f"{self.site}/{self.uid}"

    @property
    def document(self) -> dict[str, str]:
        return {"namespace": self.namespace, "name": self.name, "uid": self.uid}

    @property
    def key(self) -> str:
        """The last part of an object's name. A namespace has no dot."""
        return f"{self.namespace}.{self.name}"

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


@dataclass(frozen=True)
class Record:
    """``previous_uids`` are those of the owner before it was recreated.

    ``exclusive`` is set by a takeover. It also excludes clusters that wrote here before the archive had a record.
    """

    owner: Cluster
    since: datetime = field(default_factory=lambda: datetime.now(UTC))
    previous_uids: tuple[str, ...] = ()
    exclusive: bool = False

    def encoded(self) -> bytes:
        details = {"since": self.since.isoformat(), "previousUids": self.previous_uids, "exclusive": self.exclusive}
        return json.dumps({**self.owner.document, "site": self.owner.site, **details}).encode()

    def passed_to(self, successor: Cluster) -> Record:
        """Return the record with another cluster of the same name as its owner."""
        previous = tuple(uid for uid in (*self.previous_uids, self.owner.uid) if uid not in ("", successor.uid))
        return replace(self, owner=successor, previous_uids=previous)


def without_version(variables: Mapping[str, str]) -> Mapping[str, str]:
    """Return the variables for the parent of a version's directory, where the record is."""
    return {
        name: re.sub(r"(?<=/wal)/\d+/?$", "", value) if _PREFIX.fullmatch(name) else value
        for name, value in variables.items()
    }


def with_version(variables: Mapping[str, str], major: int) -> Mapping[str, str]:
    """Return the variables for a version's directory. Only a prefix that ends in ``/wal`` has such directories."""
    return {
        name: re.sub(r"/wal/*$", f"/wal/{major}", value) if _PREFIX.fullmatch(name) else value
        for name, value in variables.items()
    }


def version_in(variables: Mapping[str, str]) -> int:
    """Return the major version whose directory the prefix names, or 0."""
    found = (re.search(r"/wal/(\d+)/?$", value) for name, value in variables.items() if _PREFIX.fullmatch(name))
    return next((int(match[1]) for match in found if match), 0)


def read(store: Store) -> Record | None:
    """Return the record, or None if there is none. Raises Unavailable, Damaged."""
    try:
        document = json.loads(b"".join(store.read(RECORD)))
        namespace, name = str(document["namespace"]), str(document["name"])
        return Record(
            Cluster(namespace, name, str(document.get("uid", "")), str(document.get("site", ""))),
            datetime.fromisoformat(document["since"]),
            tuple(document.get("previousUids", ())),
            bool(document.get("exclusive")),
        )
    except Missing:
        return None
    except (ValueError, KeyError, TypeError):
        fix = "To fix: run `pgarchive owner --take-over` in a pod of the owner"
        raise Damaged(f"{RECORD} in {store} is not a record of an owner. {fix}") from None


def claim(store: Store, cluster: Cluster) -> Record:
    """Record the cluster unless another one is faster, and return the stored record. Raises Unavailable, Damaged.

    Some stores cannot create an object atomically. So each cluster announces its claim first. Of two simultaneous
    claims, at least one sees the other, and waits for its turn.
    """
    _ensure(store, f"{CLAIMS}/{cluster.key}")
    keys = sorted({cluster.key, *_keys(store, CLAIMS)})
    turn = TURN * (1 + keys.index(cluster.key)) if len(keys) > 1 else 0
    for _ in attempts(turn, PAUSE):
        if (stored := read(store)) is not None:
            return stored
    desired = Record(cluster)
    with contextlib.suppress(AlreadyStored):
        store.create(RECORD, [desired.encoded()])
        return desired
    return claim(store, cluster)


def write(store: Store, record: Record) -> None:
    """Replace the record. Raises Unavailable."""
    store.write(RECORD, [record.encoded()])


def take_over(store: Store, cluster: Cluster) -> None:
    """Make this cluster the only writer. Raises Unavailable."""
    write(store, Record(cluster, exclusive=True))


def sharers(store: Store, record: Record) -> tuple[Cluster, ...]:
    """Return the other clusters that wrote here before the archive had a record, and still may. Raises Unavailable."""
    keys = [] if record.exclusive else _keys(store, SHARERS)
    return tuple(Cluster(namespace, name) for namespace, _, name in (key.partition(".") for key in keys))


def join(store: Store, cluster: Cluster) -> None:
    """Record a sharer. Raises Unavailable."""
    _ensure(store, f"{SHARERS}/{cluster.key}")


def require_access(store: Store) -> None:
    """Raise Refused if no record could be stored. Changes nothing, unless the store forbids all deletions."""
    try:
        store.delete([f"{DIRECTORY}/access"])
    except Refused:
        _ensure(store, f"{DIRECTORY}/access")


def _ensure(store: Store, name: str) -> None:
    with contextlib.suppress(AlreadyStored):
        store.create(name, [b""])


def _keys(store: Store, directory: str) -> list[str]:
    return [stored.name.rpartition("/")[2] for stored in store.listing(directory).objects]
