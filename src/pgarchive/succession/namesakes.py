"""Reads the archives in ``spilo/NAME/UID/wal`` for all uids. Any other path has only one archive."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import asdict, replace
from datetime import UTC, datetime

from pgarchive.errors import Damaged, Missing
from pgarchive.names import BACKUP_DIRECTORY, SENTINEL_SUFFIX
from pgarchive.ownership import heartbeat, record
from pgarchive.store import SHORT_PATIENCE, Store, open_store
from pgarchive.store.concurrency import each
from pgarchive.succession.candidates import Namesake, Origin

ORIGIN = f"{record.DIRECTORY}/origin.json"
_UID = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_PATH = re.compile(rf"(?P<parent>.*/spilo/[^/]+)(?:/(?P<uid>{_UID}))?/wal")


class Namesakes:
    """The archive that ``variables`` configure, whose uid is ``uid``, and those beside it in ``parent``.

    Methods that read or write raise ArchiveError. A failed read never looks like a missing archive.
    """

    def __init__(self, variables: Mapping[str, str], patience: float = SHORT_PATIENCE) -> None:
        self._variables = record.without_version(variables)
        self._patience = patience
        self._roots: dict[str, Store] = {}
        self._name = next((name for name in variables if re.fullmatch(r"WAL[GE]_\w+_PREFIX", name)), "")
        prefix = self._variables.get(self._name, "").rstrip("/")
        self._path = _PATH.fullmatch(prefix)
        self.parent: str = self._path["parent"] if self._path else prefix
        self.uid: str = (self._path["uid"] or "") if self._path else ""

    def variables(self, uid: str) -> Mapping[str, str]:
        """Return the variables for all major versions of an archive."""
        if uid == self.uid:
            return self._variables
        readable = {name: value for name, value in self._variables.items() if name != record.CLUSTER}
        return {**readable, self._name: "/".join(filter(None, (self.parent, uid, "wal")))}

    def root(self, uid: str) -> Store:
        if uid not in self._roots:
            self._roots[uid] = open_store(self.variables(uid), self._patience)
        return self._roots[uid]

    def read(self, namespace: str, *, with_unowned: bool = True) -> list[Namesake]:
        """Return the used archives, except those of other namespaces."""

        def read_one(uid: str) -> Namesake | None:
            root = self.root(uid)
            owned = record.read(root)
            is_relevant = owned.owner.namespace == namespace if owned else with_unowned
            if not is_relevant:
                return None
            beat = heartbeat.read(root)
            if last_sign := beat.stored if beat else heartbeat.last_sign(root) or _last_backup(root):
                since = owned.since if owned else None
                return Namesake(uid, last_sign, since, beat.sequence if beat else -1, self.origin(uid))
            return None

        return list(filter(None, each(read_one, self._uids())))

    def has_other_namespace(self, namespace: str) -> bool:
        """True if a cluster outside this namespace owns one of the archives."""
        records = (record.read(self.root(uid)) for uid in self._uids())
        return any(owned and owned.owner.namespace != namespace for owned in records)

    def has_backup(self, uid: str) -> bool:
        return _last_backup(self.root(uid)) is not None

    def only_major(self, uid: str) -> int | None:
        """Return an archive's major version if it has backups, and never had another version."""
        root = self.root(uid)
        versions = [name for name in root.listing("").directories if name.isdecimal() or name == BACKUP_DIRECTORY]
        if len(versions) != 1 or not versions[0].isdecimal():
            return None
        stored = root.listing(f"{versions[0]}/{BACKUP_DIRECTORY}").objects
        return int(versions[0]) if any(one.name.endswith(SENTINEL_SUFFIX) for one in stored) else None

    def running(self, archives: Iterable[Namesake]) -> list[Namesake]:
        """Return the archives whose cluster may still write."""
        now = heartbeat.store_time(self.root(self.uid))
        return [one for one in archives if (now - one.last_sign).total_seconds() < heartbeat.SILENT_AFTER]

    def origin(self, uid: str) -> Origin:
        """Return an archive's record; an empty one if it has none."""
        root = self.root(uid)
        try:
            document = {"time": "", **json.loads(b"".join(root.read(ORIGIN)))}
            if document["time"]:
                document["time"] = datetime.fromisoformat(document["time"]).astimezone(UTC).isoformat()
            return Origin(**{key: type(empty)(document[key]) for key, empty in asdict(Origin()).items()})
        except Missing:
            return Origin()
        except (ValueError, KeyError, TypeError):
            raise Damaged(f"{ORIGIN} in {root} is unreadable. To fix: delete it") from None

    def succeed(self, archives: Iterable[Namesake], origin: Origin) -> None:
        """Record that the configured archive replaces these, as they are now."""
        replaces = {one.uid: one.heartbeat for one in archives if one.uid != self.uid}
        self.record(replace(origin, replaces=replaces))

    def record(self, origin: Origin) -> None:
        """Store the origin of the configured archive, if it replaces any."""
        if origin.replaces and origin != self.origin(self.uid):
            self.root(self.uid).write(ORIGIN, [json.dumps(asdict(origin)).encode()])

    def _uids(self) -> list[str]:
        if not self._path:
            return [self.uid]
        names = open_store({**self._variables, self._name: self.parent}, self._patience).listing("").directories
        return [name.removesuffix("wal") for name in names if re.fullmatch(f"{_UID}|wal", name)]


def _last_backup(root: Store) -> datetime | None:
    """An archive that has lost all its WAL must not look unused."""
    versions = ["", *(f"{name}/" for name in root.listing("").directories if name.isdecimal())]
    listings = (root.listing(f"{version}{BACKUP_DIRECTORY}") for version in versions)
    return max((stored.modified for listing in listings for stored in listing.objects), default=None)
