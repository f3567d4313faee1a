"""Opens and claims the copy, and streams stored bytes into it."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from pgarchive.copy.protection import missing_key
from pgarchive.copy.state import VARIABLE
from pgarchive.errors import AlreadyStored, ArchiveError, ConfigurationError, Refused
from pgarchive.location import Location, locate
from pgarchive.ownership import record
from pgarchive.ownership.guard import NotOwner
from pgarchive.store import Store
from pgarchive.system import environment
from pgarchive.system.memory import Budget
from pgarchive.wal import WalArchive

FIELD = "spec.backup.copy"
_OF_A_STORE = re.compile(r"(AWS|AZURE|GOOGLE|GCS|WALG_S3|WALE_S3)_\w+|WAL[GE]_\w+_PREFIX")
_SECRET = re.compile(r"(AWS|AZURE|GOOGLE)_\w+_(KEY|SECRET|SAS_TOKEN)")


def variables_of(first: Mapping[str, str]) -> Mapping[str, str]:
    """Return the variables of this archive's copy; none if it has no copy. Raises ConfigurationError."""
    if not first.get(VARIABLE):
        return {}
    copy = environment.read(Path(first[VARIABLE]))
    separate(first, copy)
    return copy


def variables_for_data(first: Mapping[str, str]) -> Mapping[str, str]:
    """Like :func:`variables_of`, for writing backups or WAL. Raises ConfigurationError if the copy lacks a key."""
    copy = variables_of(first)
    if error := missing_key(first, copy):
        raise error
    return copy


def separate(first: Mapping[str, str], copy: Mapping[str, str]) -> None:
    """Prepare this process for using both stores. Raises ConfigurationError if they overlap.

    obstore completes its options from the environment of the process. It would send the copy to the first store's
    address, or the first store's key to the copy's.
    """
    for name in filter(_OF_A_STORE.fullmatch, os.environ):
        os.unsetenv(name)  # ``os.environ`` keeps the value
    places = (locate(record.without_version(variables)) for variables in (first, copy))
    inner, outer = sorted(map(_address, places), key=len, reverse=True)
    if inner.startswith(outer):
        raise ConfigurationError(f"{FIELD}.destination", "overlaps with the first archive", "choose another bucket")


def _address(place: Location) -> str:
    server = [place.options.get(option, "") for option in ("endpoint", "base_url", "account_name")]
    return f"{server} {str(place).rstrip('/')}/"


def without_store(variables: Mapping[str, str]) -> dict[str, str]:
    """Return the variables without the address and the credentials of any store."""
    return {name: value for name, value in variables.items() if not _OF_A_STORE.fullmatch(name)}


def claim(root: Store, variables: Mapping[str, str]) -> None:
    """Record the cluster as the copy's owner. Raises NotOwner, Unavailable, Damaged.

    The path has the cluster's uid, so the content needs no comparison with the data.
    """
    if (cluster := record.Cluster.of(variables)) is None:
        return
    stored = record.read(root) or record.claim(root, cluster)
    if stored.owner != cluster:
        raise NotOwner(f"{root} belongs to the cluster {stored.owner}, so nothing is written there")


def explain(error: Exception, copy: Mapping[str, str]) -> str:
    """Return the error with the fields to check, if it comes from the copy's store."""
    try:
        root = str(locate(record.without_version(copy))).partition("/spilo/")[0]
    except ArchiveError:
        return str(error)
    if f"{root}/spilo/" not in str(error):
        return str(error)
    if isinstance(error, NotOwner):
        return f"{error}. To fix: change {FIELD}.destination"
    if "set AWS_REGION" in str(error):
        # That variable is the first store's.
        return str(error).replace("AWS_REGION", f"{FIELD}.region")
    if isinstance(error, Refused) and not any(map(_SECRET.fullmatch, copy)):
        return f"{error}. To fix: give the pods' identity access to that store, or set {FIELD}.secretName"
    if isinstance(error, Refused):
        return f"{error}. To fix: check the credentials in {FIELD}.secretName, and then delete the pods one at a time"
    return f"{error}. To fix: check that store, {FIELD}.destination and {FIELD}.endpoint"


def downloaded(pieces: Iterator[bytes]) -> Iterator[bytes]:
    """Yield a store's bytes from another thread. obstore cannot download in a thread that is uploading."""
    with ThreadPoolExecutor(1, "download") as thread:
        while (piece := thread.submit(next, pieces, None).result()) is not None:
            yield piece


@dataclass(frozen=True)
class _Content:
    """Can be read again, so that an upload can restart."""

    source: Store
    name: str
    budget: Budget

    def __iter__(self) -> Iterator[bytes]:
        for piece in downloaded(self.source.read(self.name)):
            self.budget.check()
            yield piece


def copy_small(source: Store, target: Store, name: str) -> None:
    """Copy an object that fits into memory, unless the target has it. Raises Missing, Unavailable, NotOwner."""
    with suppress(AlreadyStored):
        target.create(name, downloaded(source.read(name)))


def copy_large(source: Store, target: Store, name: str, size: int, budget: Budget) -> None:
    """Stream an object of any size. Raises like :func:`copy_small`, and NoMemory."""
    with budget.transfer():
        target.write(name, _Content(source, name, budget), size)


def copy_wal(source: WalArchive, target: Store, file: str) -> None:
    """Copy a WAL file, whatever its compression. Raises like :func:`copy_small`."""
    name, content = source.stored(file)
    with suppress(AlreadyStored):
        target.create(name, downloaded(content))
