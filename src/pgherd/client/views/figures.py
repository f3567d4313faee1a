"""Reads the figures that a member's sampler has recorded: its trends, and the history of one statement.

Both use ``pods/exec``, with the user's own rights. :func:`primary_usage` needs only the pods.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

import msgspec

from pgdiagnosis.report import Report
from pgherd.api.quantity import parse
from pgherd.client.session import Session
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.client.views.performance import TIMEOUT, Question
from pgherd.client.views.stopped import no_server
from pgherd.errors import Forbidden, NotFound, PgherdError
from pgherd.facts.instances import PATRONI_STATUS
from pgherd.facts.members import Member
from pgherd.facts.objects.pods import Pod
from pgherd.facts.reports.data_volume import DataVolume, data_volume
from pgherd.facts.reports.slowness import slowness
from pgherd.facts.reports.usage import Usage, usage
from pgherd.facts.volumes.member_volumes import MemberVolumes
from pgherd.facts.volumes.volume_kinds import WAL
from pgherd.kube.jobs import submit
from pgherd.kube.resources import CLAIMS, PODS
from pgherd.patroni.answers import view_of_pods
from pgherd.plan.volumes.growth import LARGER
from pgjobs import READ_SAMPLES, Request
from pgjobs.queries import SamplesArguments
from pgjobs.values import parse_time

TREND_SECONDS = 3600


@dataclass(frozen=True)
class Trends:
    """The last hour of a member. Its volume ``is_shared`` if it is a directory on a larger disk.

    ``full`` is the time at which the member itself expects a full volume, if that is within three days.
    """

    member: str
    report: Report
    is_shared: bool = False
    full: datetime | None = None
    wal_volume: DataVolume | None = None


def described(pods: Iterable[Pod]) -> tuple[Member, ...]:
    """Return the members as they describe themselves on their running pods."""
    running = (pod for pod in pods if pod.status.phase == "Running")
    return view_of_pods(
        {pod.metadata.name: pod.metadata.annotations.get(PATRONI_STATUS, "") for pod in running}
    ).members


def primary_usage(pods: Iterable[Pod]) -> Usage | None:
    """Return the size and load of the leader. A lost one cannot withdraw its claim, so the newer timeline decides."""
    leaders = (member for member in described(pod for pod in pods if pod.ready) if member.is_leader)
    return usage(max(leaders, key=lambda one: one.timeline if isinstance(one.timeline, int) else 0, default=None))


def has_sampler(member: Member) -> bool:
    return slowness(member) is not None


async def read_trends(session: Session, member: Member, volume_size: str) -> Trends:
    """``volume_size`` is that of the manifest, and counts if the claim cannot be read. Raises PgherdError."""
    report = await _ask(session, member.name, SamplesArguments(seconds=TREND_SECONDS, trends=True))
    try:
        claim = await session.kube.get(CLAIMS.at(session.namespace, MemberVolumes.claim_name(member.name)))
        volume_size = claim.capacity or volume_size
    except NotFound:
        pass
    except Forbidden as refusal:
        session.unread.add("the size of the volume", refusal)
    is_shared, volume = False, data_volume(member)
    with suppress(ValueError):
        is_shared = report.state.volume_size > LARGER * float(parse(volume_size))
    full = parse_time(volume.full) if volume else None
    return Trends(member.name, report, is_shared, full, data_volume(member, WAL))


async def read_statement(session: Session, name: str, key: str, question: Question) -> tuple[str, Report]:
    """Return the member, by default the leader, and its report with a ``statement``. Raises PgherdError."""
    resource = await find(session, name)
    members = await read_members(session, name, ask_patroni=False)
    row = members.find(question.member) if question.member else members.leader
    if row is None:
        raise no_server(resource, members, "has no primary")
    at = round(max(0, question.at.timestamp())) if question.at else None
    return row.name, await _ask(session, row.name, SamplesArguments(seconds=question.seconds, statement=key, at=at))


async def _ask(session: Session, pod: str, arguments: SamplesArguments) -> Report:
    request = Request.of(READ_SAMPLES, arguments)
    result = await submit(session.kube, PODS.at(session.namespace, pod), request, timeout=TIMEOUT, reads=True)
    try:
        return msgspec.convert(result, Report, str_keys=True)
    except msgspec.ValidationError as error:
        raise PgherdError(f"the samples of {pod} cannot be read: {error}. To fix: update pgherd") from None
