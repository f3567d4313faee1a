"""What all members and poolers of a cluster write, in one order of time.

Patroni and PostgreSQL begin each line with its time, in UTC. A line without one belongs to the line before it, so that
a statement of several lines stays together. Kubernetes' own timestamps are not asked for: they tell when a line was
read, and not every server has them.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from pgherd.client.session import ReadingSession, Session
from pgherd.client.views.members import CONTAINER, look
from pgherd.errors import PgherdError
from pgherd.facts.poolers import LABEL
from pgherd.facts.redaction import Scrubber
from pgherd.kube.client import LogOptions, Selection
from pgherd.kube.resources import PODS

_BEGINNING = re.compile(
    r"(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)(?:[.,](\d{1,6}))?\d*(?: ?(?:UTC|GMT|Z))?[ :]*(.*)", re.S
)
_LEVEL = re.compile(
    r"\b(DEBUG\d?|INFO|NOTICE|LOG|STATEMENT|DETAIL|HINT|CONTEXT|WARNING|ERROR|FATAL|PANIC|CRITICAL)\b:?"
)
SCRUBBER = Scrubber(())
"""PostgreSQL writes statements and connection strings into its log as they came, with the passwords in them."""
BEFORE_ALL = datetime.min.replace(tzinfo=UTC)
BAD = ("ERROR", "FATAL", "PANIC", "CRITICAL")


@dataclass(frozen=True)
class LogLine:
    """``source``: the pod. ``time``: None when none was written so far. ``text``: without it; of one or more lines."""

    source: str
    time: datetime | None
    level: str
    text: str

    @property
    def severity(self) -> str:
        """``error``, ``warning`` or empty."""
        return "error" if self.level in BAD else "warning" if self.level == "WARNING" else ""


def read_lines(source: str, lines: Iterable[str]) -> list[LogLine]:
    """Lines of one pod; those that continue another one are part of it."""
    entries: list[LogLine] = []
    for line in lines:
        time, text = _time(line)
        if time is None and entries:
            last = entries[-1]
            entries[-1] = LogLine(source, last.time, last.level, SCRUBBER.scrub(f"{last.text}\n{line}"))
            continue
        level = _LEVEL.search(text[:120])
        entries.append(LogLine(source, time, level[1] if level else "", SCRUBBER.scrub(text)))
    return entries


def merge(sources: Iterable[Sequence[LogLine]]) -> list[LogLine]:
    """All in the order of time; what was written in the same moment stays in its source's order."""
    lines = [line for source in sources for line in source]
    return sorted(lines, key=lambda line: line.time or BEFORE_ALL)


async def sources(session: ReadingSession, cluster: str) -> dict[str, str]:
    """Pod → the container to read: members first, then poolers, whose pods have only one."""
    members = await look(session, cluster, ask_patroni=False)
    names = (f"{cluster}-pooler", f"{cluster}-pooler-repl")
    poolers = await session.kube.list(PODS, Selection(session.namespace, f"{LABEL} in ({','.join(names)})"))
    return {
        **{row.name: CONTAINER for row in members.rows},
        **dict.fromkeys(sorted(pod.metadata.name for pod in poolers), ""),
    }


async def last_lines(session: Session, pods: Mapping[str, str], tail: int) -> tuple[list[LogLine], dict[str, str]]:
    """The last ``tail`` lines of each pod, merged; and pod → why it has none. ``pods`` are those of :func:`sources`."""
    answers = await asyncio.gather(*(_tail(session, pod, pods[pod], tail) for pod in pods), return_exceptions=True)
    silent: dict[str, str] = {}
    read: list[Sequence[LogLine]] = []
    for pod, answer in zip(pods, answers, strict=True):
        if isinstance(answer, PgherdError):
            silent[pod] = str(answer)
        elif isinstance(answer, BaseException):
            raise answer
        else:
            read.append(answer)
    return merge(read), silent


async def follow(session: Session, pods: Mapping[str, str], tail: int = 0) -> AsyncIterator[LogLine]:
    """New lines of all pods as they come, until the last of them ends. What a pod refuses is a line of its own."""
    queue: asyncio.Queue[LogLine | None] = asyncio.Queue(maxsize=1000)

    async def read(pod: str, container: str) -> None:
        options = LogOptions(container, follow=True, tail=tail)
        time: datetime | None = None
        try:
            async for line in session.kube.logs(PODS.at(session.namespace, pod), options):
                for entry in read_lines(pod, [line]):
                    # A line without a time belongs to the one before it, which is printed already.
                    time = entry.time or time
                    await queue.put(replace(entry, time=time))
        except PgherdError as error:
            await queue.put(LogLine(pod, datetime.now(UTC), "WARNING", str(error)))
        await queue.put(None)

    tasks = [asyncio.create_task(read(*pod)) for pod in pods.items()]
    try:
        running = len(tasks)
        while running:
            entry = await queue.get()
            if entry is None:
                running -= 1
            else:
                yield entry
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _tail(session: Session, pod: str, container: str, tail: int) -> list[LogLine]:
    options = LogOptions(container, tail=tail)
    return read_lines(pod, [line async for line in session.kube.logs(PODS.at(session.namespace, pod), options)])


def _time(line: str) -> tuple[datetime | None, str]:
    """(time, the rest); None and the whole line where it does not begin with a time.

    A line of somebody's statement may begin with ``0000-00-00 00:00:00``, which is none.
    """
    if (match := _BEGINNING.match(line)) is None:
        return None, line
    fraction = (match[3] or "0").ljust(6, "0")
    try:
        return datetime.fromisoformat(f"{match[1]}T{match[2]}.{fraction}+00:00"), match[4]
    except ValueError:
        return None, line
