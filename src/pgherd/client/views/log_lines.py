"""Merges the logs of a cluster's members and poolers by time.

Patroni and PostgreSQL start each line with a UTC timestamp. A line without one continues the previous line, so
multi-line statements stay together. Kubernetes' timestamps are not used: they record when a line was read, and not
every server provides them. PostgreSQL's records arrive as JSON, and are shown as text.
"""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import pairwise

from pgherd.client.session import ReadingSession, Session
from pgherd.client.views.members import CONTAINER, read_members
from pgherd.errors import PgherdError
from pgherd.facts.poolers import LABEL
from pgherd.facts.redaction import Scrubber
from pgherd.kube.client import LogOptions, Selection
from pgherd.kube.resources import PODS
from pgjobs import log_records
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
SCRUBBER = Scrubber(())
"""PostgreSQL logs statements and connection strings verbatim, including passwords."""
BEFORE_ALL = datetime.min.replace(tzinfo=UTC)
BAD = ("ERROR", "FATAL", "PANIC", "CRITICAL")
RELIST = 3.0
"""Seconds between two searches for new pods."""
MISSED = 1000
"""Lines that are read back from a pod that has appeared, or whose log was interrupted."""


@dataclass(frozen=True)
class LogLine:
    """A log entry of the pod ``source``.

    ``time`` is None before the first timestamp. ``text`` excludes the timestamp and may span lines. ``printed``
    are its lines as the pod wrote them. Only a record in JSON has a ``role``.
    """

    source: str
    time: datetime | None
    level: str
    text: str
    role: str = ""
    is_routine: bool = False
    printed: tuple[str, ...] = field(default=(), repr=False, compare=False)
    zone: str = field(default="", repr=False)
    """A record's time zone. Without a known ``offset``, ``time`` is the reading of that zone's clock."""
    offset: timedelta | None = field(default=None, repr=False)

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
    return log_records.as_text(record) if (record := _record(line)) else line


def read_lines(source: str, lines: Iterable[str]) -> list[LogLine]:
    """Parse one pod's log, joining continuation lines."""
    entries: list[LogLine] = []
    for line in lines:
        entry = _entry(source, line)
        if entry.time is None and entries and not entry.role:
            last = entries[-1]
            # A routine line must neither show with another line, nor hide it.
            if line[:1].isspace() or not (entry.is_routine or last.is_routine):
                text = SCRUBBER.scrub(f"{last.text}\n{as_text(line)}")
                entries[-1] = replace(last, text=text, printed=(*last.printed, line))
                continue
            entry = replace(entry, time=last.time)
        entries.append(entry)
    offsets = {entry.zone: entry.offset for entry in entries if entry.offset is not None}
    return [_in_zone(entry, offsets.get(entry.zone)) for entry in entries]


def _in_zone(line: LogLine, offset: timedelta | None) -> LogLine:
    """A process that is older than the setting ``log_timezone`` gives no offset, so other records must."""
    if line.offset is not None or offset is None or line.time is None:
        return line
    return replace(line, time=line.time - offset, offset=offset)


def misread_zone(lines: Sequence[LogLine]) -> str:
    """Return the time zone in which some lines of one pod are, although they were read as UTC; otherwise empty.

    Only records name their zone. With the variable TZ, Patroni's lines have the same clock as the records beside them.
    """
    if unknown := next((line.zone for line in lines if line.zone and line.offset is None), ""):
        return unknown
    for record, line in pairwise(lines):
        if not (record.offset and record.time and line.time) or line.zone:
            continue
        if abs(line.time - record.offset - record.time) < timedelta(minutes=1):
            return record.zone
    return ""


def _entry(source: str, line: str) -> LogLine:
    """The fields of a record decide, because its text has names that a client has chosen."""
    if record := _record(line):
        clock, _, zone = str(record["timestamp"]).rpartition(" ")
        exact = log_records.time_of(record)
        record = {**record, "timestamp": f"{clock} UTC"}
        time, text = _time(log_records.as_text(record))
        time, offset = (exact.astimezone(UTC), exact.utcoffset()) if exact else (time, None)
        level, role = str(record.get("error_severity", "LOG")), str(record.get("user", ""))
        bare = {name: value for name, value in record.items() if name not in ("remote_host", "application_name")}
        routine = log_records.ROUTINE in record or is_routine(_time(log_records.as_text(bare))[1])
        return LogLine(source, time, level, SCRUBBER.scrub(text), role, routine, (line,), zone, offset)
    time, text = _time(line)
    found = _LEVEL.search(text[:120])
    return LogLine(source, time, found[1] if found else "", SCRUBBER.scrub(text), "", is_routine(text), (line,))


def _record(line: str) -> log_records.Record | None:
    try:
        return json.loads(line) if line.startswith('{"timestamp"') else None
    except ValueError:
        return None


def merge(sources: Iterable[Sequence[LogLine]]) -> list[LogLine]:
    """Sort entries by time. Entries with equal times keep their order."""
    lines = [line for source in sources for line in source]
    return sorted(lines, key=lambda line: line.time or BEFORE_ALL)


async def sources(session: ReadingSession, cluster: str) -> dict[str, str]:
    """Pod → the container to read: members first, then poolers, whose pods have only one."""
    members = await read_members(session, cluster, ask_patroni=False)
    names = (f"{cluster}-pooler", f"{cluster}-pooler-repl")
    poolers = await session.kube.list(PODS, Selection(session.namespace, f"{LABEL} in ({','.join(names)})"))
    return {
        **{row.name: CONTAINER for row in members.rows},
        **dict.fromkeys(sorted(pod.metadata.name for pod in poolers), ""),
    }


async def stream(session: Session, pod: str, options: LogOptions) -> AsyncIterator[LogLine]:
    """Yield each line of one container as it arrives. Raises KubernetesError."""
    last = LogLine(pod, None, "", "")
    async for line in session.kube.logs(PODS.at(session.namespace, pod), options):
        entry = _entry(pod, line)
        if entry.time is None and (line[:1].isspace() or not (entry.role or entry.is_routine or last.is_routine)):
            # It continues the line before it, which has been yielded already.
            entry = replace(last, text=entry.text, printed=entry.printed)
        last = replace(entry, time=entry.time or last.time)
        yield last


async def follow(session: Session, pods: Mapping[str, str], tail: int = 0) -> AsyncIterator[LogLine]:
    """Stream new lines until all logs end. An error from a pod becomes a warning line."""
    queue: asyncio.Queue[LogLine | None] = asyncio.Queue(maxsize=1000)

    async def read(pod: str, container: str) -> None:
        try:
            async for line in stream(session, pod, LogOptions(container, follow=True, tail=tail)):
                await queue.put(line)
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
        await _stop(tasks)


async def follow_cluster(session: Session, cluster: str, source: str = "") -> AsyncIterator[LogLine]:
    """Stream the new lines of all pods, or of the pod ``source``, until cancelled.

    Pods that are added or replaced are followed too. Each new error becomes a warning line.
    """
    follower = _Follower(session, cluster, source)
    watching = asyncio.create_task(follower.watch())
    try:
        while True:
            yield await follower.lines.get()
    finally:
        await _stop([watching, *follower.readers.values()])


class _Follower:
    """Keeps one reader for each pod. A reader that starts again skips the lines up to the last one that was seen."""

    def __init__(self, session: Session, cluster: str, source: str) -> None:
        self._session, self._cluster, self._source = session, cluster, source
        self._began = datetime.now(UTC)
        self._seen: dict[str, datetime] = {}
        self._errors: dict[str, str] = {}
        self.lines: asyncio.Queue[LogLine] = asyncio.Queue(maxsize=1000)
        self.readers: dict[str, asyncio.Task[None]] = {}

    async def watch(self) -> None:
        tail = 0
        while True:
            try:
                pods = await sources(self._session, self._cluster)
            except PgherdError as error:
                pods = {}
                await self._warn(self._cluster, error)
            self.readers = {pod: reader for pod, reader in self.readers.items() if not reader.done()}
            for pod in pods.keys() - self.readers.keys():
                if self._source in ("", pod):
                    self.readers[pod] = asyncio.create_task(self._read(pod, LogOptions(pods[pod], True, tail)))
            tail = MISSED
            await asyncio.sleep(RELIST)

    async def _read(self, pod: str, options: LogOptions) -> None:
        seen, is_new = self._seen.get(pod, self._began), not options.tail
        try:
            async for line in stream(self._session, pod, options):
                if is_new := is_new or (line.time or BEFORE_ALL) > seen:
                    self._seen[pod] = max(line.time or seen, self._seen.get(pod, seen))
                    self._errors.pop(pod, None)
                    await self.lines.put(line)
        except PgherdError as error:
            await self._warn(pod, error)

    async def _warn(self, source: str, error: PgherdError) -> None:
        if self._errors.get(source) != str(error):
            self._errors[source] = str(error)
            await self.lines.put(LogLine(source, datetime.now(UTC), "WARNING", str(error)))


async def _stop(tasks: Sequence[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


def _time(line: str) -> tuple[datetime | None, str]:
    """Split a line into timestamp and text. The timestamp is None if it is missing or invalid.

    A line of a logged statement may start with ``0000-00-00 00:00:00``.
    """
    if (match := _BEGINNING.match(line)) is None:
        return None, line
    fraction = (match[3] or "0").ljust(6, "0")
    time = parse_time(f"{match[1]}T{match[2]}.{fraction}+00:00")
    return time, match[4] if time else line
