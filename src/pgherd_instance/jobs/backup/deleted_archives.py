"""Finds and deletes the archives of clusters that no longer exist, from a pod with a member's variables.

The pod cannot see which clusters exist, so the caller names them. One unreadable archive hides no other.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from itertools import chain

from pgarchive.catalog import directories_of
from pgarchive.copy import stores
from pgarchive.errors import ArchiveError
from pgarchive.expiry import erasure
from pgarchive.ownership import description, record
from pgarchive.store import SHORT_PATIENCE, Store, open_store
from pgherd_instance.config import wal_environment
from pgherd_instance.config.environment import Environment, parse, with_secret_files
from pgherd_instance.config.site import site_variables
from pgherd_instance.config.wal_environment import COPY, OWN
from pgherd_instance.jobs.backup import archive_listing
from pgherd_instance.system.errors import InstanceError
from pgjobs.queries import ErasedArchive, StoredCluster

AT_ONCE = 4
"""Names that are searched at the same time."""


def find(*, every_name: bool, every_namespace: bool, existing: Collection[str]) -> list[StoredCluster]:
    """Return the archives of this pod's name and namespace, except those of the ``existing`` uids.

    An archive without an owner may be of any namespace. Raises ArchiveError if the store cannot be listed.
    """
    environment = parse(with_secret_files(os.environ))
    if not wal_environment.variables(environment, OWN, ""):
        return []
    namesakes = list(_of_every_name(environment)) if every_name else [environment]
    of_name = partial(_archives_of, namespace="" if every_namespace else environment.namespace, existing=existing)
    with ThreadPoolExecutor(AT_ONCE) as threads:
        return list(chain.from_iterable(threads.map(of_name, namesakes)))


def _of_every_name(environment: Environment) -> Iterator[Environment]:
    """Yield the environment that the pod would have with each name in the store. Its own name must be unusual."""
    variables = _variables(environment, OWN)
    name = archive_listing.prefix_variable(variables)
    before, has_name, _ = variables[name].partition(environment.scope)
    if not has_name:
        yield environment
        return
    above, _, beginning = before.rpartition("/")
    if not wal_environment.has_directory({name: above}):
        return
    for directory in open_store({**variables, name: above}, SHORT_PATIENCE).listing("").directories:
        if directory.startswith(beginning):
            scope = directory.removeprefix(beginning)
            renamed = {key: value.replace(environment.scope, scope) for key, value in environment.variables.items()}
            yield replace(environment, scope=scope, variables=renamed)


def _archives_of(environment: Environment, namespace: str, existing: Collection[str]) -> list[StoredCluster]:
    suffixes = [one for one in archive_listing.suffixes(environment, OWN) if one.strip("/") not in existing]
    found = (_archive(archive_listing.with_suffix(environment, OWN, suffix), namespace) for suffix in suffixes)
    return [one for one in found if one is not None]


def _archive(environment: Environment, namespace: str) -> StoredCluster | None:
    """Return None if it is another namespace's, or if nothing is stored."""
    variables = _variables(environment, OWN)
    suffix = environment.variables[archive_listing.UID]
    found = StoredCluster(
        name=environment.scope,
        uid=suffix.strip("/"),
        location=archive_listing.location_of(environment, variables),
        owner=None,
        description=None,
        versions=[],
        problem="",
    )
    try:
        if not wal_environment.has_directory(variables):
            return None
        root = open_store(variables, SHORT_PATIENCE)
        if stored := record.read(root):
            if namespace not in ("", stored.owner.namespace):
                return None
            found["owner"], found["name"] = stored.owner.document, stored.owner.name
        found["versions"] = archive_listing.newest_first(archive_listing.entries(environment, OWN, suffix))
        found["description"] = description.read(root) if stored else None
    except ArchiveError as error:
        found["problem"] = str(error)
    return found if found["owner"] or found["versions"] or found["problem"] else None


def erase(uid: str) -> ErasedArchive:
    """Delete the archive with this pod's name and that uid, and its copy. Raises ArchiveError.

    A second store may refuse deletions by design. That is reported, and does not keep the first archive.
    """
    environment = parse(with_secret_files(os.environ))
    for which in (OWN, COPY):
        environment = archive_listing.with_suffix(environment, which, f"/{uid}" if uid else "")
    cluster = replace(wal_environment.cluster(environment), site=site_variables(environment).get(record.SITE, ""))
    first, copy = _variables(environment, OWN), wal_environment.variables(environment, COPY, "")
    if copy:
        stores.separate(first, copy)
    erasure.require_unused(*_stores(first), cluster)
    objects, problem = 0, ""
    try:
        if copy and wal_environment.has_directory(copy) and record.read(open_store(copy, SHORT_PATIENCE)):
            erasure.require_unused(*_stores(copy), cluster)
            objects += erasure.erase(*_stores(copy))
    except erasure.InUse:
        raise
    except ArchiveError as error:
        problem = str(error)
    return ErasedArchive(objects=objects + erasure.erase(*_stores(first)), copy_problem=problem)


def _stores(variables: Mapping[str, str]) -> tuple[Store, list[Store]]:
    places = directories_of(variables)
    return open_store(variables, SHORT_PATIENCE), [open_store(place, SHORT_PATIENCE) for place in places]


def _variables(environment: Environment, which: str) -> Mapping[str, str]:
    """Return the variables for all major versions."""
    if not (variables := wal_environment.variables(environment, which, "")):
        raise InstanceError("no archive is configured")
    return record.without_version(variables)
