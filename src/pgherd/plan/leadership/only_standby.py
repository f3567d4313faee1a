"""Identifies the last standby that can confirm commits.

With ``synchronous_mode_strict``, all writes block while no standby confirms them (Patroni's documentation, replication
modes). The last such standby is therefore restarted only if necessary and after the other replicas, and the plan shows
the write pause. It is never scaled away.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pgherd.facts.members import MemberRole
from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgherd.plan.leadership.candidates import is_synchronous


def is_only_standby(observed: Observed, name: str) -> bool:
    """True if all writes block while this member is down."""
    if not must_not_commit_alone(observed):
        return False
    confirming = [
        instance.name
        for instance in observed.instances
        if instance.member is not None
        and not instance.is_leader
        and instance.is_healthy
        and not instance.member.tags.get("nosync")
    ]
    return confirming == [name]


def must_not_commit_alone(observed: Observed) -> bool:
    """True if strict synchronous mode is on. Always false for a standby cluster, which accepts no writes."""
    patroni = observed.patroni
    if isinstance(patroni, Unknown) or isinstance(patroni.dynamic, Unknown) or patroni.leader is None:
        return False
    return patroni.leader.role is not MemberRole.STANDBY_LEADER and _is_strict(patroni.dynamic)


def commits_need_standby(dynamic: Mapping[str, Any]) -> bool:
    """True if a commit with the server's default settings waits until there is a standby."""
    parameters = (dynamic.get("postgresql") or {}).get("parameters") or {}
    is_local = str(parameters.get("synchronous_commit")).lower() in ("local", "off", "false", "no", "0")
    return _is_strict(dynamic) and not is_local


def _is_strict(dynamic: Mapping[str, Any]) -> bool:
    return is_synchronous(dynamic) and str(dynamic.get("synchronous_mode_strict")).lower() in ("true", "on", "yes", "1")
