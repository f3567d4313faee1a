"""Brings the copy of one database up to date, and keeps it so until the switch.

Each call observes both sides and takes the next steps, so an interruption needs no special handling. Nothing that is
held in memory affects safety.
"""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Sequence

from psycopg import sql

from pgarchive.system.progress import duration, readable
from pgherd_instance.jobs.transfer.ending import cleanup
from pgherd_instance.jobs.transfer.follow import changes
from pgherd_instance.jobs.transfer.properties import roles
from pgherd_instance.jobs.transfer.properties.new_database import create_database
from pgherd_instance.jobs.transfer.report import Report, Say
from pgherd_instance.jobs.transfer.rows import (
    compare,
    direct,
    first_copy,
    publisher_guard,
    rate,
    replication,
    subscription_limit,
)
from pgherd_instance.jobs.transfer.rows.replication_errors import ErrorFinder
from pgherd_instance.jobs.transfer.schema import remedies, restore, triggers
from pgherd_instance.jobs.transfer.schema.definitions import Definitions, Entry
from pgherd_instance.jobs.transfer.servers import fence, tables
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Transfer
from pgherd_instance.jobs.transfer.servers.tables import Table
from pgjobs import Phase

logger = logging.getLogger(__name__)

STUCK_AFTER = 10
"""Observations of a new or missing apply worker, without progress, after which it counts as failing."""
TRIES = 3
"""Attempts to compare a busy table, and copies of a table that keeps differing."""
MEASURED_FOR = 5.0
"""Seconds of copying before the remaining time is estimated."""
MIN_COPIES = 2
"""Tables that are handed to the subscription at a time."""
BATCH = 256 * 2**20
"""More tables are handed over while they total at most these bytes."""
ANALYZED = """
SELECT n.nspname, c.relname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.oid >= 16384 AND c.relkind IN ('r', 'p', 'm') AND c.relpersistence <> 't'
  AND has_schema_privilege(n.oid, 'USAGE') LIMIT %s
"""
MANY_TABLES = 100
"""Tables from which the catalogs need new statistics too."""


class Follower:
    """Keeps the copy of one database current. ``say`` reports the start of a long step.

    ``awaits_tables`` is True if the last visit only waits for the tables that the subscription copies.
    """

    def __init__(self, transfer: Transfer, link: Link, say: Say) -> None:
        self.link = link
        self.definitions = Definitions()
        self.awaits_tables = False
        self._transfer = transfer
        self._say = say
        self._apply_pid: int | None = None
        self._failures = 0
        self._is_connected = False
        self._error_finder = ErrorFinder(link, transfer.request.max_rate)
        self._busy: Counter[str] = Counter()
        self._repairs: Counter[tuple[str, str, str]] = Counter()
        self._differences: dict[str, str] = {}
        self._began: tuple[float, int] | None = None

    def discard_if_outdated(self) -> Report | None:
        """Drop the parts of the copy that can no longer become equal. Return a report if the next steps must wait."""
        link = self.link
        self.awaits_tables = False
        limit = self._transfer.request.max_retained_wal
        if link.source.state.exceeded_limit.get() == limit:
            cleanup.discard(link)
            cause = f"{link.source} retained more than {readable(limit)} of WAL, so its slots and its copy were dropped"
            return Report(Phase.PAUSED, f"{cause}. To fix: raise --max-retained-wal, which starts the copy again")
        if link.source.state.exceeded_limit.get() is not None:
            link.source.state.exceeded_limit.delete()
        if not link.target.has_state():
            return None
        reason = self._outdated()
        if not reason and (keys := changes.pending(self.definitions.of(link.source), link.target)):
            waiting = self._report(Phase.COPY, f"replacing {keys[0]}, which has changed")
            self._say(waiting)
            self._connect()
            outcome = changes.remove(link, self.definitions.of(link.source), self._is_current)
            if outcome == changes.Removal.BEHIND and self._failures < STUCK_AFTER:
                return waiting
            reason = "" if outcome == changes.Removal.REMOVED else f"{keys[0]} has changed"
        if reason:
            logger.warning("copying %s again, because %s", link.source, reason)
            link.source.keep_state_in_catalog()
            link.source.state.restart_reason.set(reason)
            cleanup.discard(link)
            self._failures = 0
            self._began = None
        return None

    def _outdated(self) -> str:
        link = self.link
        if link.target.state.is_discarded.get():
            return link.source.state.restart_reason.get() or "the previous copy was dropped"
        if link.target.state.method.get() != self._transfer.request.method:
            return "the method has changed"
        if replication.subscription(link.target) and not (link.source.has_state() and replication.has_slot(link)):
            return "its replication slot was lost"
        if self._failures >= STUCK_AFTER and link.target.state.has_failed_over.get():
            return "a failover of the target lost changes"
        return ""

    def advance(self) -> Report:
        """Take the next steps. The check must have passed."""
        link = self.link
        entries = self.definitions.of(self.link.source)
        self._begin()
        missing = restore.wanted(entries, link.target)
        if early := [entry for entry in missing if entry.early]:
            self._say(self._report(Phase.COPY, "copying roles and definitions"))
            roles.copy(link, self._transfer.request)
            restore.create(link, early)
        fence.install(link.target)
        if not self._transfer.request.replicates:
            return Report(Phase.READY, "the definitions are copied; the rows are copied during the switch")
        present = {table.name for table in tables.read(link.target)}
        replicated = [table for table in tables.replicated(link.source) if table.name in present]
        self._subscribe(replicated)
        self._withdraw_broken(replicated)
        postponed = self._start_copies(replicated)
        is_current = self._is_current()
        if waiting := postponed or self._copying(replicated) or self._lagging(replicated, is_current=is_current):
            return waiting
        return self._complete([entry for entry in missing if not entry.early]) or self._compare(replicated)

    def _report(self, phase: Phase, text: str) -> Report:
        again = self.link.source.state.restart_reason.get() if phase is Phase.COPY else ""
        return Report(
            phase, f"{self.link.source.name}: {text}" + (f" (started again, because {again})" if again else "")
        )

    def _begin(self) -> None:
        source = self.link.source
        target = self.link.target
        if not target.has_state():
            is_new = not target.exists()
            if is_new:
                create_database(self.link)
            with target.session.transaction():
                target.create_state()
                target.state.source_name.set(source.name)
                target.state.method.set(self._transfer.request.method)
                target.state.was_created.set(is_new)
                target.state.timeline.set(compare.timeline(target))
        source.keep_state_in_catalog()
        if not fence.is_closed(target):
            fence.close(target)

    def _subscribe(self, replicated: Sequence[Table]) -> None:
        link = self.link
        if not replication.subscription(link.target):
            first_copy.start(self._transfer, link, replicated, lambda text: self._say(self._report(Phase.COPY, text)))
            self._is_connected = True
        replication.bypass_row_security(link, replicated)
        self._connect()

    def _connect(self) -> None:
        """Make an existing subscription run with this worker's address and login."""
        if not self._is_connected and replication.subscription(self.link.target):
            replication.reconnect(self._transfer, self.link)
            self._is_connected = True
        triggers.resume(self.link.target)
        if replication.take_turn(self.link):
            self._apply_pid = replication.apply_worker(self.link)

    def _withdraw_broken(self, replicated: Sequence[Table]) -> None:
        """Take the tables out of the subscription whose copy must start again."""
        link = self.link
        subscribed = replication.subscribed(link)
        unfinished = [table for table in replicated if not subscribed.get(table.name)]
        if link.target.state.timeline.get() != (timeline := compare.timeline(link.target)):
            # The copy of a table may depend on a slot that the previous primary has already dropped.
            replication.slots(link.source).disconnect()
            replication.withdraw(link.source, unfinished)
            link.target.state.has_failed_over.set(True)
            link.target.state.timeline.set(timeline)
        exceeded = link.source.state.copy_exceeded_limit.get()
        if exceeded is not None:
            replication.withdraw(link.source, unfinished)
        if self._failures >= TRIES:
            # PostgreSQL 10 omits TRUNCATE, so new rows can collide with those that it has removed.
            replication.withdraw(link.source, compare.rewritten(link, replicated))
        if subscribed.keys() - replication.published(link.source):
            replication.refresh(link)
        if exceeded not in (None, self._transfer.request.max_retained_wal):
            link.source.state.copy_exceeded_limit.delete()

    def _start_copies(self, replicated: Sequence[Table]) -> Report | None:
        """Hand the next tables to the subscription. Return a report if they must wait."""
        link = self.link
        request = self._transfer.request
        subscribed = replication.subscribed(link)
        published = replication.published(link.source)
        rate.store(link.target, request.max_rate)
        waiting = [table for table in replicated if table.name not in subscribed]
        if waiting and (limit := link.source.state.copy_exceeded_limit.get()) is not None:
            problem = f"the copy of a table made {link.source.server} retain more than {readable(limit)} of WAL"
            kept = f"{sum(subscribed.values())} of {len(replicated)} tables are complete and keep following"
            return self._report(Phase.PAUSED, f"{problem}; {kept}. To fix: raise --max-retained-wal")
        if not waiting or self._failures >= STUCK_AFTER:
            return None
        if backlog := self._backlog():
            return backlog
        if subscription_limit.is_another_copying(link, replication.name_of(link)):
            return self._report(Phase.COPY, "waiting for the copy of another database's tables")
        sizes = tables.sizes(link.source)
        running = [sizes.get(name, 0) for name, is_ready in subscribed.items() if not is_ready]
        # A refresh subscribes to every published table, so those come first and are always prepared.
        waiting.sort(key=lambda table: (table.name not in published, sizes.get(table.name, 0)))
        chosen = []
        for table in waiting:
            running.append(sizes.get(table.name, 0))
            if table.name in published or len(running) <= MIN_COPIES or sum(running) <= BATCH:
                chosen.append(table)
        remedies.lift_unvalidated(link.target, chosen)
        for table in chosen:
            link.target.state.proofs.delete(table.name)
            link.target.state.is_analyzed.delete()
            direct.clear(link.target, table)
            if request.max_rate:
                rate.install(link.target, table)
            if table.name not in published:
                replication.add(link.source, table)
        if chosen:
            replication.refresh(link)
        return None

    def _backlog(self) -> Report | None:
        """Return a report if the source retains half of the allowed WAL, so that no more work should start."""
        retained = publisher_guard.backlog(self.link)
        limit = self._transfer.request.max_retained_wal
        if retained <= limit // 2:
            return None
        problem = f"the source retains {readable(retained)} of at most {readable(limit)} of WAL"
        return self._report(Phase.COPY, f"{problem}; further tables and indexes wait until the target has caught up")

    def _is_current(self) -> bool:
        is_current = replication.catches_up(self.link, 2.0)
        worker = replication.apply_worker(self.link)
        if is_current:
            self._failures = 0
        elif worker is None or worker != self._apply_pid:
            self._failures += 1
        self._apply_pid = worker
        return is_current

    def _copying(self, replicated: Sequence[Table]) -> Report | None:
        subscribed = replication.subscribed(self.link)
        ready = {table.name for table in replicated if subscribed.get(table.name)}
        if len(ready) == len(replicated) or self._failures >= STUCK_AFTER:
            return None
        if problem := self._error_finder.of_copies([table for table in replicated if table.name not in ready]):
            return self._report(Phase.BLOCKED, problem)
        self.awaits_tables = True
        old = tables.sizes(self.link.source)
        new = tables.sizes(self.link.target)
        sizes = {table.name: old.get(table.name, 0) for table in replicated}
        done = sum(size if name in ready else min(size, new.get(name, 0)) for name, size in sizes.items())
        self._began = self._began or (time.monotonic(), done)
        began, before = self._began
        total = sum(sizes.values())
        text = f"copied {len(ready)} of {len(replicated)} tables, {readable(done)} of {readable(total)}"
        if before < done < total and (elapsed := time.monotonic() - began) > MEASURED_FOR:
            text += f", {duration((total - done) * elapsed / (done - before))} left"
        return self._report(Phase.COPY, text)

    def _lagging(self, replicated: Sequence[Table], *, is_current: bool) -> Report | None:
        if self._failures >= STUCK_AFTER and not self.link.target.state.has_failed_over.get():
            if problem := self._error_finder.of_changes(replicated):
                return self._report(Phase.BLOCKED, problem)
            self._failures = 0
        if is_current:
            return None
        return self._report(Phase.COPY, f"catching up, {readable(replication.lag(self.link))} behind")

    def _complete(self, late: Sequence[Entry]) -> Report | None:
        """Create the remaining objects. An index blocks the changes of its table, so each waits for a backlog."""
        target = self.link.target
        rate.remove(target)
        remedies.reinstate(target)
        deferred = target.state.deferred.all()
        if late := [entry for entry in late if entry.key not in deferred]:
            self._say(self._report(Phase.COPY, f"creating {len(late)} indexes, constraints and other objects"))
            indexes = [entry for entry in late if entry.is_index]
            step = max(restore.INDEX_JOBS, len(indexes) // 100)
            for start in range(0, len(indexes), step):
                if waiting := self._backlog():
                    return waiting
                restore.create_late(self.link, indexes[start : start + step])
            restore.create(self.link, [entry for entry in late if not entry.is_index], restore.Mode.DEFERRING)
        if not target.state.is_analyzed.get():
            _analyze(target)
            target.state.is_analyzed.set(True)
        return None

    def _find_differences(self, replicated: Sequence[Table]) -> Report | None:
        """Compare the tables without a result. Return a report if some differ, which are copied again."""
        link = self.link
        max_rate = self._transfer.request.max_rate
        if unproven := [table for table in compare.unproven(link, replicated) if self._busy[table.name] < TRIES]:
            self._say(self._report(Phase.COMPARE, f"comparing {len(unproven)} tables"))
            compare.prove_small(link, unproven, max_rate)
        unproven = compare.unproven(link, unproven)
        timeline = compare.timeline(link.target)
        difference = ""
        again = list[Table]()
        for number, table in enumerate(unproven):
            attempt = (table.name, table.file, timeline)
            if self._repairs[attempt] >= TRIES:
                replication.withdraw(link.source, again)
                return self._report(Phase.BLOCKED, self._differences[table.name])
            self._say(self._report(Phase.COMPARE, f"comparing {table.name}, table {number + 1} of {len(unproven)}"))
            result = compare.run(link, table, max_rate=max_rate)
            if result is None:
                self._busy[table.name] += 1
            elif result.difference:
                self._repairs[attempt] += 1
                self._differences[table.name] = difference = f"{table.name} differs: {result.difference}"
                logger.warning("%s: %s", link.target, difference)
                if self._repairs[attempt] < TRIES:
                    again.append(table)
        replication.withdraw(link.source, again)
        return self._report(Phase.COMPARE, f"{difference}; copying it again") if difference else None

    def _compare(self, replicated: Sequence[Table]) -> Report:
        link = self.link
        if waiting := self._find_differences(replicated):
            return waiting
        busy = compare.unproven(link, replicated)
        if any(self._busy[table.name] < TRIES for table in busy):
            return self._report(Phase.COMPARE, f"waiting for a moment to compare {busy[0].name}")
        if not busy:
            link.target.state.has_failed_over.delete()
        self._began = None
        postponed = f"; too busy, and compared during the switch: {', '.join(t.name for t in busy)}" if busy else ""
        return Report(Phase.READY, f"{link.source.name}: {len(replicated) - len(busy)} tables are equal{postponed}")


def _analyze(target: Database) -> None:
    """Gather statistics. For a few small tables, those of the catalogs would be nearly all of the work."""
    names = target.run(ANALYZED, MANY_TABLES).fetchall()
    with replication.without_lock_timeout(target):
        if len(names) == MANY_TABLES:
            target.run("ANALYZE")
            return
        for name in names:
            target.run("ANALYZE {table}", table=sql.Identifier(*name))
