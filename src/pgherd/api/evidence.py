"""The evidence that each condition needs to be good. :mod:`pgherd.plan.status.evidence` enforces it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto

from pgherd.api.conditions import ConditionType

GRACE = 30.0
"""Seconds for which a condition stays as it is after its evidence has ended."""


class Witness(Enum):
    """Who must answer. On Kubernetes, the state that a member has published outlives it."""

    API_SERVER = auto()
    LOCK_HOLDER = auto()
    """The leader, or the lock that it renews."""
    LEADER = auto()
    ANY_MEMBER = auto()
    EACH_MEMBER = auto()


@dataclass(frozen=True)
class Evidence:
    """``age`` is the oldest that ``source`` can be while the condition is ``good``, :data:`GRACE` included."""

    witness: Witness
    source: str
    age: str = "2 min"
    good: bool = True


_WATCHED = "watched"
_OF_OTHERS = Evidence(Witness.API_SERVER, "`Ready`, `Progressing`, `Degraded` and `ConfigurationValid`", good=False)

EVIDENCE: Mapping[ConditionType, Evidence] = {
    ConditionType.READY: Evidence(Witness.LOCK_HOLDER, "The leader's own answer, or the renewal of its lock"),
    ConditionType.PROGRESSING: Evidence(Witness.API_SERVER, "The plan for the cluster's objects", _WATCHED, good=False),
    ConditionType.DEGRADED: Evidence(Witness.API_SERVER, "Each member's own answer, pods and claims", good=False),
    ConditionType.CONFIGURATION_VALID: Evidence(
        Witness.API_SERVER, "The manifest, and a trial of changed parameters in the primary's pod", _WATCHED
    ),
    ConditionType.IN_SYNC: Evidence(
        Witness.EACH_MEMBER, "Each member's `pg_settings` and files, the primary's catalogs, and the Secrets"
    ),
    ConditionType.PAUSED: Evidence(Witness.ANY_MEMBER, "Patroni's configuration", good=False),
    ConditionType.REPLICA_SERVICE: Evidence(Witness.ANY_MEMBER, "The labels and the answers of the selected pods"),
    ConditionType.REPLICATING: Evidence(
        Witness.EACH_MEMBER,
        "Each member's positions, compared with its source's. Before the first comparison, its WAL receiver's state",
    ),
    ConditionType.DISK_SPACE: Evidence(Witness.EACH_MEMBER, "Each member's measurement of its volume"),
    ConditionType.RESPONSIVE: Evidence(Witness.EACH_MEMBER, "Each member's samples of its sessions"),
    ConditionType.ARCHIVING: Evidence(Witness.LEADER, "The store's answers to the leader"),
    ConditionType.BACKED_UP: Evidence(
        Witness.LEADER,
        "A member's hourly check of the archive. Each minute, the leader lists up to 7 backups of the newest chain "
        "and 4,000 later WAL files, in about 12 requests at most; a change starts a check",
        "3 h",
    ),
    ConditionType.BACKUP_PROVED: Evidence(Witness.API_SERVER, "The Job that restored a backup", "its schedule"),
    ConditionType.DUMPED: Evidence(Witness.API_SERVER, "The Job of the last logical backup", "its schedule"),
    ConditionType.LOGS_SHIPPED: Evidence(Witness.EACH_MEMBER, "Each member's last upload", "its schedule"),
    ConditionType.REPLICATION_SLOTS: Evidence(Witness.LEADER, "The primary's `pg_replication_slots`"),
    ConditionType.RECONCILING: _OF_OTHERS,
    ConditionType.STALLED: _OF_OTHERS,
    ConditionType.SURVIVES_ZONE_LOSS: Evidence(Witness.LEADER, "The synchronous standbys, and their nodes' labels"),
    ConditionType.RECOVERED: Evidence(Witness.API_SERVER, "The report of the member that recovered", "that recovery"),
    ConditionType.ISOLATED: Evidence(Witness.LEADER, "The primary's `pg_subscription` and settings"),
}
