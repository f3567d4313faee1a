"""The loop that leads a transfer to the requested stage."""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Callable, Sequence
from functools import partial

import psycopg

from pgherd_instance.jobs.transfer.check import preflight
from pgherd_instance.jobs.transfer.decision import Decision
from pgherd_instance.jobs.transfer.differences import since_switch, store
from pgherd_instance.jobs.transfer.differences.review import Review
from pgherd_instance.jobs.transfer.ending import abandonment, cleanup
from pgherd_instance.jobs.transfer.follow.follower import Follower
from pgherd_instance.jobs.transfer.progress.journal import Journal
from pgherd_instance.jobs.transfer.properties import roles
from pgherd_instance.jobs.transfer.rehearsal import scratch
from pgherd_instance.jobs.transfer.rehearsal.run import Rehearsal
from pgherd_instance.jobs.transfer.report import Report, Say
from pgherd_instance.jobs.transfer.rows import replication, subscription_limit
from pgherd_instance.jobs.transfer.rows.publisher_guard import Guard
from pgherd_instance.jobs.transfer.schema.definitions import Definitions
from pgherd_instance.jobs.transfer.servers import failures, fence
from pgherd_instance.jobs.transfer.servers.sides import Link, Server, Transfer, first_line
from pgherd_instance.jobs.transfer.switch import handover, way_back
from pgherd_instance.jobs.transfer.worker import schedule
from pgherd_instance.system.errors import InstanceError
from pgjobs import Phase
from pgjobs.released import NO_WAY_BACK

logger = logging.getLogger(__name__)

URGENCY = (Phase.PAUSED, Phase.BLOCKED, Phase.COPY, Phase.COMPARE, Phase.READY)
"""Of several databases, the report describes the one whose phase comes first."""
PAUSES = {Phase.COPY: 2.0, Phase.COMPARE: 0.5}
IDLE_PAUSE = 10.0
RETRY_PAUSES = (1.0, 2.0, 5.0, 10.0, 30.0)
"""They grow, because clients queue behind each attempt to lock a table."""
PREDECESSORS = """
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE application_name = %s AND usename = current_user AND pid <> pg_backend_pid()
"""


class Worker:
    """``say`` publishes reports. ``prepare`` adds this cluster's own objects to imported databases."""

    def __init__(self, transfer: Transfer, say: Say, prepare: Callable[[], None] = lambda: None) -> None:
        self._transfer, self._publish, self._prepare = transfer, say, prepare
        self._moved: dict[str, str] | None = None
        self._guard = Guard(transfer.request.max_retained_wal)
        self._journal = Journal(transfer.directory)
        self._review = Review(transfer, prepare)
        self._rehearsal = Rehearsal(transfer, self._tell)
        self._errors = failures.Repetitions()
        self._followers: list[Follower] = []
        self._targets: list[Definitions] = []
        self._evicted: set[str] = set()
        self._visits = schedule.Visits(transfer, lambda one: self._rehearsal.after(one, one.advance()))
        self._is_undecided = False
        self._reviewed: Report | None = None
        self._refusal = transfer.request.refusal
        self._stopped_for: float | None = None

    def run(self, goes_on: Callable[[Report], bool]) -> None:
        """Work until the transfer ends or ``goes_on`` returns False."""
        with contextlib.closing(self):
            while True:
                self._publish(report := self.round())
                if report.phase.is_final or not goes_on(report):
                    return
                errors = min(self._errors.count, len(RETRY_PAUSES))
                if errors:
                    time.sleep(RETRY_PAUSES[errors - 1])
                else:
                    schedule.pause(
                        [one.link for one in self._followers], report.phase, PAUSES.get(report.phase, IDLE_PAUSE)
                    )

    def close(self) -> None:
        self._guard.stop()
        self._disconnect()

    def round(self) -> Report:
        """Observe both sides and take the next steps."""
        try:
            report = self._round()
            self._errors.reset()
        except (psycopg.Error, InstanceError, OSError) as error:
            logger.warning("%s", failures.describe(error))
            self._disconnect()
            report = Report(Phase.INTERRUPTED, f"{failures.describe(error)}; trying again")
            if self._errors.blocks(error):
                report = Report(Phase.BLOCKED, failures.with_fix(error))
        return report._replace(moved=self._moved, stopped_for=self._stopped_for)

    @property
    def _pause(self) -> str:
        seconds = self._stopped_for
        return "" if seconds is None else f"; writes paused for at most {seconds:.1f} s at the servers"

    def _say(self, report: Report) -> None:
        self._publish(report._replace(moved=self._moved, stopped_for=self._stopped_for))

    def _disconnect(self) -> None:
        self._is_undecided, self._reviewed = False, None
        for follower in self._followers:
            follower.link.close()

    def _evict(self, server: Server) -> None:
        """End the sessions of an earlier worker. Its statements would continue, and could commit a decision."""
        if str(server) not in self._evicted:
            while server.rows(PREDECESSORS, server.name):
                time.sleep(replication.POLL_INTERVAL)
            if server is self._transfer.target:
                scratch.drop_abandoned(server)
            self._evicted.add(str(server))

    def _round(self) -> Report:
        transfer, wanted = self._transfer, self._transfer.request.stage
        self._evict(transfer.local)
        if wanted in ("confirm", "end") and (report := self._end_alone()):
            return report
        self._evict(transfer.target)
        links = self._links()
        # A decision is committed in the first database, so the others need no login in each round.
        if self._is_undecided and links and not links[0].target.state.decision.get():
            return self._before_switch(links)
        if {link.target.state.decision.get() for link in links} - {""} == {Decision.SWITCHED}:
            self._guard.watch([link.target for link in links], [link.source for link in links])
            if any(link.target.state.settled.get() != Decision.SWITCHED for link in links):
                self._moved = _names(links)  # now, because the source may be unreachable
                handover.settle(links, Decision.SWITCHED)
        self._evict(transfer.source)
        stage = handover.stage_of(links)
        if stage or any(link.target.has_state() for link in links):
            self._moved = _names(links) if stage == Decision.SWITCHED else {}
        if stage == Decision.RETURNED:
            handover.settle([link.back for link in links], Decision.RETURNED)
            left = since_switch.warning(links)
            return self._end(Report(Phase.DONE, f"returned to {transfer.source} with every row{self._pause}{left}"))
        if stage == Decision.SWITCHED:
            return self._after_switch(links)
        for link in links:
            if link.source.exists():
                handover.undo(link)
        if wanted == "end":
            return self._end(
                Report(Phase.CANCELLED, f"cancelled; {transfer.source} is as before, and the copy is dropped")
            )
        if wanted in ("confirm", "back") and not any(link.target.has_state() for link in links):
            return self._end(Report(Phase.DONE, "nothing is left to move or to clean up"))
        self._is_undecided = self._moved is not None
        return self._before_switch(links)

    def _links(self) -> list[Link]:
        if not self._followers:
            begun_only = self._transfer.request.stage == "end"
            links = [link for link in self._transfer.links() if not begun_only or link.target.has_state()]
            self._journal.begin(links)
            self._followers = [Follower(self._transfer, link, partial(self._tell, link)) for link in links]
            self._targets = [Definitions() for _ in links]
        return [follower.link for follower in self._followers]

    def _tell(self, link: Link, report: Report) -> None:
        self._journal.note(link, report.phase, report.message)
        self._say(Report(Phase.REFUSED, self._refusal) if self._refusal else report)

    def _before_switch(self, links: Sequence[Link]) -> Report:
        self._guard.watch([link.source for link in links], [link.target for link in links])
        if not links or not all(link.source.exists() for link in links):
            self._followers = []
            blocked = schedule.blocked_by(preflight.run(self._transfer, foresees=False).obstacles)
            return blocked or Report(Phase.INTERRUPTED, "the databases have changed; trying again")
        reports = self._visits.round(self._followers)
        if self._visits.visited:
            self._reviewed = None
            for follower, report in reports.items():
                self._journal.note(follower.link, report.phase, report.message)
        report = min(reports.values(), key=lambda one: URGENCY.index(one.phase))
        if self._refusal:
            return Report(Phase.REFUSED, self._refusal)
        if report.phase != Phase.READY:
            if all(self._rehearsal.is_complete(one, reports.get(one)) for one in self._followers):
                self._review.ready(self._followers, "")  # lists the refusals, so that the user can accept them
            return report
        text = ". ".join(dict.fromkeys(reports[one].message for one in self._followers))
        self._reviewed = self._reviewed or self._review.ready(self._followers, text)
        report = self._rehearsal.of_logins(links) or self._reviewed
        if report.phase != Phase.READY or self._transfer.request.stage != "switch":
            return report
        if self._visits.visited < len(links):
            self._visits.wake_all()
            return self._before_switch(links)
        return self._attempt("the switch", self._switch)

    def _switch(self) -> None:
        if not self._transfer.request.is_export:
            self._prepare()
        began = handover.forward(self._transfer, self._followers, self._review.before_decision)
        handover.settle(self._links(), Decision.SWITCHED, partial(self._opened, began, _names(self._links())))

    def _return(self) -> None:
        began = handover.back(self._links(), self._targets)
        handover.settle([link.back for link in self._links()], Decision.RETURNED, partial(self._opened, began, {}))

    def _opened(self, began: float, moved: dict[str, str]) -> None:
        """Report at once, because clients cannot write until the operator has changed their Secrets."""
        self._moved, self._stopped_for = moved, time.monotonic() - began
        self._say(Report(Phase.SWITCH, f"the writes have moved{self._pause}"))

    def _attempt(self, what: str, move: Callable[[], None]) -> Report:
        """Try once, because each attempt disconnects the clients. The next round observes the outcome."""
        self._say(Report(Phase.SWITCH, f"{what} is in progress"))
        try:
            move()
        except (psycopg.Error, InstanceError) as error:
            self._refusal = f"{what} failed, and nothing has changed: {failures.describe(error)}"
            logger.warning("%s", self._refusal)
            self._disconnect()
            self._evicted.clear()  # a session whose connection broke may still commit the decision
        else:
            self._refusal = f"{what} was undone by a failover"  # shown only if the decision is gone
        return self._round()

    def _after_switch(self, links: Sequence[Link]) -> Report:
        transfer, wanted = self._transfer, self._transfer.request.stage
        handover.settle(links, Decision.SWITCHED)
        for link in links:
            fence.open_(link.target)  # after an attempt to return that ended without a decision
        if wanted in ("confirm", "end"):
            return self._end(Report(Phase.DONE, f"complete; the databases of {transfer.source} stay read-only"))
        if wanted == "back":
            return Report(Phase.REFUSED, self._refusal) if self._refusal else self._attempt("the return", self._return)
        reasons = [way_back.watch(link, known) for link, known in zip(links, self._targets, strict=True)]
        for link, ended in zip(links, reasons, strict=True) if len(links) > subscription_limit.SEATS else ():
            if not ended:
                replication.catches_up(link.back, 2.0)
        if not max(reasons):
            self._review.after_switch(links)
        outlook = f"{NO_WAY_BACK}{reason}" if (reason := max(reasons)) else f"{transfer.source} follows it"
        return Report(Phase.SWITCHED, f"{transfer.target} takes the writes{self._pause}; {outlook}", no_way_back=reason)

    def _end(self, report: Report) -> Report:
        """Clean up the target last, because its state holds the decision."""
        transfer = self._transfer
        self._guard.watch([])
        self._disconnect()
        self._followers = []
        for server in (transfer.target, transfer.source):
            cleanup.stop_subscriptions(server)
        roles.before_cleanup(transfer.target)
        for server in (transfer.source, transfer.target):
            cleanup.clean(server)
        roles.remove(transfer.target)
        store.delete(transfer)
        return report

    def _end_alone(self) -> Report | None:
        """End without the other server if it is unreachable, and has no slot or copy that matters, or is abandoned."""
        transfer = self._transfer
        try:
            transfer.remote.rows("SELECT 1")
        except psycopg.OperationalError as error:
            unreachable = f"{transfer.remote} is unreachable ({first_line(error)})"
        else:
            return None
        states = [(one.state.settled.get(), fence.is_closed(one)) for one in transfer.local.databases()]
        if not states and transfer.request.stage == "end":
            return Report(Phase.CANCELLED, f"cancelled; no copy was in progress, and {unreachable}")
        if set(states) == {(Decision.SWITCHED, transfer.request.is_export)}:
            report = Report(Phase.DONE, "complete")
            if not transfer.request.is_export:
                self._moved = {one.state.source_name.get(): one.name for one in transfer.local.databases()}
        elif transfer.request.is_export and set(states) == {("", False)} and transfer.request.stage == "end":
            report = Report(Phase.CANCELLED, "cancelled")
        elif transfer.request.abandons:
            report = abandonment.settle(transfer)
            self._moved = None if report.moved is None else dict(report.moved)
        else:
            return None
        self._guard.watch([])
        roles.before_cleanup(transfer.local)
        cleanup.clean(transfer.local)
        roles.remove(transfer.local)
        store.delete(transfer)
        rest = f"drop its subscriptions and replication slots whose names start with {transfer.local.name}"
        return Report(report.phase, f"{report.message}, but {unreachable}. If it returns, {rest}")


def _names(links: Sequence[Link]) -> dict[str, str]:
    return {link.source.name: link.target.name for link in links}
