"""Holds a new pod until it knows that it runs for the cluster that it was made for (:mod:`pgjobs.admission`).

This comes before anything reads the archive or Patroni's state. A member that finds no sign of a restore admits itself,
so an ordinary start needs no operator. Only a pod with :data:`~pgjobs.keys.MADE_FOR` waits, because other operators
admit no member.
"""

from __future__ import annotations

import contextlib
import logging
import os
from collections.abc import Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from pgherd_instance.config import own_archive, wal_environment
from pgherd_instance.config.configuration import membership
from pgherd_instance.config.environment import Environment
from pgherd_instance.config.patroni_environment import patroni_environment
from pgherd_instance.dcs.bootstrap_keys import INITIALIZE
from pgherd_instance.dcs.client import Dcs, wait
from pgherd_instance.dcs.kubernetes_api import Api, ApiError
from pgherd_instance.postgres import recovery_report, unproven_data
from pgherd_instance.system import cached_configuration
from pgherd_instance.system.volume import ORIGINAL_FILE, VolumeLayout, major_of
from pgherd_instance.system.volume_owner import VolumeOwner
from pgjobs.admission import Request, copied_from, is_stamped, request_in, stamp
from pgjobs.keys import ADMISSION_REQUEST, LAST_RESTORE, MADE_FOR

logger = logging.getLogger(__name__)

RECHECK = 2.0
"""Seconds."""
Metadata = Mapping[str, Any]
_ABSENT: Metadata = {"uid": "", "annotations": {}}


@dataclass(frozen=True)
class Start:
    """What a member finds at its start. ``state`` is Patroni's configuration object."""

    pod: Metadata
    other_pods: tuple[Metadata, ...]
    state: Metadata
    owner: VolumeOwner
    recorded: VolumeOwner | None
    has_data: bool

    @property
    def is_restored(self) -> bool:
        return self.has_data and self.recorded is not None and self.owner.was_restored_since(self.recorded)

    @property
    def original(self) -> VolumeOwner | None:
        """The other cluster whose data this volume has a copy of."""
        is_other = self.recorded is not None and self.recorded.uid != self.owner.uid
        return self.recorded if self.is_restored and is_other else None

    @property
    def problem(self) -> str:
        """Why the member must not start even if it is admitted. It would replay the original's later commits."""
        original, owner = self.original, self.owner
        if original and original.namespace != owner.namespace and owner.archive and original.archive == owner.archive:
            fix = f"give the copy its own path in spec.env, or set {wal_environment.ARCHIVED} to false there"
            return f"its archive {owner.archive} is that of the original in {original.namespace}. To fix: {fix}"
        return ""

    @property
    def doubt(self) -> str:
        """Why the member cannot admit itself; empty if it can, or if it is admitted."""
        if is_stamped(self.pod["annotations"], self.pod["uid"]):
            return ""
        for one in (self.pod, *self.other_pods, self.state):
            if copied_from(one["annotations"], one["uid"]):
                return f"{one['name']} was restored from a backup"
        if self.state["annotations"].get(INITIALIZE):
            return ""
        if self.is_restored:
            return "the volume was restored from a backup, and Patroni has no state"
        return "an empty member must not begin a restored cluster" if self._would_bootstrap else ""

    @property
    def _would_bootstrap(self) -> bool:
        return bool(self.owner.last_restore) and not self.has_data


def await_admission(environment: Environment) -> None:
    """Return when this member may start. Exits the process on a stop signal."""
    api, logged = Api.of(membership(environment)), ""
    while api is not None:
        try:
            reason = _try_to_enter(api, environment)
        except ApiError as error:
            logger.info("cannot tell whether this pod was restored from a backup: %s", error)
            reason = "the API server cannot be read" if _needs_answer(api, environment, error) else ""
        if not reason:
            return
        if reason != logged:
            logger.warning("PostgreSQL stays stopped until this member is admitted: %s", reason)
        logged = reason
        wait(RECHECK)


def _try_to_enter(api: Api, environment: Environment) -> str:
    """Return why the member has to wait, or record its start. Raises ApiError."""
    start = _observe(api, environment)
    if start is None:
        return ""
    path, uid = f"pods/{api.member}", start.pod["uid"]
    if reason := start.problem or start.doubt:
        request = Request(uid, start.has_data, start.problem)
        if request != request_in(start.pod["annotations"], uid):
            api.patch(path, uid=uid, annotations=request.annotation)
        return reason
    _record(start, environment)
    api.patch(path, uid=uid, annotations={**stamp(start.owner.namespace, uid), ADMISSION_REQUEST: None})
    return ""


def _needs_answer(api: Api, environment: Environment, error: ApiError) -> bool:
    """True if the member waits for the API server. A restore creates the pods before their permissions.

    Patroni could not start either, unless its store is etcd. There, an outage of the API server stops no member.
    """
    recorded = VolumeOwner.read(VolumeLayout(environment.paths.data).owner)
    is_refused = error.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)
    is_store = environment.kubernetes is not None
    if recorded is None:
        return is_refused and is_store
    return is_refused or is_store or recorded.namespace != api.settings["namespace"]


def _observe(api: Api, environment: Environment) -> Start | None:
    """Return None if the pod's operator admits no members. Lists need no permission beyond Patroni's."""
    pods = _by_name(api.children("pods"))
    pod = pods.pop(api.member, _ABSENT)
    if MADE_FOR not in pod["annotations"]:
        return None
    kind = "endpoints" if api.settings.get("use_endpoints") else "configmaps"
    state = _by_name(api.children(kind)).get(f"{api.scope}-config", _ABSENT)
    owner = VolumeOwner(
        namespace=api.settings["namespace"],
        uid=pod["annotations"][MADE_FOR],
        volume=_volume_name(api),
        archive=own_archive.location(wal_environment.variables(environment, wal_environment.OWN, "0")),
        last_restore=state["annotations"].get(LAST_RESTORE, ""),
    )
    layout = VolumeLayout(environment.paths.data)
    has_data = any(map(major_of, layout.all_data()))
    return Start(pod, tuple(pods.values()), state, owner, VolumeOwner.read(layout.owner), has_data)


def _by_name(objects: list[Any]) -> dict[str, Metadata]:
    return {one["metadata"]["name"]: {**_ABSENT, **one["metadata"]} for one in objects}


def _volume_name(api: Api) -> str:
    try:
        return str(api.call("GET", f"persistentvolumeclaims/pgdata-{api.member}")["spec"].get("volumeName", ""))
    except ApiError as error:
        if error.status in (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND):
            return ""
        raise


def _record(start: Start, environment: Environment) -> None:
    """Note what restored data needs before it leads. The owner comes last, so that a crash repeats the rest."""
    layout = VolumeLayout(environment.paths.data)
    if start.is_restored:
        unproven_data.mark(layout, "")
    if original := start.original:
        logger.warning("the data is a copy of the cluster with uid %s in %s", original.uid, original.namespace)
        original.write(layout.original)
        for directory in layout.all_data():
            if directory != layout.data and major_of(directory):
                original.write(directory / ORIGINAL_FILE)
        (layout.data / recovery_report.FILE).unlink(missing_ok=True)
        if original.namespace != start.owner.namespace:
            _mark_as_clone(environment)
    if start.owner != start.recorded:
        with contextlib.suppress(OSError):  # a full volume must not prevent the start
            start.owner.write(layout.owner)


def _mark_as_clone(environment: Environment) -> None:
    """Turn the scheduled jobs off, because the original runs them. An empty store is filled from the cached file."""

    def as_clone(dynamic: Mapping[str, Any]) -> dict[str, Any]:
        return {**dynamic, "postgresql": {**(dynamic.get("postgresql") or {}), "cloned": True}}

    if (cached := cached_configuration.read(environment.paths.data)) is not None:
        cached_configuration.write(environment.paths.data, as_clone(cached))
    os.environ.clear()
    os.environ.update(patroni_environment(environment, bin_dir="/usr/bin"))
    Dcs(membership(environment), reports=True).change_configuration(as_clone)
