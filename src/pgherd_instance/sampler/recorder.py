"""Fills frames: sessions each second, and everything else when a frame ends."""

from __future__ import annotations

import contextlib
import os
import time
from collections import deque
from collections.abc import Mapping, Sequence
from pathlib import Path

from pgdiagnosis import queries
from pgdiagnosis.causes import Change
from pgdiagnosis.charging import charge, statement_key
from pgdiagnosis.diagnosis import diagnose
from pgdiagnosis.frames import KEPT_STATEMENTS, Frame, State, add
from pgdiagnosis.planning import TRUNCATED
from pgdiagnosis.rules import memory
from pgdiagnosis.rules.comparison import Comparison
from pgdiagnosis.rules.suspects import suspects
from pgdiagnosis.sessions import Session, Wait
from pgdiagnosis.withholding import withhold_texts
from pgherd_instance.sampler import crowding, files, metrics, settings
from pgherd_instance.sampler.examination import Examiner
from pgherd_instance.sampler.history import History
from pgherd_instance.sampler.host import ControlGroup, ProcessorTimes, private_memory
from pgherd_instance.sampler.log_forwarder import Events
from pgherd_instance.sampler.planner import Subject
from pgherd_instance.sampler.server import Connection, Unavailable
from pgherd_instance.sampler.settings import Setting
from pgherd_instance.sampler.statements import Statement, Statements
from pgherd_instance.system import disk_space

SIZES_INTERVAL = 300.0
"""Seconds between two readings of the databases' sizes, which visit every file."""


class Recorder:
    """Records the server of the data directory ``data``. ``login`` has the superuser's libpq keywords.

    Other threads read ``snapshot`` and ``active``, and append to ``changes``.
    """

    def __init__(self, data: Path, login: Mapping[str, str], group: ControlGroup, history: History) -> None:
        self._group, self._history, self._lasting = group, history, files.lasting_directory(data)
        self._server = Connection(data, login)
        self._statements, self._examiner = Statements(self._server), Examiner(self._server, login)
        self._processors = ProcessorTimes()
        self._frame, self._began = Frame(0), time.monotonic()
        self._seen: dict[int, Session] = {}
        self._totals: dict[str, float] = {}
        self._settings: dict[str, Setting] = {}
        self._sizes: dict[str, int] = {}
        self._wal_files: metrics.Row = {}
        self._configured, self._sized = 0.0, -SIZES_INTERVAL
        self._kills = group.memory_kills()
        self.snapshot: metrics.Snapshot | None = None
        self.active: Sequence[Session] = ()
        self.changes: deque[Change] = deque()

    @property
    def server(self) -> Connection:
        """The sampler's connection, for other readings in this thread."""
        return self._server

    def sample(self) -> None:
        """Charge the sessions of this second."""
        with contextlib.suppress(Unavailable):
            if self._server.is_open():
                self.active = self._server.read(queries.SESSIONS, list[Session])
                charge(self._frame, self.active)
                self._seen |= {session.pid: session for session in self.active}

    def finish_frame(self, events: Events) -> Frame:
        """Complete, diagnose and store the frame, and start the next one."""
        frame, self._frame = self._frame, Frame(0)
        began, self._began = self._began, time.monotonic()
        frame.end, frame.seconds = round(time.time(), 2), round(self._began - began, 2)
        self._add_events(frame, events)
        try:
            self._add_server(frame)
        except Unavailable:
            # The next increase would cover more than one frame.
            self._totals, self._processors, self._statements = {}, ProcessorTimes(), Statements(self._server)
            self.snapshot, frame.partial = None, True
            last = self._history.last.state if self._history.last else State()
            frame.state = State(last.primary, last.started, locks=frame.state.locks, work_mem=last.work_mem)
        state = frame.state
        state.cpus, state.cpu_limit = len(os.sched_getaffinity(0)), self._group.cpu_limit()
        state.memory_limit, state.memory_used = self._group.memory_limit(), self._group.memory_used()
        state.data_size = sum(self._sizes.values())
        with contextlib.suppress(OSError):
            volume = disk_space.measure(self._lasting.parent)
            state.volume_size, state.volume_used = volume.size, volume.size - volume.free
        if not files.is_enabled("STATEMENT_TEXTS"):
            withhold_texts(frame)
        frame.causes = diagnose(frame, self._history.usual(frame), self._history.changes(frame))
        self._history.add(frame)
        self._seen = {session.pid: session for session in self.active}
        return frame

    def close(self) -> None:
        self._server.close()

    def _add_events(self, frame: Frame, events: Events) -> None:
        frame.changes += events.changes
        frame.changes += [self.changes.popleft() for _ in range(len(self.changes))]
        frame.connects, frame.counters["refused"] = dict(events.connects), events.refused
        frame.failed_logins = dict(events.failed_logins)
        if events.killed and (kills := self._group.memory_kills()) > self._kills:
            self._kills = kills
            use = memory.use_before(crowding.read(self._lasting), frame.end)
            frame.changes += [memory.killed(frame.end, self._seen.get(pid, Session(pid)), use) for pid in events.killed]

    def _add_server(self, frame: Frame) -> None:
        server = self._server.read(queries.SERVER, queries.Server)
        statistics = self._server.read(metrics.query(self._server.major), metrics.Statistics)
        frame.state = server.state(frame.state.locks)
        frame.counters["pool_waiting"] = frame.state.pool.waiting * frame.seconds
        self._add_changes(frame, server)
        totals = {"writes": server.writes, "wal": server.wal, "checkpoints": statistics.bgwriter["checkpoints_req"]}
        totals["transactions"] = sum(row["xact_commit"] + row["xact_rollback"] for row in statistics.databases)
        totals["deadlocks"] = sum(row["deadlocks"] for row in statistics.databases)
        previous, self._totals = self._totals, totals | self._group.throttling()
        frame.partial = not previous
        add(frame.counters, {name: max(0, self._totals[name] - total) for name, total in previous.items()})
        add(frame.counters, self._processors.increase(pid for pid, _, _ in server.clients))
        # A failure of these must not hide locks and waits.
        with contextlib.suppress(Unavailable):
            self._add_plans(frame, self._statements.add_to(frame))
        if time.monotonic() > self._sized + SIZES_INTERVAL:
            # A metric that cannot be read disappears, instead of keeping an old value.
            self._sized, self._wal_files, self._sizes = time.monotonic(), {}, {}
            with contextlib.suppress(Unavailable):
                self._wal_files = self._server.read(metrics.WAL_FILES, metrics.Row)
                self._sizes = self._server.read(metrics.SIZES, dict[str, int])
        self.snapshot = metrics.Snapshot(
            at=frame.end,
            started=server.started,
            statistics=statistics,
            settings=self._settings,
            sizes=self._sizes,
            wal_files=self._wal_files,
            statements=list(self._statements.heaviest()),
            waits={wait.value: frame.waiting(wait) for wait in Wait},
            cores=frame.rate("cpu"),
            memory=sum(private_memory(pid) for pid, _, _ in server.clients),
        )

    def _add_changes(self, frame: Frame, server: queries.Server) -> None:
        last = self._history.last.state if self._history.last else None
        if last and last.started and last.started != server.started:
            frame.changes.append(Change(server.started, "start", "PostgreSQL started"))
        if last and last.started and server.primary and not last.primary:
            frame.changes.append(Change(frame.end, "promotion", "this member became the primary"))
        if server.configured != self._configured:
            before, self._settings = self._settings, self._server.read(settings.QUERY, dict[str, Setting])
            self._configured = server.configured
            frame.changes += settings.changes(before, self._settings, server.configured)

    def _add_plans(self, frame: Frame, counted: Sequence[Statement]) -> None:
        subjects = self._subjects(frame, counted)
        if frame.state.has_spare_connections:
            seen = Comparison(frame, self._history.usual(frame) or Frame(0))
            by_key = {one.key: one for one in subjects}
            suspected = [by_key[suspect.key] for suspect in suspects(seen) if suspect.key in by_key]
            self._examiner.examine(suspected, [one for one in subjects if seen.is_recurring(one.key)])
        frame.state.activity = self._examiner.activity
        for key, work in frame.statements.items():
            work.plan = self._examiner.plans.get(key)

    def _subjects(self, frame: Frame, counted: Sequence[Statement]) -> list[Subject]:
        """Return the heaviest statements first. Constants give the real plan, so a running text is preferred."""
        subjects = {one.key: Subject(one.key, one.database, one.role, (one.text,)) for one in counted}
        for session in self._seen.values():
            key = statement_key(session.database, session.query_id, session.query)
            if key in frame.statements and (key in subjects or frame.statements[key].busy > 1):
                running = [session.query] if len(session.query.encode()) < TRUNCATED else []
                texts = tuple(dict.fromkeys([*running, frame.statements[key].text]))
                subjects[key] = Subject(key, session.database, session.role, texts, is_running=bool(running))
        return sorted(subjects.values(), key=lambda one: -frame.weight(frame.statements[one.key]))[:KEPT_STATEMENTS]
