"""Reads from an observation what :mod:`pgherd.plan.pair.right_to_write` needs, and says when to ask for more."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, NamedTuple

from pgherd.desired.context import Context
from pgherd.desired.patroni.standby_section import SECTION, standby_change
from pgherd.facts.observed import Observed
from pgherd.facts.recovery_review import is_reviewed
from pgherd.facts.reports.replication_reports import replication_report, timestamp
from pgherd.facts.run_state import has_members, needs_start
from pgherd.facts.source import Server, SourceServer
from pgherd.facts.unknown import Unknown
from pgherd.plan.comparison.managed_keys import dropped_keys
from pgherd.plan.pair.replay_stop import requested_stop
from pgherd.plan.pair.right_to_write import Own, is_undecided
from pgjobs.keys import SOURCE_IS_GONE
from pgjobs.writer import ZERO, Successor, parse_second_writer, record_in

DURING_PAUSE, BEFORE_PAUSE, AFTER_HANDOVER, FOR_RIVAL = 0.5, 2.0, 5.0, 30.0
"""Seconds between two questions to the source, whose changes cause no event here."""


@dataclass(frozen=True)
class RoleChange:
    """A promotion or demotion with its Patroni ``patch``. ``host`` is the old or new source; empty for an archive."""

    promotes: bool
    host: str
    port: int
    patch: dict[str, Any]


class SourceAddress(NamedTuple):
    """``is_previous``: the cluster no longer follows this source, and only watches whether it writes too."""

    host: str
    port: int
    is_previous: bool = False


def role_change(observed: Observed, context: Context) -> RoleChange | None:
    """Return the change that the manifest requires; None if there is none or Patroni is unreachable."""
    if not (dynamic := observed.dynamic):
        return None
    patch = standby_change(context, dynamic, dropped_keys(observed, context).settings)
    present = dynamic.get(SECTION)
    if SECTION not in patch or (present and patch[SECTION] is not None):
        return None
    source = patch[SECTION] or present or {}
    return RoleChange(patch[SECTION] is None, source.get("host") or "", int(source.get("port") or 5432), patch)


def needs_source_archive(observed: Observed, context: Context) -> bool:
    """True while a standby of an archive waits for its promotion. A new pod would no longer find that archive."""
    section = observed.last_dynamic.get(SECTION) or {}
    return bool(section.get("restore_command")) and SECTION in dropped_keys(observed, context).settings


def source_address(observed: Observed, context: Context) -> SourceAddress | None:
    """Return the server that the cluster is to follow, follows or has followed; None if there is none."""
    dynamic, change = observed.dynamic, role_change(observed, context)
    if change is not None:
        return SourceAddress(change.host, change.port) if change.host else None
    if section := dynamic.get(SECTION):
        return SourceAddress(section["host"], int(section.get("port") or 5432)) if section.get("host") else None
    record = record_in(dynamic)
    host, _, port = (record.rival if record is not None else "").rpartition(":")
    return SourceAddress(host, int(port), is_previous=True) if host and port.isdecimal() else None


def source_name(observed: Observed, context: Context) -> str:
    """Return the source's cluster name, or else its host; empty for an archive."""
    address = source_address(observed, context)
    return (observed.source_cluster.name or address.host) if address is not None else ""


def own_state(observed: Observed, context: Context) -> Own | None:
    """Return the rule's view of this cluster; None while Patroni's configuration is unknown."""
    dynamic, resource = observed.dynamic, observed.resource
    if not dynamic or resource is None:
        return None
    record, is_standby = record_in(dynamic), bool(dynamic.get(SECTION))
    change, address = role_change(observed, context), source_address(observed, context)
    return Own(
        uid=resource.metadata.uid,
        is_standby=is_standby,
        wants_writes=not is_standby if change is None else change.promotes,
        record=record,
        leader=observed.leader.name if observed.leader is not None else "",
        servers=observed.servers,
        synchronous=tuple(one.name for one in observed.instances if one.member and one.member.is_synchronous),
        source_address=f"{source_name(observed, context)}:{address.port}" if address is not None else "",
        source_uid=observed.source_cluster.uid,
        consent=resource.metadata.annotations.get(SOURCE_IS_GONE, ""),
        stops_early=bool(requested_stop(observed)),
        is_rival_reviewed=record is not None and is_reviewed(observed, timestamp(record.promoted_at)),
        received=(observed.leader.position or 0) if observed.leader is not None else 0,
        successors=_successors(observed),
        siblings=observed.siblings,
    )


def _successors(observed: Observed) -> tuple[Successor, ...]:
    """Return those of the same operator, and the one that has told the primary by a connection."""
    known = (one for one in observed.followers if one.has_same_data and not (one.is_standby or one.is_reviewed))
    found = tuple(Successor(one.key.name, one.record.promoted_at) for one in known if one.record.replaces)
    report = replication_report(observed.leader.member) if observed.leader is not None else None
    return (*found, parse_second_writer(report.second_writer)) if report and report.second_writer else found


def stored_state(observed: Observed) -> Own | None:
    """Return the rule's view of a cluster whose members do not answer, but may return; None if it is unknown."""
    state, resource = observed.known_state, observed.resource
    stored, lock = state.configuration, next(iter(state.locks), None)
    if resource is None or isinstance(stored, Unknown) or not has_members(observed.statefulset, observed.pods):
        return None
    is_standby, synchronous = bool(stored.get(SECTION)), (lock.synchronous_standbys if lock else None) or ()
    own = Own(resource.metadata.uid, is_standby, not is_standby, record_in(stored), state.lock_holder)
    return own._replace(synchronous=synchronous, successors=_successors(observed))


def stopped_state(observed: Observed, context: Context) -> Own | None:
    """Return the rule's view of a cluster without members; None if it has members, or no data that could be written.

    Without Patroni's state, the manifest stands in for the stored role. The pod then checks its volume
    (:mod:`pgherd_instance.supervisor.stored_role`).
    """
    stored, resource = observed.known_state.configuration, observed.resource
    if resource is None or not needs_start(observed.statefulset, observed.pods):
        return None
    wants_writes = context.postgresql.spec.standby is None
    if isinstance(stored, Unknown) and not observed.volumes.retained:
        return None
    is_standby = not wants_writes if isinstance(stored, Unknown) else bool(stored.get(SECTION))
    record = None if isinstance(stored, Unknown) else record_in(stored)
    return Own(resource.metadata.uid, is_standby, wants_writes, record, source_uid=observed.source_cluster.uid)


def must_ask(observed: Observed, context: Context) -> bool:
    """True if the source and the leader must be asked in this pass."""
    own = own_state(observed, context)
    is_forced = any(one.spec.action == "Demote" and not one.is_finished for one in observed.operations or ())
    return own is not None and (is_undecided(own) or is_forced)


def is_demoted(observed: Observed) -> bool:
    """True for a standby with commits of its own. Any of its members may be the only one with the last of them."""
    dynamic = observed.dynamic
    record = record_in(dynamic)
    return bool(dynamic.get(SECTION)) and record is not None and record.end != ZERO


def poll_interval(observed: Observed, context: Context) -> float | None:
    """Return the seconds until the source must be asked again; None if only an edit can move the right to write."""
    own = own_state(observed, context)
    if own is None or not is_undecided(own):
        return None
    record, is_changing = own.record, own.is_standby == own.wants_writes
    if record is not None and not is_changing and not own.is_standby and record.end == ZERO:
        return FOR_RIVAL
    if record is not None and not is_changing and record.watches and not record.claims:
        return AFTER_HANDOVER
    source_writes = isinstance(observed.source, SourceServer) and observed.source.accepts_writes
    return BEFORE_PAUSE if source_writes or not own.is_standby else DURING_PAUSE


def leader_server(observed: Observed) -> Server | None:
    """Return what the leader's PostgreSQL has answered in this pass."""
    return observed.servers.get(observed.leader.name) if observed.leader is not None else None


def has_second_writer(observed: Observed) -> bool:
    """True if this cluster and its source both accept writes, on data of the same origin."""
    source, leader = observed.source, leader_server(observed)
    if leader is None or not isinstance(source, SourceServer):
        return False
    return leader.accepts_writes and source.accepts_writes and source.position.identifier == leader.position.identifier
