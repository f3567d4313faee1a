"""The worker: it observes both sides, takes the :mod:`decision`, and carries out the action."""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import NoReturn

import psycopg

from pgherd_instance.jobs.transfer.check import preflight
from pgherd_instance.jobs.transfer.decision import (
    Action,
    Attempt,
    Decision,
    Unknown,
    decide,
    has_moved,
    latest_decision,
)
from pgherd_instance.jobs.transfer.differences import since_switch, store
from pgherd_instance.jobs.transfer.differences.review import Review
from pgherd_instance.jobs.transfer.ending import abandonment, cleanup
from pgherd_instance.jobs.transfer.follow.follower import Follower
from pgherd_instance.jobs.transfer.progress.journal import Journal
from pgherd_instance.jobs.transfer.rehearsal.run import Rehearsal
from pgherd_instance.jobs.transfer.report import Report, Say
from pgherd_instance.jobs.transfer.rows import replication, subscription_limit
from pgherd_instance.jobs.transfer.rows.publisher_guard import PublisherGuard
from pgherd_instance.jobs.transfer.schema.definitions import Definitions
from pgherd_instance.jobs.transfer.servers import failures, fence, pauses, visits
from pgherd_instance.jobs.transfer.servers.sides import Link, Transfer, first_line
from pgherd_instance.jobs.transfer.switch import handover, stray_writes, way_back
from pgherd_instance.jobs.transfer.worker import schedule
from pgherd_instance.jobs.transfer.worker.observer import Observation, Observer
from pgherd_instance.system.errors import InstanceError
from pgjobs import Phase
from pgjobs.differences import Difference
from pgjobs.transfer import Stage

logger = logging.getLogger(__name__)

URGENCY = (Phase.PAUSED, Phase.BLOCKED, Phase.COPY, Phase.COMPARE, Phase.READY)
"""Of several databases, the report describes the one whose phase comes first."""
PAUSES = {Phase.COPY: 2.0, Phase.COMPARE: 0.5}
IDLE_PAUSE = 10.0
RETRY_PAUSES = (1.0, 2.0, 5.0, 10.0, 30.0)
"""They grow, because clients queue behind each attempt to lock a table."""


class Worker:
    """Leads a transfer to the requested stage.

    ``say`` publishes reports. ``prepare`` adds this cluster's own objects to imported databases.
    """

    def __init__(self, transfer: Transfer, say: Say, prepare: Callable[[], None] = lambda: None) -> None:
        self._transfer = transfer
        self._publish = say
        self._prepare = prepare
        self._observer = Observer(transfer, self._links)
        self._guard = PublisherGuard(transfer.request.max_retained_wal)
        self._journal = Journal(transfer.directory)
        self._review = Review(transfer, self._prepare_once)
        self._rehearsal = Rehearsal(transfer, self._say_about)
        self._schedule = schedule.Schedule(transfer, lambda one: self._rehearsal.after(one, one.advance()))
        self._errors = failures.ErrorCounter()
        self._followers: list[Follower] = []
        self._target_definitions: list[Definitions] = []
        self._undecided: Observation | None = None
        self._reviewed: Report | None = None
        self._accepted = transfer.request.accepted
        self._stray_writes: list[Difference] = []
        self._stray_search = failures.Backoff()
        self._is_ready = False
        self._is_prepared = False
        self._refusal = transfer.request.refusal
        self._moved: dict[str, str] | None = None
        self._stopped_for: float | None = None
        self._pause_notes: dict[Decision, str] = {}

    def run(self, goes_on: Callable[[Report], bool]) -> None:
        """Work until the transfer ends or ``goes_on`` returns False."""
        with contextlib.closing(self):
            while True:
                report = self.round()
                self._publish(report)
                if report.phase.is_final or not goes_on(report):
                    return
                self._sleep_after(report.phase)

    def close(self) -> None:
        self._guard.stop()
        self._disconnect()

    def round(self) -> Report:
        """Take steps until there is something to report."""
        self._is_ready = False
        try:
            report = None
            while report is None:
                report = self._step()
            self._errors.reset()
        except (psycopg.Error, InstanceError, OSError) as error:
            logger.warning("%s", failures.describe(error))
            self._disconnect()
            report = Report(Phase.INTERRUPTED, f"{failures.describe(error)}; trying again")
            if self._errors.blocks(error):
                report = Report(Phase.BLOCKED, str(failures.as_obstacle(error)))
        return self._with_facts(report)

    def _step(self) -> Report | None:
        """Observe, decide and act. Return None if the next step must observe the outcome."""
        seen = self._observer.observe(self._undecided)
        self._note_writer(seen)
        action = decide(self._transfer.request, seen.source, seen.target, self._attempt)
        return self._actions(seen)[action]()

    def _actions(self, seen: Observation) -> dict[Action, Callable[[], Report | None]]:
        source = self._transfer.source
        return {
            Action.WAIT: lambda: _raise_error_of(seen),
            Action.FOLLOW: lambda: self._follow(seen),
            Action.SWITCH: lambda: self._try_once("the switch", self._switch),
            Action.REOPEN_SOURCE: self._undo_switch,
            Action.SETTLE_SWITCH: lambda: handover.settle(self._links(), Decision.SWITCHED),
            Action.WATCH_WAY_BACK: self._watch_way_back,
            Action.RETURN: lambda: self._try_once("the return", self._return),
            Action.REOPEN_TARGET: self._reopen_target,
            Action.REFUSE_RETURN: self._refuse_return,
            Action.SETTLE_RETURN: lambda: handover.settle(self._links_back(), Decision.RETURNED),
            Action.CANCEL: lambda: self._end(
                Phase.CANCELLED, f"cancelled; {source} is as before, and the copy is dropped"
            ),
            Action.CONFIRM: self._confirm,
            Action.END_RETURN: self._end_return,
            Action.CLEAN_UP: lambda: self._end(Phase.DONE, "nothing is left to move or to clean up"),
            Action.CANCEL_UNSTARTED: lambda: self._cancel_unstarted(seen),
            Action.CANCEL_ALONE: lambda: self._end_alone(seen, Report(Phase.CANCELLED, "cancelled", moved={})),
            Action.CONFIRM_ALONE: lambda: self._end_alone(seen, Report(Phase.DONE, "complete", self._moved)),
            Action.ABANDON: lambda: self._end_alone(seen, abandonment.settle(self._transfer, opens=False)),
            Action.OPEN_AND_ABANDON: lambda: self._end_alone(seen, abandonment.settle(self._transfer, opens=True)),
        }

    @property
    def _attempt(self) -> Attempt:
        if self._refusal:
            return Attempt.SPENT
        return Attempt.READY if self._is_ready else Attempt.UNPREPARED

    def _note_writer(self, seen: Observation) -> None:
        """Update what the reports say about the writes, and guard a switched target even if the source is unknown."""
        is_moved = has_moved(seen.source, seen.target)
        was_moved = bool(self._moved)
        if is_moved is not None:
            self._moved = self._names() if is_moved else {}
        if is_moved and not was_moved and self._transfer.request.stage == Stage.END:
            # After the cleanup, the next worker could not tell this from a cancellation.
            self._say(Report(Phase.SWITCHED, f"{self._transfer.target} takes the writes"))
        if not isinstance(seen.target, Unknown) and latest_decision(seen.target) is Decision.SWITCHED:
            self._guard_publisher(self._links_back())

    # Before the switch

    def _follow(self, seen: Observation) -> Report | None:
        """Bring the copies up to date. Return None if the requested switch can begin."""
        if seen is not self._undecided:
            self._undo_switch()  # an attempt that never closed the source can have prepared the way back
            self._undecided = seen if self._moved is not None else None
        report = self._advance_copies()
        if report.phase != Phase.READY or self._transfer.request.stage != Stage.SWITCH:
            return report
        if self._schedule.visited < len(self._followers):
            self._schedule.make_all_due()
            report = self._advance_copies()
        self._is_ready = report.phase == Phase.READY
        return None if self._is_ready else report

    def _advance_copies(self) -> Report:
        links = self._links()
        self._guard_publisher(links)
        if not links or not all(link.source.exists() for link in links):
            self._followers = []
            blocked = schedule.blocked_by(preflight.run(self._transfer, foresees=False).obstacles)
            return blocked or Report(Phase.INTERRUPTED, "the databases have changed; trying again")
        reports = self._schedule.round(self._followers)
        if self._schedule.visited:
            self._is_prepared = False
            self._reviewed = None
            for follower, report in reports.items():
                self._journal.note(follower.link, report.phase, report.message)
        if self._refusal:
            return Report(Phase.REFUSED, self._refusal)
        report = min(reports.values(), key=lambda one: URGENCY.index(one.phase))
        if report.phase != Phase.READY:
            if all(self._rehearsal.is_complete(one, reports.get(one)) for one in self._followers):
                self._review.ready(self._followers, "")  # lists the refusals, so that the user can accept them
            return report
        text = ". ".join(dict.fromkeys(reports[one].message for one in self._followers))
        self._reviewed = self._reviewed or self._review.ready(self._followers, text)
        return self._rehearsal.of_logins(links) or self._reviewed

    def _prepare_once(self) -> None:
        """Add this cluster's own objects, unless no visit can have changed a copy since they were added."""
        if not self._is_prepared:
            self._prepare()
            self._is_prepared = True

    def _undo_switch(self) -> None:
        def undo(link: Link) -> None:
            if link.source.exists():
                handover.undo(link)

        visits.each(self._links(), undo)

    # The switch and the return

    def _try_once(self, what: str, move: Callable[[], None]) -> None:
        """Spend the attempt. An error does not tell whether the decision was committed; the next observation does."""
        self._undecided = None
        self._say(Report(Phase.SWITCH, f"{what} is in progress"))
        try:
            move()
        except (psycopg.Error, InstanceError) as error:
            self._refusal = f"{what} failed, and nothing has changed: {failures.describe(error)}"
            logger.warning("%s", self._refusal)
            self._disconnect()
            self._observer.evict_again()
        else:
            self._refusal = f"{what} was undone by a failover"  # shown only if the decision is gone

    def _switch(self) -> None:
        """Decide the switch, and settle it at once, because clients wait."""
        if not self._transfer.request.is_export:
            self._prepare_once()
        began = handover.forward(self._transfer, self._followers, self._review.before_decision)
        handover.settle(self._links(), Decision.SWITCHED, partial(self._report_opening, began, self._names()))

    def _return(self) -> None:
        """Decide the return, and settle it at once."""
        began = handover.back(self._links(), self._target_definitions, self._accepted)
        handover.settle(self._links_back(), Decision.RETURNED, partial(self._report_opening, began, {}))

    def _report_opening(self, began: float, moved: dict[str, str]) -> None:
        """Report at once, because clients cannot write until the operator has changed their Secrets."""
        self._moved = moved
        self._stopped_for = time.monotonic() - began
        self._say(Report(Phase.SWITCH, "the writes have moved"))

    # After the switch

    def _reopen_target(self) -> None:
        for link in self._links():
            fence.open_(link.target)

    def _refuse_return(self) -> Report:
        for link in self._links():
            fence.end_stale_sessions(link.target)
        return Report(Phase.REFUSED, self._refusal)

    def _watch_way_back(self) -> Report:
        links = self._links()
        reason = ""
        for link, known in zip(links, self._target_definitions, strict=True):
            fence.end_stale_sessions(link.target)
            if ended := way_back.watch(link, known):
                reason = max(reason, ended)
            elif len(links) > subscription_limit.MAX_ENABLED:
                replication.catches_up(link.back, 2.0)  # gives the subscription its turn
        if not reason:
            self._review.after_switch(links)
        if self._stray_search.is_due:
            with self._stray_search.attempt():
                self._stray_writes = stray_writes.find(links, self._accepted)
        outlook = f"there is no way back: {reason}" if reason else f"{self._transfer.source} follows it"
        message = f"{self._transfer.target} takes the writes{self._pause_note(Decision.SWITCHED)}; {outlook}"
        return Report(Phase.SWITCHED, message + stray_writes.warning(self._stray_writes), no_way_back=reason)

    # The end

    def _confirm(self) -> Report:
        """End after the switch. A removed section can accept nothing, so its stray writes only get a warning."""
        found = self._stray_writes = stray_writes.find(self._links(), self._accepted)
        if found and self._transfer.request.stage == Stage.CONFIRM:
            return Report(Phase.BLOCKED, f"the confirmation waits{stray_writes.warning(found)}")
        warning = stray_writes.warning(found, has_ended=True)
        return self._end(Phase.DONE, f"complete; the databases of {self._transfer.source} stay read-only{warning}")

    def _end_return(self) -> Report:
        """End after the return. It cannot be undone, so stray writes only get a warning. They stay at the target."""
        found = stray_writes.find_since_return(self._links())
        rows = "" if found else " with every row"
        warning = stray_writes.warning(found, has_ended=True) + since_switch.warning(self._links())
        pause = self._pause_note(Decision.RETURNED)
        return self._end(Phase.DONE, f"returned to {self._transfer.source}{rows}{pause}{warning}")

    def _end(self, phase: Phase, message: str) -> Report:
        self._release_databases()
        cleanup.clean_both(self._transfer)
        store.delete(self._transfer)
        return Report(phase, message)

    def _cancel_unstarted(self, seen: Observation) -> Report:
        return Report(Phase.CANCELLED, f"cancelled; no copy was in progress, and {self._unreachable(seen)}")

    def _end_alone(self, seen: Observation, outcome: Report) -> Report:
        local = self._transfer.local
        self._moved = outcome.moved
        self._release_databases()
        cleanup.clean_alone(local)
        store.delete(self._transfer)
        advice = f"drop its subscriptions and replication slots whose names start with {local.name}"
        return Report(outcome.phase, f"{outcome.message}, but {self._unreachable(seen)}. If it returns, {advice}")

    def _unreachable(self, seen: Observation) -> str:
        assert seen.error is not None
        return f"{self._transfer.remote} is unreachable ({first_line(seen.error)})"

    # Databases and reports

    def _links(self) -> list[Link]:
        """Return the databases. They are listed at the first call, and again after they have changed."""
        if not self._followers:
            links = self._transfer.links()
            if self._transfer.request.stage == Stage.END:
                links = [link for link in links if link.target.has_state()]
            self._journal.begin(links)
            self._followers = [Follower(self._transfer, link, partial(self._say_about, link)) for link in links]
            self._target_definitions = [Definitions() for _ in links]
        return [follower.link for follower in self._followers]

    def _links_back(self) -> list[Link]:
        return [link.back for link in self._links()]

    def _names(self) -> dict[str, str]:
        return {link.source.name: link.target.name for link in self._links()}

    def _guard_publisher(self, links: Sequence[Link]) -> None:
        self._guard.watch([link.source for link in links], [link.target for link in links])

    def _release_databases(self) -> None:
        self._guard.watch([])
        self._disconnect()
        self._followers = []

    def _disconnect(self) -> None:
        self._undecided = None
        self._reviewed = None
        self._is_prepared = False
        for follower in self._followers:
            follower.link.close()

    def _sleep_after(self, phase: Phase) -> None:
        errors = min(self._errors.count, len(RETRY_PAUSES))
        if errors:
            time.sleep(RETRY_PAUSES[errors - 1])
        else:
            schedule.pause(self._followers, phase, PAUSES.get(phase, IDLE_PAUSE))

    def _pause_note(self, move: Decision) -> str:
        """Describe the pause of a settled move. It is read once, because the cleanup drops its record."""
        if move not in self._pause_notes:
            links = self._links() if move is Decision.SWITCHED else self._links_back()
            self._pause_notes[move] = pauses.note((link.target for link in links), move)
        return self._pause_notes[move]

    def _with_facts(self, report: Report) -> Report:
        return report._replace(moved=self._moved, stopped_for=self._stopped_for, stray_writes=tuple(self._stray_writes))

    def _say(self, report: Report) -> None:
        self._publish(self._with_facts(report))

    def _say_about(self, link: Link, report: Report) -> None:
        self._journal.note(link, report.phase, report.message)
        self._say(Report(Phase.REFUSED, self._refusal) if self._refusal else report)


def _raise_error_of(seen: Observation) -> NoReturn:
    assert seen.error is not None
    raise seen.error
