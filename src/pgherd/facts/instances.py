"""One database pod, seen from both sides: what Kubernetes says about the pod, what Patroni says about the member.

Either side may be missing: a pod whose PostgreSQL never came up has no member, and a member whose pod is gone is
remembered by Patroni for a while. Decisions need both, so they are put together once, here.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from pgherd.facts.members import DOWN_STATES, STREAMING_SINCE, Member, MemberRole, MemberStatus
from pgherd.facts.unknown import Unknown
from pgjobs.keys import (
    ADMISSION_REQUEST,
    LAG_CROSSED_AT,
    MADE_FOR,
    REQUESTED_IMAGES,
    RESIZE,
    ROLLING_UPDATE_FLAG,
    ROLLING_UPDATE_REASON,
    STAMP,
    STORE_ERROR,
    TEMPLATE_DIGEST,
)

PATRONI_STATUS = "status"
"""Pod annotation in which Patroni keeps all that the other members know of this one."""

LONG_SILENCE = 30.0
"""Seconds without an answer after which a member is reported. A busy one can miss a single request."""

START_FAILURE = "PostgreSQL does not start"
"""Beginning of the sentence with the reason."""

WRITTEN_BY_OTHERS = frozenset(
    {
        ROLLING_UPDATE_FLAG,
        ROLLING_UPDATE_REASON,
        TEMPLATE_DIGEST,
        REQUESTED_IMAGES,
        PATRONI_STATUS,
        LAG_CROSSED_AT,
        RESIZE,
        MADE_FOR,
        STAMP,
        ADMISSION_REQUEST,
    }
)
"""Annotations that manifests and options must not set. Overwriting the status cuts replicas off from the primary, and a
flag in the template would recreate pods forever.
"""


_VERSION = re.compile(r'"version": ?"(\d+)\.(\d+)\.(\d+)')
"""Matches the Patroni version in a pod's status annotation."""
_POSITION = re.compile(r'"xlog_location": ?(\d{1,20})')
_STOPPED = re.compile(r'"state": ?"stopped"')


@dataclass(frozen=True)
class Instance:
    """A pod of the StatefulSet and its member.

    ``running``: the container of PostgreSQL runs, whatever the sidecars do. ``template``: value of the annotation
    :data:`~pgjobs.keys.TEMPLATE_DIGEST`, empty when the pod has none. ``images``: container name → image after
    admission.
    """

    name: str
    ordinal: int
    uid: str
    address: str = ""
    node: str = ""
    role: str = ""
    """Value of the role label, which Patroni keeps: ``master`` or ``replica``."""
    reads: str = ""
    """Value of the label :data:`pgherd.facts.reads.READS`."""
    running: bool = False
    ready: bool = False
    terminating: bool = False
    flagged: bool = False
    template: str = ""
    images: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)
    member: Member | None = None
    status: MemberStatus | None = None
    """Response of its own Patroni; None if that is unreachable."""
    silent_for: float | None = None
    """Seconds since its running container first gave no answer about PostgreSQL; None if it answers."""
    restarts: int = 0
    """Number of earlier PostgreSQL containers in this pod."""
    has_answered: bool = False
    """True if the present container has reported a running server to this operator."""
    lost: bool = False
    """True if its node is unreachable. Its state is then unknown, except that a leader's lock expires."""
    trouble: str = ""
    """Reason why a container does not run, in Kubernetes' words (``ImagePullBackOff: …``); empty when all run."""
    has_container_error: bool = False
    """True if ``trouble`` is the error of a container, instead of a missing or lost node."""

    exit_message: str = ""
    """Termination message of the previous PostgreSQL container; empty if there is none."""

    @property
    def start_failure(self) -> str:
        """Reason why PostgreSQL does not start, from the member or the previous container."""
        if self.member is not None and self.member.start_failure:
            return f"{START_FAILURE}: {self.member.start_failure}"
        is_down = self.member is None or self.member.state in DOWN_STATES
        return self.exit_message if is_down and not self.trouble else ""

    @property
    def fails_to_start(self) -> bool:
        """True if its container keeps exiting, or its Patroni cannot start PostgreSQL. No report is to be expected."""
        has_failed = self.member is not None and bool(self.member.start_failure)
        return (has_failed or "CrashLoopBackOff" in self.trouble) and not (self.terminating or self.lost)

    @property
    def reported_position(self) -> int | None:
        """The last byte of WAL according to its pod. It is a few seconds old, and remains when the member fails."""
        found = _POSITION.search(self.annotations.get(PATRONI_STATUS, ""))
        return int(found[1]) if found else None

    @property
    def position(self) -> int | None:
        """The last byte of WAL that it is known to have."""
        answered = (self.status.position, self.status.received) if self.status is not None else ()
        return max(filter(None, (self.reported_position, *answered)), default=None)

    @property
    def waits_for_store(self) -> bool:
        """True if its Patroni has never reached etcd, and has therefore not started PostgreSQL."""
        return STORE_ERROR in self.annotations and self.status is None and not self.role

    @property
    def has_reported_stop(self) -> bool:
        """True if Patroni's last state on the pod is ``stopped``. It stays there after Patroni has exited."""
        return bool(_STOPPED.search(self.annotations.get(PATRONI_STATUS, "")))

    @property
    def has_no_readable_data(self) -> bool:
        """True if Patroni reports no data, and is not copying any.

        A member with a damaged control file stays in this state, and never reports.
        """
        return self.status is not None and (self.status.role, self.status.state) == ("uninitialized", "stopped")

    @property
    def is_leader(self) -> bool:
        return self.member is not None and self.member.is_leader

    @property
    def refuses_writes(self) -> bool:
        """True if this member holds the leader lock of a primary, but its server is still in recovery."""
        is_primary = self.member is not None and self.member.role is MemberRole.LEADER
        return is_primary and self.status is not None and self.status.role == "replica"

    @property
    def is_healthy(self) -> bool:
        """True if the pod runs, its PostgreSQL is up and known to Patroni, and a primary accepts writes."""
        is_running = self.running and not self.terminating and (self.is_leader or not self.lost)
        is_up = self.member is not None and self.member.is_healthy and not (self.status and self.status.is_down)
        return is_running and is_up and not self.refuses_writes and not self.awaits_first_answer

    @property
    def awaits_first_answer(self) -> bool:
        """True if ``member`` may be what a dead Patroni has left in the store.

        That state outlives its container. In etcd it also outlives its pod, whose successor has no role label yet.
        """
        may_be_inherited = self.restarts > 0 or not self.role
        return may_be_inherited and self.status is None and not self.has_answered

    @property
    def is_rejoining(self) -> bool:
        """True if a restarted replica runs but does not stream. It may still need a rewind."""
        if not self.restarts or not self.is_healthy or self.is_leader or (self.status and self.status.streams):
            return False
        return not self.streams or (self.member is not None and self.member.state == "in archive recovery")

    @property
    def is_unresponsive(self) -> bool:
        """True after a long silence. On Kubernetes, the state that a hung member has published never expires."""
        return self.silent_for is not None and self.silent_for >= LONG_SILENCE

    @property
    def is_confirmed_leader(self) -> bool:
        """True for a healthy leader that responded during this observation.

        After a node loses power, Patroni and Kubernetes still report its leader as healthy for half a minute.
        """
        return self.is_leader and self.is_healthy and self.status is not None

    @property
    def server_version(self) -> str:
        """Major version of the running server; empty if unknown."""
        number = self.status.server_version if self.status is not None else 0
        return str(number // 10000) if isinstance(number, int) and number else ""

    @property
    def started_at(self) -> str:
        """When its postmaster was started; empty when that is not known."""
        return self.status.started_at if self.status is not None else ""

    @property
    def streams(self) -> bool:
        """True if this replica receives WAL.

        A new replica waits for its slot for some seconds and is ``running`` meanwhile. Since 3.0.4 Patroni says
        ``streaming`` (or ``in archive recovery``) of a replica that follows (spec lifecycle W-11); an older one says
        ``running`` of all.
        """
        if self.member is None or self.member.state != "running":
            return self.member is not None and self.member.is_healthy
        version = _VERSION.search(self.annotations.get(PATRONI_STATUS, ""))
        return version is not None and tuple(map(int, version.groups())) < STREAMING_SINCE

    def follows(self, timeline: int | Unknown, max_lag: int) -> bool:
        """True if this healthy replica is on the leader's timeline and at most ``max_lag`` bytes behind."""
        member = self.member
        return (
            self.is_healthy
            and member is not None
            and member.timeline == timeline
            and (member.is_leader or (isinstance(member.lag, int) and member.lag <= max_lag))
        )


def is_flagged(annotations: Mapping[str, str]) -> bool:
    """True if the annotations ask for a rolling update."""
    return annotations.get(ROLLING_UPDATE_FLAG, "").lower() == "true"
