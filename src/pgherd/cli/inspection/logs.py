"""``pgherd logs``: the log of one member's database container, or the merged logs of all pods.

Lines of several pods are sorted by time. With ``--follow``, lines that arrive within :data:`PAUSE` are sorted.
"""

from __future__ import annotations

import asyncio
import sys
from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import replace

from pgherd.cli.invocation import Invocation
from pgherd.cli.output import harmless, note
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
from pgjobs import READ_LOG, Request, csv_log
from pgjobs.queries import LogArguments

PAUSE = 0.5
LAST = 200
"""Default number of lines per pod."""
ROUTINE = 2000
"""Additional lines to read, because the routine ones among them are hidden."""
END_OF_FILES = f"""
logs=${{PGLOG:-$PGROOT/pg_log}}
cd "$PGHERD_POD_ROOT${{logs#"$PGHERD_POD_ROOT"}}" || exit
ls -tr -- *.csv | xargs tail -q -c {csv_log.PIECE} | tail -c {csv_log.PIECE} | sed -n '/^[0-9]\\{{4\\}}-..-.. /,$p'
"""
"""Prints the newest rows of the CSV logs, from the first complete one."""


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


async def show_postgres(invocation: Invocation, name: str, member: str, tail: int | None) -> None:
    """Print the end of PostgreSQL's own log. Raises PgherdError if the member's container does not run."""
    async with invocation.session() as session:
        pod = await _pod(session, name, member)
        try:
            lines = await _postgres_log(session, pod, LAST if tail is None else tail)
        except KubernetesError as error:
            fix = f"pgherd logs {name} --member {pod} --previous shows the container's log"
            raise PgherdError(f"{pod} cannot read PostgreSQL's log ({error}). To fix: {fix}") from None
        except JobError as error:
            raise PgherdError(f"{pod}: {error}") from None
    for line in lines:
        sys.stdout.write(f"{harmless(SCRUBBER.scrub(line))}\n")


async def _postgres_log(session: Session, pod: str, count: int) -> list[str]:
    """Ask the pod's program, or else read the files. Spilo has no such program. Raises KubernetesError, JobError."""
    ref = PODS.at(session.namespace, pod)
    try:
        return list(await submit(session.kube, ref, Request.of(READ_LOG, LogArguments(lines=count)), reads=True))
    except Forbidden:
        raise
    except (KubernetesError, UnknownJob):
        done = await execute(session.kube, ref, Command(["sh", "-c", END_OF_FILES], CONTAINER, reads=True))
    if not (entries := list(csv_log.entries(done.stdout.decode("utf-8", "replace")))):
        raise JobError("the volume has no PostgreSQL log; with logging_collector off, it is in the pod's log")
    return "\n".join(deque(entries, maxlen=max(count, 0))).splitlines()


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
