"""``pgherd logs``: the log of one member's database container, or the merged logs of all pods.

Lines of several pods are sorted by time. With ``--follow``, lines that arrive within :data:`PAUSE` are sorted.
"""

from __future__ import annotations

import asyncio
import io
import sys
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime

import msgspec

from pgherd.api.duration import parse_duration
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import harmless, note
from pgherd.client.recovery.timestamps import read_time
from pgherd.client.session import Session
from pgherd.client.views.log_lines import (
    SCRUBBER,
    LogLine,
    as_text,
    follow,
    is_routine,
    last_lines,
    last_notable,
    merge,
    sources,
)
from pgherd.client.views.members import NO_MEMBERS, Members, read_members
from pgherd.client.views.overview import find
from pgherd.client.views.stopped import no_server
from pgherd.errors import Forbidden, JobError, KubernetesError, PgherdError, UnknownJob
from pgherd.kube.client import LogOptions
from pgherd.kube.execute import Command, execute
from pgherd.kube.jobs import CONTAINER, submit
from pgherd.kube.resources import PODS
from pgjobs import SEARCH_LOG, Request, csv_log
from pgjobs.queries import LogArguments, LogExcerpt

PAUSE = 0.5
LAST = 200
"""Default number of lines per pod."""
ROUTINE = 2000
"""Additional lines to read, because the routine ones among them are hidden."""
END_OF_FILES = f"""
logs=${{PGLOG:-$PGROOT/pg_log}}
cd "$PGHERD_POD_ROOT${{logs#"$PGHERD_POD_ROOT"}}" || exit
ls -tr -- *.csv | xargs tail -q -c {csv_log.PIECE} | tail -c {csv_log.PIECE}
"""
"""Prints the end of the CSV logs."""


async def show(invocation: Invocation, name: str, member: str, options: LogOptions, *, raw: bool = False) -> None:
    """Print the lines as they come. Unless ``raw``, JSON is shown as text, and routine lines are hidden."""
    async with invocation.session() as session:
        pod = await _pod(session, name, member)
        # The end of a finished log can be cut after hiding. A followed log has no end to count from.
        last = options.tail if not (raw or options.follow) else None
        request = replace(options, tail=last + ROUTINE) if last else options
        kept: deque[str] = deque(maxlen=last)
        async for line in session.kube.logs(PODS.at(session.namespace, pod), request):
            text = line if raw else as_text(line)
            if raw or not is_routine(text):
                (kept.append if last else _print_line)(text)
        for text in kept:
            _print_line(text)


async def _pod(session: Session, name: str, member: str) -> str:
    members = await read_members(session, name)
    if pod := choose(members, member):
        return pod
    raise no_server(await find(session, name), members, "has no pods")


def _print_line(text: str) -> None:
    sys.stdout.write(f"{harmless(text)}\n")
    sys.stdout.flush()


@dataclass(frozen=True)
class RecordFilter:
    """Options that select records of PostgreSQL's own log. ``since`` is a Go duration or a time."""

    since: str = ""
    role: str = ""
    severity: str = ""


async def show_postgres(invocation: Invocation, name: str, member: str, tail: int | None, only: RecordFilter) -> None:
    """Print the last matching records of PostgreSQL's own log. Raises PgherdError if the container does not run."""
    arguments = LogArguments(
        lines=LAST if tail is None else max(tail, 0),
        since=read_since(only.since).timestamp() if only.since else None,
        role=only.role,
        severity=only.severity.upper(),
    )
    async with invocation.session() as session:
        pod = await _pod(session, name, member)
        try:
            excerpt = await _postgres_log(session, pod, arguments)
        except KubernetesError as error:
            fix = f"pgherd logs {name} --member {pod} --previous shows the container's log"
            raise PgherdError(f"{pod} cannot read PostgreSQL's log ({error}). To fix: {fix}") from None
        except JobError as error:
            raise PgherdError(f"{pod}: {error}") from None
    for line in "\n".join(excerpt.records).splitlines():
        _print_line(SCRUBBER.scrub(line))
    for sentence in omissions(excerpt):
        note(f"{pod}: {sentence}", style="yellow")


def read_since(text: str) -> datetime:
    """Parse a duration before now, or a time. Raises PgherdError."""
    try:
        return datetime.now(UTC) - abs(parse_duration(text))
    except (ValueError, OverflowError):
        pass
    try:
        return read_time(text)
    except PgherdError as error:
        raise PgherdError(f"--since: {error}; or a duration, such as 90m") from None


def omissions(excerpt: LogExcerpt) -> Iterator[str]:
    """Yield a sentence for each way in which the records differ from all that match."""
    if excerpt.has_earlier:
        yield f"records before the last {len(excerpt.records)} are left out. To see them, raise --tail"
    elif not excerpt.is_complete:
        earlier = f"records before {excerpt.oldest}" if excerpt.oldest else "earlier records"
        yield f"the log is long, so {earlier} were not searched. The table postgres_log has them"
    elif not excerpt.records:
        yield "no record matches"
    if excerpt.plain_lines:
        yield "lines outside the CSV log are left out, because they have no fields to filter by"
    if excerpt.undated:
        yield "--since was not applied to records whose time zone is not UTC. To fix: set log_timezone to UTC"


async def _postgres_log(session: Session, pod: str, arguments: LogArguments) -> LogExcerpt:
    """Ask the pod's program, or else read the files. Spilo has no such program. Raises KubernetesError, JobError."""
    ref = PODS.at(session.namespace, pod)
    try:
        return msgspec.convert(
            await submit(session.kube, ref, Request.of(SEARCH_LOG, arguments), reads=True), LogExcerpt
        )
    except Forbidden:
        raise
    except (KubernetesError, UnknownJob):
        done = await execute(session.kube, ref, Command(["sh", "-c", END_OF_FILES], CONTAINER, reads=True))
    return search_output(done.stdout, arguments)


def search_output(printed: bytes, arguments: LogArguments) -> LogExcerpt:
    """Search what :data:`END_OF_FILES` has printed. Raises JobError if that is nothing."""
    if not printed:
        raise JobError("the volume has no PostgreSQL log; with logging_collector off, it is in the pod's log")
    search, is_cut = csv_log.Search(arguments), len(printed) >= csv_log.PIECE
    search.add_csv(io.StringIO(printed.decode("utf-8", "replace"), newline=""), is_cut=is_cut)
    return search.excerpt(has_read_all=not is_cut)


async def show_all(invocation: Invocation, name: str, options: LogOptions, *, raw: bool = False) -> None:
    """Print the lines of all members and poolers, each with its time and its pod. ``raw`` includes routine lines."""
    tail = LAST if options.tail is None else options.tail
    async with invocation.session() as session:
        pods = await _pods(session, name)
        if options.follow:
            await _follow(session, pods, tail, raw=raw)
            return
        lines, silent = await last_lines(session, pods, tail if raw else tail + ROUTINE)
        _print(lines if raw else last_notable(lines, tail), max(map(len, pods)), raw=raw)
        for pod, reason in silent.items():
            note(f"{pod}: {reason}", style="yellow")


async def _pods(session: Session, name: str) -> Mapping[str, str]:
    pods = await sources(session, name)
    if not pods:
        raise no_server(await find(session, name), NO_MEMBERS, "has no pods")
    return pods


async def _follow(session: Session, pods: Mapping[str, str], tail: int, *, raw: bool) -> None:
    waiting: list[LogLine] = []

    async def collect() -> None:
        async for line in follow(session, pods, tail):
            waiting.append(line)  # noqa: PERF401 - they are printed while more arrive

    collecting = asyncio.create_task(collect())
    try:
        while not collecting.done() or waiting:
            await asyncio.wait({collecting}, timeout=PAUSE)
            _print(merge([waiting]), max(map(len, pods)), raw=raw)
            waiting.clear()
        collecting.result()
    finally:
        collecting.cancel()


def _print(lines: Iterable[LogLine], width: int, *, raw: bool) -> None:
    for line in lines:
        if not raw and is_routine(line.text):
            continue
        time = f"{line.time:%Y-%m-%d %H:%M:%S.%f}"[:23] if line.time else " " * 23
        sys.stdout.write(f"{time}  {line.source:<{width}}  {harmless(line.text)}\n")
    sys.stdout.flush()


def choose(members: Members, member: str) -> str:
    """The requested member's pod, else the leader's, else the first. Empty if there are no pods."""
    if member:
        return members.find(member).name
    if members.leader is not None:
        return members.leader.name
    return members.rows[0].name if members.rows else ""
