"""Applies the operator's settings for logins and synchronous standbys, and reports which settings are loaded.

See :mod:`pgjobs.member_settings`.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from patroni import global_config

from pgarchive.control_file import control_digest
from pgherd_instance.config.access_rules import KEY, RuleSources
from pgherd_instance.patroni.fixes import missed_settings
from pgherd_instance.system.patching import Original, wrap
from pgjobs import PROTOCOL, PROTOCOL_TAG
from pgjobs.access_rules import TAG
from pgjobs.member_settings import (
    ACCESS_RULES,
    CERTIFICATE_ROLES,
    KNOWS_TAG,
    LIMITS,
    LIMITS_TAG,
    LOADED_TAG,
    SECTION,
    SYNCHRONOUS_TIMEOUT,
    ZONES,
    settings_digest,
)

logger = logging.getLogger(__name__)


class Stalls:
    """Finds the replicas that hold up commits: it remembers since when each has been behind without progress.

    No setting does this. A short ``wal_sender_timeout`` would also disconnect logical consumers and base backups, and
    physical replication ignores the settings of its role. ``maximum_lag_on_syncnode`` counts bytes, and waiting clients
    write none.
    """

    def __init__(self) -> None:
        self._since: dict[tuple[str, int], float] = {}

    def measure(self, flushed: Mapping[str, int], primary: int, now: float) -> dict[str, float]:
        """Return the seconds without progress of each replica that is behind. Positions are in bytes."""
        behind = [(name, position) for name, position in flushed.items() if position < primary]
        self._since = {stall: self._since.get(stall, now) for stall in behind}
        return {name: now - since for (name, _), since in self._since.items()}


_STALLS = Stalls()


class LoadedSettings:
    """Publishes which dynamic configuration this member has loaded. Patroni does that between two cycles.

    Invariant: the tag changes only after Patroni has compared the new settings with the server. So the member's entry
    in the store that has the new tag also has each pending restart.
    """

    def __init__(self) -> None:
        self._loaded = self._announced = ""

    def note(self, ha: Any) -> None:
        """Call this before a cycle. Other threads ask for the tags in the middle of a reload."""
        if missed_settings.is_settled():
            self._loaded = settings_digest(ha.patroni.config.dynamic_configuration)

    def hurry(self, ha: Any) -> None:
        """Call this after a cycle. If a change is about to be loaded, the next cycle publishes it at once."""
        stored = ha.cluster.config if ha.cluster else None
        if stored and stored.data and (digest := settings_digest(stored.data)) != self._announced:
            self._announced = digest
            if digest != self._loaded:
                ha.wakeup()

    def tags(self, _ha: Any) -> dict[str, Any]:
        return {LOADED_TAG: self._loaded or "nothing"}


LOADED = LoadedSettings()


class ReplayedLimits:
    """Publishes the limits that a replica has replayed from its primary. A restart could not go below them."""

    def __init__(self) -> None:
        self._digest, self._values = "", dict[str, str]()

    def note(self, ha: Any) -> None:
        """Call this before a cycle. It runs ``pg_controldata`` only if the file has changed while a restart waits."""
        server = ha.state_handler
        if ha.is_leader() or not any(name in LIMITS for name in server.pending_restart_reason):
            self._digest, self._values = "", {}
            return
        with contextlib.suppress(OSError):
            if (digest := control_digest(Path(server.data_dir))) != self._digest:
                control = server.controldata()
                self._values = {name: control[key] for name, key in LIMITS.items() if key in control}
                self._digest = digest

    def tags(self, _ha: Any) -> dict[str, Any]:
        return {LIMITS_TAG: self._values}


REPLAYED = ReplayedLimits()


def install() -> None:
    wrap("patroni.config.Config._build_effective_configuration", _build_access_rules)
    wrap("patroni.postgresql.sync._ReplicaList.__init__", _choose_standbys)


def tags(ha: Any) -> dict[str, Any]:
    sources = ha.state_handler.config.get(KEY)
    return {KNOWS_TAG: True, PROTOCOL_TAG: PROTOCOL, TAG: {"pam": sources["pam"]} if sources else None}


def _build_access_rules(build: Original, config: Any, *sources: Any) -> Any:
    """Build ``pg_hba``. Certificates come first, where no line of the user can admit their roles with a password."""
    effective = build(config, *sources)
    section = effective["postgresql"]
    settings = section.get(SECTION) or {}
    if settings.get(ACCESS_RULES) and KEY in section:
        section["pg_hba"] = RuleSources(**section[KEY]).lines(settings)
    if (roles := settings.get(CERTIFICATE_ROLES)) and section.get("pg_hba"):
        section["pg_hba"] = [*certificate_lines(roles), *section["pg_hba"]]
    return effective


def certificate_lines(roles: Sequence[str]) -> list[str]:
    """Quotes keep a name such as ``all`` from being a keyword."""
    quoted = [f'"{role}"' for role in roles if role.isprintable() and '"' not in role]
    return [line for role in quoted for line in (f"hostssl all {role} all cert", f"hostnossl all {role} all reject")]


def _choose_standbys(collect: Original, replicas: Any, postgresql: Any, cluster: Any) -> None:
    """Shorten Patroni's list of candidates. Patroni bars the others from promotion before commits stop waiting."""
    collect(replicas, postgresql, cluster)
    settings = postgresql.config.get(SECTION) or {}
    if timeout := settings.get(SYNCHRONOUS_TIMEOUT):
        replicas[:] = _without_stalled(replicas, postgresql, timeout)
    if zones := settings.get(ZONES):
        limit = global_config.maximum_lag_on_syncnode
        eligible = [one for one in replicas if limit <= 0 or replicas.max_lsn - one.lsn <= limit]
        replicas[:] = candidates(eligible, zones, postgresql.name, global_config.synchronous_node_count)


def _without_stalled(replicas: Sequence[Any], postgresql: Any, timeout: int) -> Sequence[Any]:
    flushed = {row["application_name"]: row["flush_lsn"] or 0 for row in postgresql.pg_stat_replication()}
    seconds = _STALLS.measure(flushed, postgresql.last_operation(), time.monotonic())
    stalled = [one for one in replicas if seconds.get(one.application_name, 0) >= timeout]
    if global_config.is_synchronous_mode_strict and len(stalled) == len(replicas):
        return replicas  # commits would still wait, and no replica could be promoted
    for one in stalled:
        if one.sync_state != "async":
            logger.warning("%s has confirmed no WAL for %s s; it becomes asynchronous", one.application_name, timeout)
    return [one for one in replicas if one not in stalled]


def candidates(replicas: Sequence[Any], zones: Mapping[str, str], primary: str, count: int) -> list[Any]:
    """Return the streaming replicas that may confirm commits, if ``count`` of them have to.

    Replicas in the primary's zone only fill up the count. A lower priority would not be enough: in a quorum, they would
    usually answer first.
    """
    zone = zones.get(primary)
    far = [one for one in replicas if zone and zones.get(one.application_name, zone) != zone and not one.nofailover]
    near = [one for one in replicas if one not in far]
    return [*far, *near[: max(0, count - len(far))]] if far else near
