"""``pgherd logs``: the log of one member's database container, its log files, or the merged logs of all pods.

Lines of several pods are sorted by time. With ``--follow``, lines that arrive within :data:`PAUSE` are sorted.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterable, Mapping

from pgdiagnosis.units import counted
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format, harmless, note, result
from pgherd.client.session import Session
from pgherd.client.views.log_lines import LogLine, as_text, follow, merge, sources, stream
from pgherd.client.views.log_search import (
    LogFilter,
    LogSearch,
    combined,
    omissions,
    search_files,
    search_logs,
    search_pod,
)
from pgherd.client.views.members import NO_MEMBERS, Members, read_members
from pgherd.client.views.overview import find
from pgherd.client.views.stopped import no_server
from pgherd.errors import JobError, KubernetesError, PgherdError
from pgherd.kube.client import LogOptions
from pgherd.kube.resources import PODS
from pgjobs.queries import LogArguments

PAUSE = 0.5
LAST = 200
"""Default number of lines per pod."""


async def show(
    invocation: Invocation, name: str, member: str, options: LogOptions, only: LogFilter, form: Format
) -> None:
    """Print the log of one member. JSON is shown as text, unless routine lines are included too."""
    async with invocation.session() as session:
        pod = await _pod(session, name, await read_members(session, name), member)
        if only.with_routine and not (only.selects or form.for_programs):
            async for text in session.kube.logs(PODS.at(session.namespace, pod), options):
                _print_line(text)
        elif options.follow:
            async for line in stream(session, pod, options):
                if only.fits(line):
                    _print_entry(line, raw=only.with_routine)
        else:
            found = await search_pod(session, pod, options, only)
            result(found, form)
            for line in () if form.for_programs else found.lines:
                _print_entry(line, raw=only.with_routine)
            _print_omissions(name, found)


async def _pod(session: Session, name: str, members: Members, member: str) -> str:
    if pod := choose(members, member):
        return pod
    raise no_server(await find(session, name), members, "has no pods")


def _print_entry(line: LogLine, *, raw: bool) -> None:
    for text in line.printed:
        _print_line(text if raw else as_text(text))


def _print_line(text: str) -> None:
    sys.stdout.write(f"{harmless(text)}\n")
    sys.stdout.flush()


def _print_omissions(name: str, found: LogSearch) -> None:
    left_out = ["earlier lines (raise --tail)"] if found.has_earlier else []
    left_out += [f"{counted(found.routine, 'routine line')} (pass --raw)"] if found.routine else []
    if left_out:
        note(f"left out: {', '.join(left_out)}", style="dim")
    for pod, sentence in (*found.gaps.items(), *found.silent.items()):
        note(f"{pod}: {sentence}", style="yellow")
    for pod, zone in found.zones.items():
        fix = "set log_timezone to UTC, and remove TZ from the pods' variables"
        note(f"{pod}: some lines are in {zone}, but are sorted and selected as UTC. To fix: {fix}", style="yellow")
    if found.gaps:
        note(f"To search PostgreSQL's files of the last week: pgherd logs {name} --postgres", style="dim")


async def show_postgres(
    invocation: Invocation, name: str, member: str, tail: int | None, only: LogFilter, form: Format
) -> None:
    """Print the last matching records of PostgreSQL's own log. Raises PgherdError if the container does not run."""
    async with invocation.session() as session:
        members = await read_members(session, name)
        pod = await _pod(session, name, members, member)
        arguments = LogArguments(
            lines=LAST if tail is None else tail,
            since=only.since.timestamp() if only.since else None,
            role=only.role,
            severity=only.severity.upper(),
            hides_routine=not only.with_routine,
            superuser=members.superuser,
        )
        try:
            excerpt = await search_files(session, pod, arguments)
        except KubernetesError as error:
            fix = f"pgherd logs {name} --member {pod} --previous shows the container's log"
            raise PgherdError(f"{pod} cannot read PostgreSQL's log ({error}). To fix: {fix}") from None
        except JobError as error:
            raise PgherdError(f"{pod}: {error}") from None
    result(excerpt, form)
    for record in () if form.for_programs else excerpt.records:
        _print_line(record)
    for sentence in omissions(excerpt):
        note(f"{pod}: {sentence}", style="yellow")


async def show_all(invocation: Invocation, name: str, options: LogOptions, only: LogFilter, form: Format) -> None:
    """Print the lines of all members and poolers, each with its time and its pod."""
    tail = LAST if options.tail is None else options.tail
    async with invocation.session() as session:
        pods = await _pods(session, name)
        if options.follow:
            await _follow(session, pods, tail, only)
            return
        # Each pod gets its own number of lines, so that a talkative one displaces no other.
        found = combined(await asyncio.gather(*(search_logs(session, {pod: pods[pod]}, only, tail) for pod in pods)))
    result(found, form, lambda found: _print(found.lines, max(map(len, pods))))
    _print_omissions(name, found)


async def _pods(session: Session, name: str) -> Mapping[str, str]:
    pods = await sources(session, name)
    if not pods:
        raise no_server(await find(session, name), NO_MEMBERS, "has no pods")
    return pods


async def _follow(session: Session, pods: Mapping[str, str], tail: int, only: LogFilter) -> None:
    waiting: list[LogLine] = []

    async def collect() -> None:
        async for line in follow(session, pods, tail):
            waiting.append(line)  # noqa: PERF401 - they are printed while more arrive

    collecting = asyncio.create_task(collect())
    try:
        while not collecting.done() or waiting:
            await asyncio.wait({collecting}, timeout=PAUSE)
            _print(filter(only.fits, merge([waiting])), max(map(len, pods)))
            waiting.clear()
        collecting.result()
    finally:
        collecting.cancel()


def _print(lines: Iterable[LogLine], width: int) -> None:
    for line in lines:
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
