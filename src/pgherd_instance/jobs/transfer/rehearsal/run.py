"""Rehearses each database once it follows its source, and again only if something has changed or was refused."""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

import psycopg

from pgarchive.system.progress import duration
from pgherd_instance.jobs.transfer.follow.follower import Follower
from pgherd_instance.jobs.transfer.properties import logins
from pgherd_instance.jobs.transfer.rehearsal import content, endings
from pgherd_instance.jobs.transfer.report import Report
from pgherd_instance.jobs.transfer.schema import definitions, refusals
from pgherd_instance.jobs.transfer.schema.definitions import Entry
from pgherd_instance.jobs.transfer.servers import failures
from pgherd_instance.jobs.transfer.servers.failures import Backoff, Failure
from pgherd_instance.jobs.transfer.servers.sides import Link, Transfer
from pgherd_instance.jobs.transfer.servers.state import REHEARSAL_BEGUN
from pgherd_instance.system.errors import InstanceError
from pgjobs import Phase
from pgjobs.transfer import Stage

MAX_SHOWN = 3
LONG_REHEARSAL = 60.0
"""Seconds after which each error of a rehearsal blocks."""


@dataclass
class _Attempt:
    digest: str
    failure: str = ""
    backoff: Backoff = field(default_factory=Backoff)


class Rehearsal:
    """Rehearses the switch of each database. ``say`` reports the start of a rehearsal."""

    def __init__(self, transfer: Transfer, say: Callable[[Link, Report], None]) -> None:
        self._transfer = transfer
        self._say = say
        self._attempts: dict[str, _Attempt] = {}
        self._refused: dict[str, Report] = {}
        self._logins_work = False

    def after(self, follower: Follower, report: Report) -> Report:
        """Return the follower's report, unless it is ready and the rehearsal fails."""
        if report.phase != Phase.READY:
            return report
        link = follower.link
        entries = follower.definitions.entries
        digest = self._digest(entries)
        attempt = self._attempts.get(link.target.name)
        if attempt is None or attempt.digest != digest:
            attempt = self._attempts[link.target.name] = _Attempt(digest)
        is_rehearsed = link.target.state.rehearsal.get() == digest
        if (not is_rehearsed and not attempt.failure) or (self._problem(link, attempt) and attempt.backoff.is_due):
            self._attempt(link, entries, attempt)
        if problem := self._problem(link, attempt):
            blocked = Report(Phase.BLOCKED, f"{link.source.name}: {problem}")
            if not attempt.failure:
                self._refused[link.target.name] = blocked
            return blocked
        return report._replace(message=report.message + link.target.state.rehearsal_notes.get())

    def is_complete(self, follower: Follower, report: Report | None) -> bool:
        """True if this report of :meth:`after` says that the database is ready, or only lacks an acceptance."""
        return report is not None and (
            report.phase == Phase.READY or report is self._refused.get(follower.link.target.name)
        )

    def of_logins(self, links: Sequence[Link]) -> Report | None:
        """Return a report if the target refuses the login of an application. The switch tries them itself."""
        if not self._logins_work and self._transfer.request.stage != Stage.SWITCH:
            if refused := next(logins.obstacles_at_target(self._transfer, links), None):
                return Report(Phase.BLOCKED, str(refused))
            self._logins_work = True
        return None

    def _digest(self, entries: Sequence[Entry]) -> str:
        request = self._transfer.request
        way_back = request.address if request.way_back else "none"
        return hashlib.sha256(f"{definitions.checksum(entries)} {way_back}".encode()).hexdigest()

    def _problem(self, link: Link, attempt: _Attempt) -> str:
        found = refusals.blocking(link.source.name, refusals.read(link.target), self._transfer.request.accepted)
        more = f" (and {len(found) - MAX_SHOWN} more)" if len(found) > MAX_SHOWN else ""
        return attempt.failure or ". ".join(map(str, found[:MAX_SHOWN])) + more

    def _attempt(self, link: Link, entries: Sequence[Entry], attempt: _Attempt) -> None:
        if not self._problem(link, attempt) or not link.target.state.rehearsal.get():
            self._say(link, Report(Phase.COMPARE, f"{link.source.name}: rehearsing the switch"))
        attempt.failure = ""
        self._logins_work = False
        content.forget_refusals(link.target, entries, is_first=not link.target.state.rehearsal.get())
        link.target.state.rehearsal.set(REHEARSAL_BEGUN)
        began = time.monotonic()
        try:
            with attempt.backoff.attempt():
                link.target.state.rehearsal_notes.set("".join(f"; {note}" for note in self._rehearse(link, entries)))
                link.target.state.rehearsal.set(attempt.digest)
        except (psycopg.Error, InstanceError) as error:
            # The worker would repeat a long rehearsal at once, and keep the source busy.
            if not isinstance(error, Failure) and time.monotonic() - began < LONG_REHEARSAL:
                raise
            attempt.failure = str(failures.as_obstacle(error))
            link.close()

    def _rehearse(self, link: Link, entries: Sequence[Entry]) -> list[str]:
        """Return the notes. The cheap steps come first."""
        request = self._transfer.request
        notes = [*endings.fence_and_cleanup(link.source), *endings.fence_and_cleanup(link.target)]
        began = time.monotonic()
        content.rehearse(request, link, entries)
        if not request.replicates and not request.max_rate:
            notes.append(f"their rehearsal took {duration(time.monotonic() - began)}")
        if request.way_back:
            endings.try_way_back(self._transfer, link)
        return notes
