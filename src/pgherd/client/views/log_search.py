"""Searches the logs of pods, and PostgreSQL's log files on a member's volume.

Invariant: a search filters before it cuts, and its result says what it has left out or not read.
"""

from __future__ import annotations

import asyncio
import io
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import TypeVar

import msgspec

from pgherd.api.duration import parse_duration
from pgherd.client.recovery.timestamps import read_time
from pgherd.client.session import Session
from pgherd.client.views.log_lines import SCRUBBER, LogLine, merge, misread_zone, read_lines
from pgherd.errors import Forbidden, JobError, KubernetesError, PgherdError, UnknownJob
from pgherd.kube.client import LogOptions
from pgherd.kube.execute import Command, execute
from pgherd.kube.jobs import CONTAINER, submit
from pgherd.kube.resources import PODS
from pgjobs import SEARCH_LOG, Request, csv_log
from pgjobs.log_records import SEVERITIES
from pgjobs.queries import LogArguments, LogExcerpt

T = TypeVar("T")
FIRST_READ, LONGEST_READ = 2000, 100_000
"""Lines that are read from a pod beyond the requested number: at first, and if too few of those match."""
END_OF_FILES = f"""
logs=${{PGLOG:-$PGROOT/pg_log}}
cd "$PGHERD_POD_ROOT${{logs#"$PGHERD_POD_ROOT"}}" || exit
ls -tr -- *.csv | xargs tail -q -c {csv_log.PIECE} | tail -c {csv_log.PIECE}
"""
"""Prints the end of the CSV logs."""


@dataclass(frozen=True)
class LogFilter:
    """Selects lines. Empty fields match all.

    ``until`` is inclusive. ``severity`` is the lowest one, such as ``warning``. ``text`` ignores case, and also matches
    the pod's name. Routine lines match only ``with_routine``.
    """

    since: datetime | None = None
    until: datetime | None = None
    role: str = ""
    severity: str = ""
    text: str = ""
    with_routine: bool = False

    @property
    def selects(self) -> bool:
        """True if any field is set that narrows the search."""
        return bool(self.since or self.until or self.role or self.severity or self.text)

    def fits(self, line: LogLine) -> bool:
        return self.matches(line) and (self.with_routine or not line.is_routine)

    def matches(self, line: LogLine) -> bool:
        """Like :meth:`fits`, but also true for a routine line. A line without a time matches any time."""
        if line.time and not (self.since or line.time) <= line.time <= (self.until or line.time):
            return False
        level = "FATAL" if line.level == "CRITICAL" else line.level
        if self.severity and level not in SEVERITIES[SEVERITIES.index(self.severity.upper()) :]:
            return False
        return self.role in ("", line.role) and self.text.lower() in f"{line.source} {line.text}".lower()


@dataclass(frozen=True)
class LogSearch:
    """The last lines that fit a filter, the oldest first, and what is missing."""

    lines: Sequence[LogLine]
    has_earlier: bool = False
    """True if more lines fit than were asked for."""
    routine: int = 0
    """The number of lines in the period of the result that were left out only because they are routine."""
    gaps: Mapping[str, str] = field(default_factory=dict)
    """Pod → a sentence that says which lines were not searched, and why."""
    silent: Mapping[str, str] = field(default_factory=dict)
    """Pod → the reason why its log could not be read."""
    zones: Mapping[str, str] = field(default_factory=dict)
    """Pod → the time zone of its log, if that has no known offset. Its times were read as if they were UTC."""


async def search_logs(session: Session, pods: Mapping[str, str], only: LogFilter, count: int) -> LogSearch:
    """Return the last ``count`` lines of all ``pods`` together, which come from ``log_lines.sources``."""

    async def ask(pod: str) -> LogSearch:
        try:
            return await search_pod(session, pod, LogOptions(pods[pod], tail=count), only)
        except PgherdError as error:
            return LogSearch((), silent={pod: str(error)})

    return combined(await asyncio.gather(*map(ask, pods)), count)


def combined(searches: Sequence[LogSearch], count: int | None = None) -> LogSearch:
    """Merge the results of several pods by time, and keep the last ``count`` lines."""
    lines = merge(search.lines for search in searches)
    kept = _last(lines, count)
    return LogSearch(
        kept,
        has_earlier=len(kept) < len(lines) or any(search.has_earlier for search in searches),
        routine=sum(search.routine for search in searches),
        gaps={pod: gap for search in searches for pod, gap in search.gaps.items()},
        silent={pod: reason for search in searches for pod, reason in search.silent.items()},
        zones={pod: zone for search in searches for pod, zone in search.zones.items()},
    )


async def search_pod(session: Session, pod: str, options: LogOptions, only: LogFilter) -> LogSearch:
    """Return the last ``options.tail`` lines of one container that fit, or all. Raises KubernetesError."""
    count = options.tail
    for length in (None,) if count is None else (count + FIRST_READ, count + LONGEST_READ):
        request = LogOptions(options.container, tail=length, previous=options.previous)
        printed = [line async for line in session.kube.logs(PODS.at(session.namespace, pod), request)]
        is_cut = length is not None and len(printed) >= length
        found = await asyncio.to_thread(search_lines, pod, printed, only, count, is_cut=is_cut)
        if not (is_cut and found.gaps):
            break
    return found


def search_lines(pod: str, printed: Sequence[str], only: LogFilter, count: int | None, *, is_cut: bool) -> LogSearch:
    """Search the end of a pod's log. If it ``is_cut``, the log has earlier lines."""
    lines = read_lines(pod, printed)
    matching = [line for line in lines if only.matches(line)]
    fitting = [position for position, line in enumerate(matching) if only.fits(line)]
    kept = _last(fitting, count)
    has_earlier = len(kept) < len(fitting)
    period = matching[kept[0] if kept else len(matching) :] if has_earlier else matching
    oldest = next((line.time for line in lines if line.time), None)
    gap = ""
    if not (has_earlier or (oldest and only.since and oldest < only.since)):
        earlier = f"lines before {oldest:%Y-%m-%d %H:%M:%S} UTC" if oldest else "earlier lines"
        if is_cut:
            gap = f"the log is long, so {earlier} were not searched"
        elif only.selects:
            gap = f"Kubernetes has no {earlier}"
    gaps = {pod: gap} if gap else {}
    zones = {pod: zone} if (zone := misread_zone(lines)) else {}
    return LogSearch([matching[one] for one in kept], has_earlier, len(period) - len(kept), gaps, zones=zones)


def _last(items: Sequence[T], count: int | None) -> Sequence[T]:
    return items if count is None else items[max(0, len(items) - count) :]


def read_since(text: str) -> datetime:
    """Parse a duration before now, or a time. Raises PgherdError."""
    try:
        days = re.fullmatch(r"(\d+)d", text)
        return datetime.now(UTC) - (timedelta(days=int(days[1])) if days else abs(parse_duration(text)))
    except (ValueError, OverflowError):
        pass
    try:
        return read_time(text)
    except PgherdError as error:
        raise PgherdError(f"--since: {error}; or a duration, such as 90m") from None


async def search_files(session: Session, pod: str, arguments: LogArguments) -> LogExcerpt:
    """Search PostgreSQL's log files. The records lose their passwords. Raises KubernetesError, JobError."""
    excerpt = await _excerpt(session, pod, arguments)
    return msgspec.structs.replace(excerpt, records=[SCRUBBER.scrub(record) for record in excerpt.records])


async def _excerpt(session: Session, pod: str, arguments: LogArguments) -> LogExcerpt:
    """Ask the pod's program, or else read the files. Spilo has no such program."""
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


def omissions(excerpt: LogExcerpt) -> Iterator[str]:
    """Yield a sentence for each way in which the records of the files differ from all that match."""
    if excerpt.has_earlier:
        yield f"records before the last {len(excerpt.records)} are left out. To see them, raise --tail"
    elif not excerpt.is_complete:
        earlier = f"records before {excerpt.oldest}" if excerpt.oldest else "earlier records"
        yield f"the log is long, so {earlier} were not searched. The table postgres_log has them"
    elif not excerpt.records:
        yield "no record matches"
    if excerpt.routine:
        yield "routine records of pgherd's own programs are left out. To see them, pass --raw"
    if excerpt.plain_lines:
        yield "lines outside the CSV log are left out, because they have no fields to filter by"
    if excerpt.undated:
        yield "--since was not applied to records with an unknown time zone. To fix: set log_timezone to UTC"
