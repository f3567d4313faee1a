"""Lists the backups and recovery windows in a cluster's archive.

A program in a member's pod reads the archive, so the user needs no storage credentials. Any member will do, also one
that has no server or waits for its data. If none answers, a temporary pod is used
(:mod:`pgherd.client.recovery.archive_pod`).
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from pgarchive.history import Generation, History
from pgarchive.locate import locate
from pgherd.api.conditions import ConditionType, Reason
from pgherd.client.objects import conditions_of
from pgherd.client.queries import rows
from pgherd.client.recovery import walg
from pgherd.client.recovery.archive_pod import read_archives
from pgherd.client.recovery.location import SCRIPT, Location
from pgherd.client.session import Session
from pgherd.client.views.members import CONTAINER, read_members
from pgherd.client.views.overview import find
from pgherd.errors import Forbidden, JobError, KubernetesError, PgherdError, UnknownJob
from pgherd.facts.objects.pods import Pod
from pgherd.kube.execute import Command, execute
from pgherd.kube.jobs import submit
from pgherd.kube.resources import PODS
from pgjobs import READ_ARCHIVE, Request
from pgjobs.queries import ArchiveEntry

STEADY_AFTER = timedelta(minutes=6)
"""Kubernetes restarts a crash-looping container at least every five minutes."""
TIMEOUT = 300.0
"""Timeout in seconds. An archive may contain a million files.

It is fixed, because the pod reports nothing before its answer.
"""


@dataclass(frozen=True)
class Window:
    """A range in which every point in time can be restored, with its LSNs in PostgreSQL's notation.

    ``missing`` is the WAL file whose lack ends the window, although later ones are archived. A ``kept`` window has only
    the end of a permanent backup, because the later WAL has expired.
    """

    start: datetime
    end: datetime
    start_lsn: str = ""
    end_lsn: str = ""
    missing: str = ""
    kept: bool = False

    def covers(self, timestamp: datetime) -> bool:
        return self.start <= timestamp <= self.end


@dataclass(frozen=True)
class ArchiveContent:
    """Content of an archive.

    ``backups`` are sorted oldest first. WAL is missing between ``windows``, which are None if unknown. ``uid`` is the
    value for ``spec.clone.uid``. Each major version has its own archive; ``others`` are those that the cluster does
    not write to now, newest data first. ``location`` and ``history`` are None if the image does not report them.
    ``foreign`` names the owner if that is another cluster.
    """

    backups: Sequence[Mapping[str, Any]]
    windows: Sequence[Window] | None
    uid: str = ""
    others: Sequence[ArchiveContent] = ()
    location: Location | None = None
    foreign: str = ""
    history: History | None = None

    @property
    def major(self) -> int:
        """The highest major version of its backups; 0 if unknown."""
        return max((int(backup.get("serverVersion") or 0) // 10000 for backup in self.backups), default=0)


def locate_archive(current: ArchiveContent, timestamp: datetime) -> ArchiveContent:
    """Return the archive of the major version that ran at that time, or ``current`` if no other one did."""
    if current.history is None:
        return current
    located = locate(current.history, timestamp)
    major = located.major if isinstance(located, Generation) else current.major
    return next((content for content in current.others if content.major == major), current)


@dataclass(frozen=True)
class Reader:
    """A pod with a running container. Only a ``healthy`` member is sure to have written the archive's variables."""

    pod: str
    healthy: bool


class NoAnswer(PgherdError):
    """The pod cannot run the program that reads the archive. Another pod may."""


async def archive_content(session: Session, name: str) -> ArchiveContent:
    """Read the cluster's archives. Raises PgherdError if it has none, or if its path is another cluster's."""
    await require_no_conflict(session, name)
    content = await _content(session, name)
    if content.foreign:
        raise PgherdError(f"{name} has no backups: its archive belongs to the cluster {content.foreign}")
    return content


async def require_no_conflict(session: Session, name: str) -> None:
    """Raise PgherdError if the status says that the archive is another cluster's, even one without a record."""
    archiving = conditions_of(await find(session, name)).get(ConditionType.ARCHIVING, {})
    if archiving.get("reason") == Reason.ARCHIVE_CONFLICT:
        raise PgherdError(f"{name} has no backups: {archiving['message']}")


async def _content(session: Session, name: str) -> ArchiveContent:
    failures = []
    for reader in await readers(session, name):
        try:
            return await (_of_healthy if reader.healthy else _of_unhealthy)(session, reader.pod)
        except NoAnswer as failure:
            failures.append(str(failure))
    try:
        return of_newest(await read_archives(session, name))
    except PgherdError as error:
        if not failures:
            raise
        raise PgherdError(f"{'; '.join(failures)}. A temporary pod has failed too: {error}") from None


def of_newest(archives: Sequence[ArchiveEntry]) -> ArchiveContent:
    """Combine the entries of ``read-archive`` for all major versions."""
    return _with_others(content_of(archives[0]), archives) if archives else ArchiveContent((), ())


async def _of_unhealthy(session: Session, pod: str) -> ArchiveContent:
    """Read with the container's variables alone. The member may not know its version, or have data of another one."""
    request = Request(kind=READ_ARCHIVE)
    try:
        archives = await submit(session.kube, PODS.at(session.namespace, pod), request, timeout=TIMEOUT, reads=True)
    except Forbidden:
        raise
    except UnknownJob:
        pass
    except JobError as error:
        raise PgherdError(f"{pod} cannot read the archive: {error}") from None
    except KubernetesError as error:
        raise NoAnswer(f"{pod} cannot read the archive ({error})") from None
    else:
        return of_newest(archives)
    try:
        return await _of_healthy(session, pod)
    except Forbidden:
        raise
    except PgherdError as error:
        # Spilo, which may not have written its files yet.
        raise NoAnswer(str(error)) from None


async def _of_healthy(session: Session, pod: str) -> ArchiveContent:
    try:
        backups, archives = await asyncio.gather(_ask(session, pod, "list"), _of_all_versions(session, pod))
    except NoAnswer as lacking:
        return ArchiveContent(await _ask_walg(session, pod, lacking), None)
    current = ArchiveContent(backups, None, foreign=content_of(archives[0]).foreign if archives else "")
    content = _with_others(current, archives)
    # Asking for the windows lists all WAL again. Only images that report no history need it.
    if content.windows is None:
        return replace(content, windows=as_windows(await _ask(session, pod, "window")))
    return content


async def archive_location(session: Session, name: str) -> Location | None:
    """Ask the running containers where the cluster archives. None if it has no archive, or none answers."""
    command = Command(["sh", "-c", SCRIPT], CONTAINER, reads=True)
    for reader in await readers(session, name):
        try:
            done = await execute(session.kube, PODS.at(session.namespace, reader.pod), command)
            location = Location.of_script(done.stdout.decode("utf-8", "replace"))
            return location if location or reader.healthy else (await _of_unhealthy(session, reader.pod)).location
        except Forbidden as refusal:
            session.unread.add(f"where {name} archives", refusal)
            break
        except (KubernetesError, NoAnswer):
            continue
        except PgherdError:
            break
    return None


def _with_others(current: ArchiveContent, archives: Sequence[ArchiveEntry]) -> ArchiveContent:
    contents = [content_of(archive) for archive in archives]
    others = tuple(content for content in contents if content.windows and content.major != current.major)
    # With the evidence of all versions, a window may be shorter than its own directory suggests.
    same = next((content for content in contents if content.history and content.major == current.major), current)
    return replace(current, windows=same.windows, others=others, history=contents[0].history if contents else None)


async def _of_all_versions(session: Session, pod: str) -> Sequence[ArchiveEntry]:
    """Empty if the image cannot list them."""
    request = Request(kind=READ_ARCHIVE)
    try:
        return list(await submit(session.kube, PODS.at(session.namespace, pod), request, timeout=TIMEOUT, reads=True))
    except Forbidden:
        raise
    except (KubernetesError, JobError):
        return ()


def content_of(archive: ArchiveEntry) -> ArchiveContent:
    """Parse an entry of ``read-archive``."""
    location = Location(**archive["location"]) if "location" in archive else None
    owner = archive.get("owner")
    foreign = "{namespace}/{name}".format(**owner) if owner and archive.get("foreign") else ""
    history = History.parse(archive["history"]) if "history" in archive else None
    windows = as_windows(archive["windows"])
    return ArchiveContent(archive["backups"], windows, archive["uid"], (), location, foreign, history)


async def restorable(session: Session, name: str) -> Sequence[Window]:
    """Read only the recovery windows."""
    if (found := await readers(session, name)) and found[0].healthy:
        with contextlib.suppress(NoAnswer):
            return as_windows(await _ask(session, found[0].pod, "window"))
    content = await archive_content(session, name)
    if content.windows is None and content.backups:
        return [await _window_of_spilo(session, name, content.backups)]
    return content.windows or ()


async def _window_of_spilo(session: Session, name: str, backups: Sequence[Mapping[str, Any]]) -> Window:
    """Assume that no WAL is missing after the first backup. Without a primary, only the recovery finds its end."""
    first, last = (datetime.fromisoformat(backup["finished"]) for backup in (backups[0], backups[-1]))
    members = await read_members(session, name)
    if members.leader is None or not members.leader.healthy:
        return Window(first, datetime.now(UTC))
    archived = await rows(session, members.leader.name, members.superuser, walg.ARCHIVED)
    end, position = walg.end_of_archive(archived[0]) if archived else (last, backups[-1]["finishLsn"])
    return Window(first, max(last, end), end_lsn=position)


def as_windows(answer: Sequence[Mapping[str, Any]]) -> Sequence[Window]:
    """Parse the output of ``pgarchive window --json``."""
    return tuple(
        Window(
            datetime.fromisoformat(window["start"]),
            datetime.fromisoformat(window["end"]),
            window.get("startLsn", ""),
            window.get("endLsn", ""),
            window.get("missing", ""),
            window.get("kept", False),
        )
        for window in answer
    )


async def readers(session: Session, name: str) -> list[Reader]:
    """Return the pods with a running container, healthy replicas first.

    A container that exited recently is skipped, because it may exit again before it answers.
    """
    members = await read_members(session, name)
    steady = {pod.metadata.name for pod in members.pods if _is_steady(pod)}
    rows = [row for row in members.rows if row.healthy or row.name in steady]
    return [Reader(row.name, row.healthy) for row in sorted(rows, key=lambda row: (not row.healthy, row.leads))]


def _is_steady(pod: Pod) -> bool:
    container = pod.container(CONTAINER)
    if container is None or container.state.running is None:
        return False
    ended = container.last_state.terminated
    since = datetime.fromisoformat(ended.finished_at) if ended is not None and ended.finished_at else None
    return since is None or datetime.now(UTC) - since > STEADY_AFTER


async def _ask(session: Session, pod: str, verb: str) -> list[dict[str, Any]]:
    command = Command(["pgarchive", verb, "--json"], CONTAINER, timeout=TIMEOUT, reads=True)
    try:
        done = await execute(session.kube, PODS.at(session.namespace, pod), command)
    except Forbidden:
        raise
    except KubernetesError as error:
        raise NoAnswer(f"{pod} cannot read the archive ({error})") from None
    if done.exit_code:
        complaint = done.stderr.decode("utf-8", "replace").strip().removeprefix("pgarchive: ")
        raise PgherdError(f"{pod} cannot read the archive: {complaint}")
    answer: list[dict[str, Any]] = json.loads(done.stdout)
    return answer


async def _ask_walg(session: Session, pod: str, lacking: NoAnswer) -> list[dict[str, Any]]:
    """List the backups in a Spilo pod. Raises ``lacking`` if WAL-G is missing too."""
    command = Command(walg.LIST, CONTAINER, timeout=TIMEOUT, reads=True)
    try:
        done = await execute(session.kube, PODS.at(session.namespace, pod), command)
        if done.exit_code:
            raise lacking
        return walg.backups(done.stdout)
    except (KubernetesError, ValueError, KeyError):
        raise lacking from None
