"""Merges the logs of a cluster's members and poolers by time.

Patroni and PostgreSQL start each line with a UTC timestamp. A line without one continues the previous line, so
multi-line statements stay together. Kubernetes' timestamps are not used: they record when a line was read, and not
every server provides them. PostgreSQL's records arrive as JSON, and are shown as text.
"""

from __future__ import annotations

import asyncio
import json
import re
from collections import Counter
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from pgherd.client.session import ReadingSession, Session
from pgherd.client.views.members import CONTAINER, read_members
from pgherd.errors import PgherdError
from pgherd.facts.poolers import LABEL
from pgherd.facts.redaction import Scrubber
from pgherd.kube.client import LogOptions, Selection
from pgherd.kube.resources import PODS
from pgjobs.values import parse_time

_BEGINNING = re.compile(
    r"(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)(?:[.,](\d{1,6}))?\d*(?: ?(?:UTC|GMT|Z))?[ :]*(.*)", re.S
)
_LEVEL = re.compile(
    r"\b(DEBUG\d?|INFO|NOTICE|LOG|STATEMENT|DETAIL|HINT|CONTEXT|WARNING|ERROR|FATAL|PANIC|CRITICAL)\b:?"
)
_ROUTINE = re.compile(
    r"([\d ,.:+-]*(UTC |GMT )?)(INFO: (no action\. I am |Lock owner: |establishing a new patroni \w+ connection )"
    r"|\[\d+\] (\S+ )?LOG:  ((replication )?connection (received|authenticated|authorized)|disconnection): "
    r"|\[\d+\] LOG:  (automatic (aggressive )?(vacuum|analyze) of table |recovery restart point at "
    r"|(checkpoint|restartpoint) (starting|complete): )"
    r"|\[\d+\] \S+@postgres FATAL:  the database system is (starting up|not yet accepting connections)"
    r"|\[\d+\] LOG stats: )"
)
_PROBE = re.compile(r"\S+:\d+ - (no response|(rejecting|accepting) connections)")
"""The output of pg_isready, which Patroni runs up to 20 times a second while the server starts."""
_DETAILS = ("detail", "hint", "context", "statement")
SCRUBBER = Scrubber(())
"""PostgreSQL logs statements and connection strings verbatim, including passwords."""
BEFORE_ALL = datetime.min.replace(tzinfo=UTC)
BAD = ("ERROR", "FATAL", "PANIC", "CRITICAL")


@dataclass(frozen=True)
class LogLine:
    """A log entry of the pod ``source``.

    ``time`` is None before the first timestamp. ``text`` excludes the timestamp and may span lines.
    """

    source: str
    time: datetime | None
    level: str
    text: str

    @property
    def severity(self) -> str:
        """``error``, ``warning`` or empty."""
        return "error" if self.level in BAD else "warning" if self.level == "WARNING" else ""


def is_routine(text: str) -> bool:
    """True for heartbeats, probes of a starting server, successful logins, checkpoints and autovacuum.

    A vacuum that prevents a wraparound is not routine, because it does not give way to DDL.
    """
    return bool(_ROUTINE.match(text) or _PROBE.fullmatch(text))


def as_text(line: str) -> str:
    """Format a record of PostgreSQL's JSON log like its text log. Other lines are unchanged."""
    if not line.startswith('{"timestamp"'):
        return line
    try:
        record = json.loads(line)
    except ValueError:
        return line
    client = f"{record['user']}@{record.get('dbname', '')} " if "user" in record else ""
    level, message = record.get("error_severity", "LOG"), record.get("message", "")
    parts = [f"{record['timestamp']} [{record.get('pid', '')}] {client}{level}:  {message}"]
    parts += [f"{name.upper()}:  {record[name]}" for name in _DETAILS if name in record]
    # The indentation keeps a line of a statement from passing for a record.
    return "\n".join(map(str.rstrip, parts)).replace("\n", "\n\t")


def read_lines(source: str, lines: Iterable[str]) -> list[LogLine]:
    """Parse one pod's log, joining continuation lines."""
    entries: list[LogLine] = []
    for line in map(as_text, lines):
        time, text = _time(line)
        if time is None and entries:
            last = entries[-1]
            # A routine line must neither show with another line, nor hide it.
            if line[:1].isspace() or not (is_routine(line) or is_routine(last.text)):
                entries[-1] = LogLine(source, last.time, last.level, SCRUBBER.scrub(f"{last.text}\n{line}"))
                continue
            time = last.time
        level = _LEVEL.search(text[:120])
        entries.append(LogLine(source, time, level[1] if level else "", SCRUBBER.scrub(text)))
    return entries


def merge(sources: Iterable[Sequence[LogLine]]) -> list[LogLine]:
    """Sort entries by time. Entries with equal times keep their order."""
    lines = [line for source in sources for line in source]
    return sorted(lines, key=lambda line: line.time or BEFORE_ALL)


def last_notable(lines: Sequence[LogLine], count: int) -> list[LogLine]:
    """Return the last ``count`` entries of each pod that are not routine, in their order."""
    seen: Counter[str] = Counter()
    kept = []
    for line in reversed(lines):
        if seen[line.source] < count and not is_routine(line.text):
            seen[line.source] += 1
            kept.append(line)
    return kept[::-1]


async def sources(session: ReadingSession, cluster: str) -> dict[str, str]:
    """Pod → the container to read: members first, then poolers, whose pods have only one."""
    members = await read_members(session, cluster, ask_patroni=False)
    names = (f"{cluster}-pooler", f"{cluster}-pooler-repl")
    poolers = await session.kube.list(PODS, Selection(session.namespace, f"{LABEL} in ({','.join(names)})"))
    return {
        **{row.name: CONTAINER for row in members.rows},
        **dict.fromkeys(sorted(pod.metadata.name for pod in poolers), ""),
    }


async def last_lines(session: Session, pods: Mapping[str, str], tail: int) -> tuple[list[LogLine], dict[str, str]]:
    """The merged last ``tail`` lines of the pods from :func:`sources`, and an error for each unreadable pod."""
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
    """Stream new lines until all logs end. An error from a pod becomes a warning line."""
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
    """Split a line into timestamp and text. The timestamp is None if it is missing or invalid.

    A line of a logged statement may start with ``0000-00-00 00:00:00``.
    """
    if (match := _BEGINNING.match(line)) is None:
        return None, line
    fraction = (match[3] or "0").ljust(6, "0")
    time = parse_time(f"{match[1]}T{match[2]}.{fraction}+00:00")
    return time, match[4] if time else line
