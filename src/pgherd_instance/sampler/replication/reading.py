"""The state of both ends of a member's replication. Positions are bytes of WAL."""

from __future__ import annotations

import msgspec

from pgjobs.replication import Cause
from pgjobs.writer import SECOND_WRITER

WITHHOLDING = "pgherd delayed fetch"
"""The ``application_name`` of a ``restore_command`` that waits for the delay."""
# A receiver also says "streaming" for a moment at each attempt that the source refuses, so a young one does not count.
QUERY = f"""
SELECT json_build_object(
    'in_recovery', pg_is_in_recovery(),
    'identifier', (SELECT system_identifier::text FROM pg_control_system()),
    'segment_size', pg_size_bytes(current_setting('wal_segment_size')),
    'received', coalesce(greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0', 0),
    'replayed', coalesce(pg_last_wal_replay_lsn() - '0/0', 0),
    'replayed_until', (
        SELECT extract(epoch FROM greatest(pg_last_xact_replay_timestamp(), checkpoint_time))
        FROM pg_control_checkpoint()),
    'is_paused', CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END,
    'has_target', current_setting('recovery_target_time') || current_setting('recovery_target_lsn') <> '',
    'delay', current_setting('recovery_min_apply_delay'),
    'delay_seconds', extract(epoch FROM current_setting('recovery_min_apply_delay')::interval),
    'is_withheld', EXISTS (SELECT FROM pg_stat_activity JOIN pg_roles ON oid = usesysid
        WHERE application_name = '{WITHHOLDING}' AND rolsuper),
    'conninfo', current_setting('primary_conninfo'),
    'startup', (
        SELECT json_build_object('pid', pid, 'wait', concat_ws(':', wait_event_type, wait_event))
        FROM pg_stat_activity WHERE backend_type = 'startup'),
    'receiver', (
        SELECT json_build_object('pid', pid, 'host', coalesce(sender_host, ''),
            'offered', coalesce(latest_end_lsn - '0/0', 0),
            'silence', coalesce(extract(epoch FROM now() - last_msg_receipt_time), 0))
        FROM pg_stat_wal_receiver JOIN pg_stat_activity USING (pid)
        WHERE status = 'streaming' AND backend_start < now() - interval '1s'),
    'standby_names', current_setting('synchronous_standby_names'),
    'commit_level', current_setting('synchronous_commit'),
    'confirming', (SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')),
    'second_writer', (
        SELECT coalesce(min(substr(application_name, {len(SECOND_WRITER) + 1})), '')
        FROM pg_stat_activity JOIN pg_roles ON oid = usesysid
        WHERE strpos(application_name, '{SECOND_WRITER}') = 1 AND (rolsuper OR rolreplication)))
"""  # noqa: S608


class Startup(msgspec.Struct, frozen=True):
    """The process that replays. ``wait`` is its wait event, after the type and a colon."""

    pid: int
    wait: str = ""


class Receiver(msgspec.Struct, frozen=True):
    """A WAL receiver that streams. The source's last message, ``silence`` seconds ago, has named ``offered``."""

    pid: int
    host: str
    offered: int
    silence: float


class Reading(msgspec.Struct, frozen=True, kw_only=True):
    """The result of :data:`QUERY`. ``replayed_until`` is a Unix time by the source's clock."""

    in_recovery: bool = True
    identifier: str = ""
    segment_size: int = 0
    received: int = 0
    replayed: int = 0
    replayed_until: float = 0.0
    is_paused: bool = False
    has_target: bool = False
    delay: str = "0"
    delay_seconds: float = 0.0
    is_withheld: bool = False
    conninfo: str = ""
    startup: Startup | None = None
    receiver: Receiver | None = None
    standby_names: str = ""
    commit_level: str = "on"
    confirming: int = 0
    second_writer: str = ""
    suspended: str = ""
    """The process that a signal has stopped. PostgreSQL does not know this, so the query leaves it out."""

    def __repr__(self) -> str:
        """Leave out ``conninfo``, which may have a password."""
        return f"Reading(received={self.received}, replayed={self.replayed})"

    @property
    def wait(self) -> str:
        return self.startup.wait if self.startup else ""

    @property
    def is_delaying(self) -> bool:
        return self.is_withheld or self.wait.endswith("RecoveryApplyDelay")


class Offer(msgspec.Struct, frozen=True, tag=True):
    """The source had WAL up to ``position``, ``age`` seconds ago. ``heartbeat`` changes while an archive is written."""

    position: int
    age: float = 0.0
    heartbeat: str = ""


class Obstacle(msgspec.Struct, frozen=True, tag=True):
    """The reason why WAL does not get through."""

    cause: Cause
    detail: str = ""
