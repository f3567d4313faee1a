"""From Patroni's JSON to facts: what a member answers, and what each member writes to its pod.

Anything missing or of an unexpected type becomes ``Unknown`` or a default, never an exception: a newer Patroni may say
more, an older one less, and the cluster must stay operable with both.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

import msgspec

from pgherd.facts.members import Member, MemberRole, MemberStatus, PatroniCluster, PendingChange, ScheduledSwitchover
from pgherd.facts.unknown import Unknown
from pgjobs.right_to_lead import STATUS_KEY, parse_report

_PRIMARY = frozenset({"primary", "master", "promoted"})
"""The roles that a member reports for itself when ``GET /cluster`` says ``leader``."""

_LEADING = (MemberRole.LEADER, MemberRole.STANDBY_LEADER)


def cluster_view(answer: Mapping[str, Any]) -> PatroniCluster:
    """The body of ``GET /cluster``."""
    scheduled = answer.get("scheduled_switchover")
    return PatroniCluster(
        members=_members(entry for entry in answer.get("members", ()) if isinstance(entry, Mapping)),
        scope=_text(answer.get("scope")),
        paused=answer.get("pause") is True,
        scheduled_switchover=ScheduledSwitchover(
            at=_text(scheduled.get("at")), leader=_text(scheduled.get("from")), candidate=_text(scheduled.get("to"))
        )
        if isinstance(scheduled, Mapping)
        else None,
    )


def view_of_pods(annotations: Mapping[str, str]) -> PatroniCluster:
    """The cluster as its members describe themselves on their pods: pod name → annotation ``status``.

    It is up to one ``loop_wait`` old and needs no request. The lag is the difference to the position of the leader, as
    in ``GET /cluster``; it is unknown unless exactly one member leads. A pod whose annotation cannot be read has no
    member.
    """
    statuses = {name: _status_of_pod(text) for name, text in annotations.items()}
    positions = [status.get("xlog_location") for status in statuses.values() if status.get("role") in _LEADING]
    leader = positions[0] if len(positions) == 1 else None
    entries = (
        {**status, "name": name, "lag": _behind(leader, status.get("xlog_location"))}
        for name, status in statuses.items()
        if status
    )
    return PatroniCluster(members=_members(entries))


def _status_of_pod(text: str) -> dict[str, Any]:
    """Role and state in the words of ``GET /cluster``."""
    try:
        status = msgspec.json.decode(text)
    except msgspec.DecodeError:
        return {}
    if not isinstance(status, dict):
        return {}
    role, replication = _text(status.get("role")), status.get("replication_state")
    state = replication if replication in ("streaming", "in archive recovery") else status.get("state")
    return {**status, "role": "leader" if role in _PRIMARY else role, "state": state}


def _behind(leader: Any, position: Any) -> int | None:
    if not isinstance(leader, int) or not isinstance(position, int):
        return None
    return max(0, leader - position)


def member_status(answer: Mapping[str, Any]) -> MemberStatus:
    """The body of ``GET /patroni``."""
    patroni = _mapping(answer.get("patroni"))
    role = _text(answer.get("role"))
    wal = _mapping(answer.get("xlog"))
    received = wal.get("received_location")
    return MemberStatus(
        name=_text(patroni.get("name")),
        state=_text(answer.get("state")),
        role="primary" if role == "master" else role,
        timeline=_number(answer.get("timeline"), "timeline"),
        server_version=_number(answer.get("server_version"), "server version"),
        scope=_text(patroni.get("scope")),
        pending_restart=answer.get("pending_restart") is True,
        pending_changes=_pending(answer),
        paused=answer.get("pause") is True,
        started_at=_text(answer.get("postmaster_start_time")),
        position=next((wal[key] for key in ("location", "replayed_location") if isinstance(wal.get(key), int)), None),
        received=received if isinstance(received, int) else None,
        streams=answer.get("replication_state") == "streaming",
        senders=_senders(answer.get("replication")),
        patroni_version=_text(patroni.get("version")),
        failsafe=answer.get("failsafe_mode_is_active") is True,
        system_identifier=_text(answer.get("database_system_identifier")),
        report=parse_report(answer.get(STATUS_KEY)),
    )


def _senders(rows: Any) -> tuple[tuple[str, str], ...]:
    senders = map(_mapping, rows if isinstance(rows, list) else ())
    return tuple((_text(row.get("application_name")), _text(row.get("state"))) for row in senders)


def _members(entries: Iterable[Mapping[str, Any]]) -> tuple[Member, ...]:
    members = tuple(map(_member, entries))
    leader = next((member for member in members if member.is_leader), None)
    return tuple(replace(one, lag=Unknown(doubt)) if (doubt := _lag_doubt(one, leader)) else one for one in members)


def _lag_doubt(member: Member, leader: Member | None) -> str:
    """Return why a lag means nothing. Patroni says 0 whenever a position is not below the last one of a leader."""
    if member.role is MemberRole.STANDBY_LEADER:
        return "Patroni does not know the position of the source"
    if member.lag != 0 or member.is_leader:
        return ""
    if leader is None:
        return "there is no leader"
    are_known = isinstance(member.timeline, int) and isinstance(leader.timeline, int)
    return "it is not on the leader's timeline" if are_known and member.timeline != leader.timeline else ""


def _member(entry: Mapping[str, Any]) -> Member:
    try:
        role = MemberRole(_text(entry.get("role")))
    except ValueError:
        role = MemberRole.OTHER
    port = entry.get("port")
    return Member(
        name=_text(entry.get("name")),
        role=role,
        state=_text(entry.get("state")),
        timeline=_number(entry.get("timeline"), "timeline"),
        lag=0 if role is MemberRole.LEADER else _number(entry.get("lag"), "lag"),
        host=_text(entry.get("host")),
        port=port if isinstance(port, int) else 0,
        pending_restart=entry.get("pending_restart") is True,
        pending_changes=_pending(entry),
        tags=_mapping(entry.get("tags")),
        version=_text(entry.get("version")),
        position=_number(entry.get("xlog_location"), "position"),
    )


def _pending(entry: Mapping[str, Any]) -> tuple[PendingChange, ...]:
    return tuple(
        PendingChange(name, _text(change.get("old_value")), _text(change.get("new_value")))
        for name, change in sorted(_mapping(entry.get("pending_restart_reason")).items())
        if isinstance(change, Mapping)
    )


def _number(value: Any, name: str) -> int | Unknown:
    if isinstance(value, int) and not isinstance(value, bool):
        return value
    return Unknown(f"Patroni gives no {name}")


def _mapping(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}


def _text(value: Any) -> str:
    return "" if value is None else str(value)
