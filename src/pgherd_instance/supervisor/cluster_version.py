"""Finds the major version of the data that a new member will copy.

Invariant: a member without data starts with the binaries that match the cluster's data. ``PGVERSION`` may already name
the target of a pending upgrade, and the DCS does not record the version. So the member reads ``server_version`` from
the REST API of the other members.

* If the key ``initialize`` has no system identifier, there is no cluster yet. It will be created from the same pod
  template, so ``PGVERSION`` applies.
* Otherwise the leader is asked first, then the others.
* If none answers, the archive decides. A member that is down may have later commits, but data from the archive does not
  lead before the operator has compared them (:mod:`pgjobs.right_to_lead`).
* Without a backup of the data, or while Patroni is paused for an upgrade, the member reports that it is empty. It
  then waits.

Runs in the entry point, with Patroni's environment, and only if the data directory is empty.
"""

from __future__ import annotations

import json
import logging
import os
import time
from collections.abc import Iterable, Mapping
from typing import Any

from patroni.dcs import Cluster, Member
from patroni.exceptions import PatroniFatalException
from patroni.request import PatroniRequest

from pgarchive.errors import ArchiveError
from pgherd_instance.dcs.client import Dcs, is_paused, wait
from pgherd_instance.dcs.kubernetes_api import Api, ApiError
from pgherd_instance.dcs.vacancy import LackOfData

logger = logging.getLogger(__name__)

ANSWER, LOOK_AGAIN = 3.0, 5.0


def data_version(configuration: Mapping[str, Any], archive: Mapping[str, str]) -> str:
    """Return the major version, or '' if there is no cluster or no DCS. Exits the process on a stop signal.

    ``configuration`` is the part of Patroni's configuration with the DCS, the member name and the REST API.
    ``archive`` has the variables of the cluster's archive, if it has one.
    """
    dcs = Dcs(configuration, reports=True)
    with LackOfData(dcs) as lack:
        return _await_version(dcs, lack, configuration, archive)


def _await_version(dcs: Dcs, lack: LackOfData, configuration: Mapping[str, Any], archive: Mapping[str, str]) -> str:
    request = PatroniRequest(dict(configuration), insecure=True)
    api = Api.of(configuration) if archive else None
    waits, next_look = False, 0.0
    while True:
        try:
            cluster = dcs.read()
        except PatroniFatalException:
            return ""
        if not (cluster.initialize or "").isdigit():
            return ""
        for member in _members(cluster, dcs.name):
            if version := _server_version(request, member):
                return version
        if api and not is_paused(cluster) and time.monotonic() > next_look:
            if version := _archived_version(api, archive, str(cluster.initialize)):
                return version
            next_look = time.monotonic() + LOOK_AGAIN
        if not waits:
            logger.warning("waiting for the version of the data that this member will copy: no member is running")
        waits = True
        lack.report(cluster)
        wait()


def _archived_version(api: Api, archive: Mapping[str, str], identifier: str) -> str:
    """Return the version of the backups with this system identifier, or '' if no operator would compare them."""
    try:
        if not api.is_managed():
            return ""
        # Imported on demand: it loads the clients of the object stores.
        from pgarchive.catalog import directories_of, read_catalog

        os.environ.update(archive)  # libraries read the proxy address from there
        backups = [one for place in read_catalog(directories_of(archive)).directories for one in place.contents.backups]
    except (ApiError, ArchiveError) as error:
        logger.warning("cannot look for the data in the archive: %s", error)
        return ""
    return next((str(backup.major) for backup in backups if str(backup.system_identifier) == identifier), "")


def _members(cluster: Cluster, own_name: str) -> Iterable[Member]:
    """Return the other members, leader first: during an upgrade its version is the one to copy."""
    leader = cluster.leader.name if cluster.leader else None
    others = [member for member in cluster.members if member.name != own_name and member.api_url]
    return sorted(others, key=lambda member: member.name != leader)


def _server_version(request: PatroniRequest, member: Member) -> str:
    """Return the member's major version, or '' if it is unreachable or its server is down."""
    try:
        answer = json.loads(request(member, "GET", "patroni", timeout=ANSWER, retries=0).data)
        return str(int(answer["server_version"]) // 10000)
    except Exception:  # after any network or parsing error, try the next member
        return ""
