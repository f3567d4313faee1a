"""With etcd, copies to Kubernetes what Patroni's Kubernetes store would have written there.

Each member labels and annotates its pod, by which Services and the operator find it. The leader also writes the
ConfigMaps (:mod:`pgherd_instance.dcs.copies`). While there is no leader, every member does.

Invariant: Patroni's loop never waits for the API server. It only wakes two threads, one for the pod and one for the
ConfigMaps, so the labels follow the role even while etcd is down. Each thread writes at once what has changed. It also
compares its copy with the API server regularly, because the operator removes the label of a primary that is silent.
"""

from __future__ import annotations

import json
import time
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from patroni.postgresql.misc import PostgresqlRole, PostgresqlState

from pgherd_instance.config.dcs import etcd_addresses
from pgherd_instance.dcs import copies
from pgherd_instance.dcs.copier import LAST_COPY, Copier
from pgherd_instance.dcs.etcd_keys import keys_of
from pgherd_instance.dcs.kubernetes_api import Api
from pgherd_instance.patroni.features.leader_key import wal_end_while_leading
from pgherd_instance.system.patching import Original, add, wrap
from pgjobs.keys import LAST_ETCD, LAST_LEADER, LOCK_VERSION, WAL_END

BOOTSTRAPPING = (
    PostgresqlState.INITDB,
    PostgresqlState.CUSTOM_BOOTSTRAP,
    PostgresqlState.BOOTSTRAP_STARTING,
    PostgresqlState.CREATING_REPLICA,
)


class PodCopy:
    """The pod's labels and its annotation ``status``. ``member`` is what Patroni last wrote to its member key."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self.member: Mapping[str, Any] = {}
        self.leads = False
        self._written: Mapping[str, copies.Annotations] = {}

    def copy(self, compare: bool) -> None:
        if not self.member:
            return
        path = f"pods/{self._api.member}"
        is_current = self._desired() == self._written
        if is_current and compare:
            is_current = not copies.differs(self._api.metadata(path) or {}, **self._written)
        if not is_current:
            self._written = self._desired()
            self._api.patch(path, **self._written)

    def _desired(self) -> dict[str, copies.Annotations]:
        member = self.member
        return {
            "labels": labels(self._api.settings, member, leads=self.leads),
            "annotations": {"status": json.dumps(member, separators=(",", ":"))},
        }


def labels(settings: Mapping[str, Any], member: Mapping[str, Any], *, leads: bool) -> dict[str, str | None]:
    """Return the labels that Patroni's Kubernetes store gives a member. None removes a label."""
    role = plain = None
    if leads:
        kind = "standby_leader" if member["role"] == PostgresqlRole.STANDBY_LEADER else "leader"
        role, plain = settings[f"{kind}_label_value"], "primary"
    elif member["state"] == PostgresqlState.RUNNING and member["role"] != PostgresqlRole.PRIMARY:
        plain = member["role"]
        role = settings.get("follower_label_value", plain) if plain == PostgresqlRole.REPLICA else plain
    is_critical = member["state"] in BOOTSTRAPPING
    return {
        settings["role_label"]: role,
        **({settings["tmp_role_label"]: plain} if settings.get("tmp_role_label") else {}),
        **{key: value if is_critical else None for key, value in settings["bootstrap_labels"].items()},
    }


class StateCopy:
    """The ConfigMaps."""

    def __init__(self, dcs: Any, api: Api, addresses: list[str]) -> None:
        self._dcs, self._api = dcs, api
        self._last = {LAST_LEADER: api.member, LAST_ETCD: ",".join(addresses)}
        self._written: copies.Copies = {}
        self._lock: dict[str, str] = {}
        self._may_be_named = True

    def copy(self, compare: bool) -> None:
        desired = self._desired()
        if "leader" in desired:
            self._may_be_named = True
        elif self._may_be_named:
            copies.withdraw_lock(self._api)
            self._may_be_named = False
        parts = [part for part in desired if compare or desired[part] != self._written.get(part)]
        copies.write(self._api, self._dcs, parts, self._desired)
        self._written = desired
        if self._dcs.wal_end:
            copies.mark_wal_end(self._api, self._dcs.wal_end)

    def _desired(self) -> copies.Copies:
        cluster = copies.read(self._dcs)
        if cluster.leader and cluster.leader.name == self._api.member:
            position = {"optime": str(cluster.status.last_lsn), WAL_END: wal_end_while_leading()}
            return {"leader": {**self._held_lock(cluster.leader), **position}, **copies.of_state(cluster)}
        self._lock = {}
        return copies.of_state(cluster) if cluster.is_unlocked() else {}

    def _held_lock(self, leader: Any) -> copies.Annotations:
        """``renewTime`` is when this process first saw this version. So the version is dead if the process is."""
        version = keys_of(self._dcs).lock_version(leader)
        if self._lock.get(LOCK_VERSION) != version:
            now = datetime.now(UTC).isoformat()
            self._lock = {"acquireTime": now, **self._lock, "renewTime": now, LOCK_VERSION: version}
        return {"leader": leader.name, "ttl": str(self._dcs.ttl), **self._lock, **self._last}


class Copying:
    """Connects the two threads with one Patroni."""

    def __init__(self, ha: Any, api: Api) -> None:
        self.ha, self._pod = ha, PodCopy(api)
        self._copiers = (
            Copier("this member's role and status", self._pod.copy),
            Copier("the cluster's state", StateCopy(ha.dcs, api, etcd_addresses(ha.patroni.config)).copy),
        )

    def publish_member(self, member: Mapping[str, Any]) -> None:
        """A primary whose lease has expired writes its key before it takes the lock again. It keeps its label."""
        is_retaking = self._pod.leads and self.ha.cluster.is_unlocked() and _is_running_primary(member)
        self._publish(member, leads=is_retaking)

    def publish_state(self) -> None:
        """Patroni does not describe its member in a cycle that could not reach etcd."""
        server = self.ha.state_handler
        if self._pod.member:
            self._publish({**self._pod.member, "state": server.state, "role": server.role})

    def finish(self) -> None:
        self._publish(self._pod.member)
        deadline = time.monotonic() + LAST_COPY
        for copier in self._copiers:
            copier.finish(deadline)

    def _publish(self, member: Mapping[str, Any], *, leads: bool = False) -> None:
        self._pod.member, self._pod.leads = member, leads or self.ha.is_leader()
        for copier in self._copiers:
            copier.wake()


def _is_running_primary(member: Mapping[str, Any]) -> bool:
    return (member["state"], member["role"]) == (PostgresqlState.RUNNING, PostgresqlRole.PRIMARY)


def install() -> None:
    add("patroni.dcs.AbstractDCS.copying", None)  # stays None outside Kubernetes
    for dcs in ("patroni.dcs.etcd.Etcd", "patroni.dcs.etcd3.Etcd3"):
        wrap(f"{dcs}.touch_member", _copy_member)
        wrap(f"{dcs}._delete_leader", _note_release)


def start_copying(initialize: Original, ha: Any, *arguments: Any) -> None:
    initialize(ha, *arguments)
    if api := Api.of(ha.patroni.config):
        ha.dcs.copying = Copying(ha, api)


def _copy_member(touch: Original, dcs: Any, member: Mapping[str, Any]) -> Any:
    if dcs.copying:
        dcs.copying.publish_member(member)
    return touch(dcs, member)


def _note_release(release: Original, dcs: Any, leader: Any) -> Any:
    """A Patroni that shuts down would still take itself for the leader."""
    if (released := release(dcs, leader)) and dcs.copying:
        dcs.copying.ha.set_is_leader(False)
    return released


def copy_after_cycle(cycle: Original, ha: Any) -> Any:
    message = cycle(ha)
    if ha.dcs.copying:
        ha.dcs.copying.publish_state()
    return message


def copy_after_shutdown(shutdown: Original, ha: Any) -> None:
    shutdown(ha)
    if ha.dcs.copying:
        ha.dcs.copying.finish()
