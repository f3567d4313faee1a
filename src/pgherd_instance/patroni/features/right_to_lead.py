"""Applies :mod:`pgjobs.right_to_lead` to this member.

An unproven member releases a lock that it has inherited by its name, and does not race. Its tags ``nofailover`` and
``nosync`` make all others ignore it, also those with another image. Static tags would not do: Patroni would refuse the
user's failover too.

* ``GET /patroni`` has the member's report, once it has lost the race in this vacancy or has no data.
* ``POST /lead`` takes the operator's grant, and answers when the member has the lock. It is kept only in memory, so it
  never outlives the data.

The rule needs an operator that compares. So the data of a pod that pgherd does not manage is never unproven.
"""

from __future__ import annotations

import logging
import math
import time
from dataclasses import asdict
from http import HTTPStatus
from pathlib import Path
from typing import Any

from patroni.api import check_access
from patroni.exceptions import PostgresConnectionException
from patroni.postgresql.misc import PostgresqlRole, PostgresqlState
from patroni.psycopg import Error as QueryError

from pgarchive.system.waiting import attempts
from pgherd_instance.dcs.kubernetes_api import Api, ApiError
from pgherd_instance.dcs.vacancy import vacancy_of
from pgherd_instance.postgres import unproven_data
from pgherd_instance.system import whole_files
from pgherd_instance.system.patching import Original, add, wrap
from pgherd_instance.system.volume import VolumeLayout, major_of
from pgjobs.right_to_lead import STATUS_KEY, TAG, Grant, Report, Right, parse_grant, right_of
from pgjobs.writer import Position, record_in

logger = logging.getLogger(__name__)

LEADING = (PostgresqlRole.PRIMARY, PostgresqlRole.PROMOTED, PostgresqlRole.STANDBY_LEADER)
ANSWER_WITHIN = 10.0
"""Seconds in which a member with a grant takes the lock."""
REQUESTED_WITHIN = 10.0
"""Seconds in which Patroni stores a failover that it has accepted."""
CLAIM_INTERVAL = 60.0
"""Seconds between two attempts to read the claim."""
RECEIVED = """
SELECT (SELECT received_tli FROM pg_catalog.pg_stat_wal_receiver),
       (GREATEST(pg_catalog.pg_last_wal_receive_lsn(), pg_catalog.pg_last_wal_replay_lsn()) - '0/0')::bigint
"""
END_OF_WAL = """
SELECT (pg_catalog.pg_last_wal_replay_lsn() - '0/0')::bigint
WHERE pg_catalog.pg_last_wal_replay_lsn() >= pg_catalog.pg_last_wal_receive_lsn() OR EXISTS (
    SELECT FROM pg_catalog.pg_stat_activity
    WHERE backend_type = 'startup'
      AND wait_event IN ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream', 'RecoveryWalAll')
)
"""
"""Has no row while local WAL is left to replay. PostgreSQL streams, or waits for more WAL, only at its end."""


class Proof:
    """Knows whether this member's data is proven, and proves it."""

    def __init__(self) -> None:
        self._target: Position | None = None
        self._next_claim_check = -math.inf

    def is_missing(self, ha: Any) -> bool:
        return unproven_data.is_marked(_layout(ha), ha.state_handler.sysid or "")

    def withdraw(self, ha: Any) -> None:
        """Mark the data as unproven before a copy replaces it. Raises OSError, so that no copy begins unrecorded."""
        self._target = None
        if _is_managed(ha):
            unproven_data.mark(_layout(ha), ha.cluster.initialize or "")

    def check_claim(self, ha: Any) -> None:
        """Compare the volume with its claim, once. A claim that cannot be read is no difference."""
        if time.monotonic() < self._next_claim_check:
            return
        self._next_claim_check = time.monotonic() + CLAIM_INTERVAL
        try:
            _compare_claim(ha)
        except (ApiError, OSError) as error:
            logger.info("cannot tell whether this volume is a copy of an earlier one: %s", error)
            if not (isinstance(error, ApiError) and error.status == HTTPStatus.FORBIDDEN):
                return
        self._next_claim_check = math.inf

    def seek(self, ha: Any) -> None:
        """Remove the record if the member leads, or has caught up with a leader."""
        server = ha.state_handler
        if server.state != PostgresqlState.RUNNING or not ha.cluster or not _layout(ha).unproven.exists():
            return
        is_leading = ha.is_leader() and server.role in LEADING
        if is_leading or not self.is_missing(ha) or self._has_caught_up(ha):
            if not is_leading or server.role == PostgresqlRole.STANDBY_LEADER:
                _layout(ha).original.unlink(missing_ok=True)  # only a primary separates the data from its original
            unproven_data.clear(_layout(ha))
            logger.info("the data of this member is proven: it %s", "leads" if is_leading else "lacks no commit")

    def _has_caught_up(self, ha: Any) -> bool:
        server, leader = ha.state_handler, ha.cluster.leader
        if ha.cluster.is_unlocked() or ha.has_lock(False) or ha._async_executor.busy:
            return False
        if self._target is None or self._target.timeline != leader.timeline:
            self._target = _position_of_leader(ha.fetch_node_status(leader.member).data, server.sysid)
        if self._target is None:
            return False
        ((timeline, received),) = server.query(RECEIVED, retry=False)
        timeline = timeline or server.get_replica_timeline()
        return bool(timeline == self._target.timeline and received and received >= self._target.lsn)


class Candidacy:
    """This member's part in an election."""

    def __init__(self) -> None:
        self.proof = Proof()
        self.was_chosen = False
        self.was_synchronous = False
        """True from a race that this member has won with every acknowledged commit, until it is promoted."""
        self._grant: Grant | None = None
        self._lost_in = ""
        self._has_tried_archive = False
        self._requested_at = -math.inf

    def tags(self, ha: Any) -> dict[str, bool]:
        is_barred = _applies(ha) and self.proof.is_missing(ha)
        return {TAG: is_barred, "nosync": is_barred, "nofailover": is_barred and not self._is_chosen_by_user(ha)}

    def watch(self, ha: Any) -> None:
        """Update the grant and the proof. Runs before each cycle of Patroni, and raises nothing."""
        if ha.cluster and not ha.cluster.is_unlocked():
            self._grant = None
            self.was_chosen = self.was_chosen and ha.has_lock(False)
            self.was_synchronous &= ha.has_lock(False) and ha.state_handler.role != PostgresqlRole.PRIMARY
        if not major_of(Path(ha.state_handler.data_dir)):
            self.proof.check_claim(ha)  # the member that bootstraps never starts through ``recover``
        try:
            self.proof.seek(ha)
        except (OSError, QueryError, PostgresConnectionException) as error:
            logger.warning("cannot compare this member's WAL with the leader's: %s", error)

    def before_copy(self, clone: Original, ha: Any, source: Any = None, *arguments: Any) -> Any:
        self._grant, self._lost_in, self._requested_at = None, "", -math.inf
        self.proof.withdraw(ha)
        _layout(ha).restored_backup.unlink(missing_ok=True)
        try:
            return clone(ha, source, *arguments)
        finally:
            self._has_tried_archive = source is None
            _layout(ha).restored_backup.unlink(missing_ok=True)

    def release_inherited_lock(self, recover: Original, ha: Any) -> Any:
        """Release the leader lock if this member's data was replaced.

        Data is replaced only while the server is down, so this comes before each start on unproven data.
        """
        self.proof.check_claim(ha)
        if ha.has_lock(False) and _applies(ha) and self.proof.is_missing(ha):
            ha.release_leader_key_voluntarily()
            return "released the leader lock, because the data of this member was replaced"
        return recover(ha)

    def keep_wal_unchanged(self, recover_alone: Original, ha: Any) -> Any:
        """Skip the crash recovery in single-user mode. Its checkpoint would make an old snapshot look newer."""
        is_compared = ha.cluster.is_unlocked() and _applies(ha) and self.proof.is_missing(ha)
        return None if is_compared else recover_alone(ha)

    def race(self, is_healthiest: Original, ha: Any) -> bool:
        vacancy, is_chosen_by_user = vacancy_of(ha.cluster), self._is_chosen_by_user(ha)
        is_proven = not (_applies(ha) and self.proof.is_missing(ha))
        position = _end_of_wal(ha.state_handler, ha.state_handler.query) if self._grant else None
        right = right_of(Report(vacancy, is_proven, position), self._grant, is_chosen_by_user=is_chosen_by_user)
        if right is Right.NONE:
            logger.info("the data of this member was replaced, so it waits until the operator has compared all members")
        wins = _is_fit(ha) if right is Right.GRANTED else right is Right.PATRONI_DECIDES and bool(is_healthiest(ha))
        self.was_chosen = wins and (is_chosen_by_user or right is Right.GRANTED)
        self.was_synchronous = wins and is_proven and _is_synchronous(ha)
        self._lost_in = "" if wins else vacancy
        return wins

    def note_failover(self, check: Original, handler: Any, cluster: Any, *request: Any) -> Any:
        """Take the user's consent from the request. The stored request has only a name, which outlives the data."""
        leader, candidate, action = request
        if action == "failover" and not leader and candidate == handler.server.patroni.postgresql.name:
            self._requested_at = time.monotonic()
        return check(handler, cluster, *request)

    def add_report(self, own_status: Original, handler: Any, retry: bool = False) -> Any:
        ha = handler.server.patroni.ha
        report = self._report(ha, handler.query)
        status = own_status(handler, retry)
        return {**status, STATUS_KEY: asdict(report)} if report else status

    def take_grant(self, handler: Any) -> None:
        if (request := handler._read_json_content()) is None:
            return
        ha, grant = handler.server.patroni.ha, parse_grant(request)
        if grant is None:
            handler.write_response(HTTPStatus.BAD_REQUEST, "the request needs a vacancy and a position")
            return
        self._grant = grant
        for _ in attempts(ANSWER_WITHIN, pause=0.2):
            if ha.is_leader() or self._grant is not grant or vacancy_of(ha.cluster) not in ("", grant.vacancy):
                break
            ha.wakeup()
        if ha.is_leader():
            handler.write_response(HTTPStatus.OK, "this member has the leader lock")
        else:
            handler.write_response(HTTPStatus.CONFLICT, "the lock or this member's data has changed")

    def _report(self, ha: Any, query: Original) -> Report | None:
        """Return this member's report for the election, or None.

        A member that may still win the race reports nothing, so an ordinary failover is never compared.
        """
        server, cluster = ha.state_handler, ha.dcs.cluster
        vacancy = vacancy_of(cluster) if cluster else ""
        if not vacancy or not ha.sysid_valid(cluster.initialize) or ha.is_paused() or not _applies(ha):
            return None
        if not major_of(Path(server.data_dir)):
            return self._report_of_empty(ha, vacancy)
        if vacancy != self._lost_in or server.sysid != cluster.initialize:
            return None
        position = _end_of_wal(server, query)
        return position and Report(vacancy, not self.proof.is_missing(ha), position)

    def _report_of_empty(self, ha: Any, vacancy: str) -> Report | None:
        """Report nothing until the archive was read. It may have a backup that no volume can reach."""
        if backup := unproven_data.noted_backup(_layout(ha)):
            return Report(vacancy, restores=backup)
        may_restore = ha.state_handler.can_create_replica_without_replication_connection(None)
        return None if may_restore and not self._has_tried_archive else Report(vacancy)

    def _is_chosen_by_user(self, ha: Any) -> bool:
        if self._requested_at == -math.inf:
            return False
        request = ha.cluster.failover if ha.cluster else None
        is_stored = request is not None and not request.leader and request.candidate == ha.state_handler.name
        return is_stored or time.monotonic() < self._requested_at + REQUESTED_WITHIN


CANDIDACY = Candidacy()


def install() -> None:
    wrap("patroni.ha.Ha.clone", CANDIDACY.before_copy)
    wrap("patroni.ha.Ha._handle_crash_recovery", CANDIDACY.keep_wal_unchanged)
    add("patroni.api.RestApiHandler.do_POST_lead", check_access(_answer_grant))


def was_chosen() -> bool:
    """True while this member leads because of the operator's comparison or the user's failover."""
    return CANDIDACY.was_chosen


def _answer_grant(handler: Any) -> None:
    CANDIDACY.take_grant(handler)


def _applies(ha: Any) -> bool:
    """False in a standby cluster, whose source has all commits. One that was just demoted may still have its own."""
    if not ha.is_standby_cluster():
        return True
    record = record_in(ha.cluster.config.data) if ha.cluster and ha.cluster.config else None
    return record is not None and record.end is None


def _is_synchronous(ha: Any) -> bool:
    """True if the last primary has acknowledged no commit that the winner of this race lacks.

    In a quorum, the race has compared the voters, unless the user has named the candidate.
    """
    sync, name = ha.cluster.sync, ha.state_handler.name
    if ha.is_standby_cluster() or not ha.sync_mode_is_active() or not sync.voters or sync.leader_matches(name):
        return False
    return bool((not sync.quorum and sync.matches(name)) or (ha.is_quorum_commit_mode() and not ha.cluster.failover))


def _is_fit(ha: Any) -> bool:
    """True unless one of Patroni's reasons against a promotion applies that has nothing to do with the data."""
    has_failed_promotion = time.time() - ha._released_leader_key_timestamp < ha.dcs.ttl
    is_barred = ha.is_paused() or ha.patroni.nofailover or has_failed_promotion
    return not is_barred and not ha.state_handler.is_starting() and bool(ha.watchdog.is_healthy)


def _end_of_wal(server: Any, query: Original) -> Position | None:
    """Return the position of a standby; None while it has local WAL to replay, or does not answer."""
    if server.state != PostgresqlState.RUNNING:
        return None
    try:
        rows = query(END_OF_WAL, retry=False)
    except (QueryError, PostgresConnectionException):
        return None
    timeline = server.get_replica_timeline() if rows else None
    if not timeline:
        return None
    ancestors = tuple((line[0], line[1]) for line in server.get_history(timeline))
    return Position(int(server.sysid), timeline, int(rows[0][0]), ancestors)


def _position_of_leader(status: dict[str, Any], identifier: str) -> Position | None:
    """Return the position in a leader's status, if it serves this data. A promotion may still replay more WAL."""
    wal, role = status.get("xlog", {}), status.get("role")
    lsn = wal.get("replayed_location") if role == PostgresqlRole.STANDBY_LEADER else wal.get("location")
    is_usable = lsn and status.get("timeline") and status.get("database_system_identifier") == identifier
    return Position(int(identifier), status["timeline"], lsn) if is_usable else None


def _layout(ha: Any) -> VolumeLayout:
    return VolumeLayout(Path(ha.state_handler.data_dir))


def _is_managed(ha: Any) -> bool:
    """True unless the pod is known to have another operator, or none."""
    api = Api.of(ha.patroni.config)
    try:
        return api is not None and api.is_managed()
    except ApiError:
        return True


def _compare_claim(ha: Any) -> None:
    """Record the UID of the claim. If the volume has had another one, it is a copy, such as a snapshot."""
    api, layout = Api.of(ha.patroni.config), _layout(ha)
    claim = api.metadata(f"persistentvolumeclaims/pgdata-{api.member}") if api else None
    known = layout.claim.read_text() if layout.claim.exists() else ""
    if claim is None or claim["uid"] == known:
        return
    if known and _is_managed(ha):
        unproven_data.mark(layout, ha.state_handler.sysid or "")
    whole_files.write_durably(layout.claim, claim["uid"])
