"""Frames: everything that is known about a server during one interval.

Invariant: consecutive frames can be merged. Sums are added, and the :class:`State` is that of the last frame. So ten
seconds, a minute and "the usual" all have the same type.
"""

from __future__ import annotations

from collections.abc import Mapping, MutableMapping, Sequence
from typing import ClassVar, Literal

from msgspec import Struct, field
from msgspec.structs import replace

from pgdiagnosis.activity import Activity
from pgdiagnosis.causes import Cause, Change
from pgdiagnosis.plans import Plan
from pgdiagnosis.sessions import Session
from pgjobs.values import UnixTime

KEPT_STATEMENTS = 30
BY_NAME = ("connects", "roles", "applications", "failed_logins")
"""The counts of a frame whose keys come from clients."""
SPARE_CONNECTIONS = 5
"""Free connections that an examination leaves to clients."""


class Work(Struct, omit_defaults=True):
    """One statement during a frame.

    ``busy`` and ``blocked`` count samples of sessions that ran it, without and with a wait for a lock or a commit.
    ``longest`` is the longest running time seen. The other figures come from pg_stat_statements, which counts only
    finished calls, including their triggers and functions. ``blocks`` are all that they touched, ``read`` those from
    outside ``shared_buffers``, and ``temporary`` those written to files. ``wal`` is bytes, and ``compiling`` the
    seconds of JIT. ``events`` counts samples by wait event.
    """

    SUMS: ClassVar = (
        "busy", "blocked", "calls", "seconds", "rows", "read", "temporary", "wal", "blocks", "compiling",
    )  # fmt: skip

    text: str = ""
    database: str = ""
    application: str = ""
    busy: float = 0
    blocked: float = 0
    longest: float = 0
    calls: float = 0
    seconds: float = 0
    rows: float = 0
    read: float = 0
    temporary: float = 0
    wal: float = 0
    plan: Plan | None = None
    role: str = ""
    blocks: float = 0
    compiling: float = 0
    events: dict[str, float] = {}

    @property
    def client(self) -> str:
        """The application, or else the role: only samples name the application, and they miss quick statements."""
        return self.application or self.role or "an unnamed client"

    @property
    def mean(self) -> float:
        """Seconds per call. If no call has finished, the longest running time."""
        return self.seconds / self.calls if self.calls else self.longest

    def per_call(self, total: float) -> float:
        return total / self.calls if self.calls else 0.0

    def scaled(self, factor: float) -> Work:
        """Return a copy with all sums multiplied and rounded."""
        sums = {name: round(getattr(self, name) * factor, 4) for name in self.SUMS}
        return replace(self, **sums, events={event: round(count * factor, 4) for event, count in self.events.items()})

    def add(self, later: Work) -> None:
        """Add a later interval. The earlier plan stays, because a new plan is compared with it."""
        for name in self.SUMS:
            setattr(self, name, getattr(self, name) + getattr(later, name))
        add(self.events, later.events)
        self.longest = max(self.longest, later.longest)
        self.text, self.application = later.text or self.text, later.application or self.application
        self.role = later.role or self.role
        self.plan = self.plan if self.plan and self.plan.outline else later.plan


class Blocker(Struct, omit_defaults=True):
    """A session that others wait for. ``waiting`` counts their samples, and ``victim`` is one of them.

    ``behind`` is the session that the blocker itself waits for. It has ``ended`` if it no longer blocks in the frame's
    last sample.
    """

    session: Session
    victim: Session
    waiting: float = 0
    behind: Session | None = None
    ended: bool = False


class Connections(Struct, frozen=True):
    """The number of sessions of one application in one state."""

    application: str
    state: str
    count: int


class Standby(Struct, frozen=True):
    """A synchronous standby. The lags are the seconds until it has written and flushed WAL."""

    name: str
    write_lag: float = 0
    flush_lag: float = 0


class Pool(Struct, frozen=True, omit_defaults=True):
    """Clients that wait in the poolers, their longest wait in seconds, and the poolers' busy server connections.

    ``keeps_sessions`` is true in session mode, where each connected client has one of those.
    """

    waiting: int = 0
    longest: float = 0
    servers: int = 0
    keeps_sessions: bool = False


class Horizon(Struct, frozen=True):
    """Something other than a session that keeps dead rows from vacuum. ``age`` is in transactions."""

    kind: Literal["slot", "prepared", "standby"]
    name: str
    age: int
    database: str = ""
    active: bool = False


class State(Struct):
    """The server at the end of a frame.

    ``connection_limit`` excludes reserved connections. ``oldest`` holds the oldest snapshot. ``locks`` are the sessions
    that block or are blocked. ``cpu_limit`` and ``memory_limit`` are 0 without a limit. ``horizon`` is present if it is
    older than any session's snapshot. ``activity`` is read only for databases with a suspect statement. The bytes of
    the volume, of all databases and of the memory in use are 0 if they are not known.
    """

    primary: bool = True
    started: UnixTime = 0
    connection_limit: int = 0
    connections: tuple[Connections, ...] = ()
    oldest: Session | None = None
    standbys: tuple[Standby, ...] = ()
    pool: Pool = Pool()
    locks: tuple[Session, ...] = ()
    cpus: float = 0
    cpu_limit: float = 0
    memory_limit: int = 0
    work_mem: int = 0
    major: int = 0
    horizon: Horizon | None = None
    activity: dict[str, Activity] = {}
    volume_size: int = 0
    volume_used: int = 0
    data_size: int = 0
    memory_used: int = 0

    @property
    def connected(self) -> int:
        return sum(group.count for group in self.connections)

    @property
    def has_spare_connections(self) -> bool:
        return self.connected + SPARE_CONNECTIONS <= self.connection_limit


class Frame(Struct, omit_defaults=True):
    """An interval of ``seconds`` that ends at ``end``, in which the sessions were read ``samples`` times.

    ``waits`` counts samples of sessions by :class:`~pgdiagnosis.sessions.Wait`. ``connects`` counts new connections by
    application. ``roles`` and ``applications`` count the same samples as ``waits``. ``causes`` is the diagnosis made at
    that time. ``counters`` has the increase of:

    * ``transactions``: all that ended; ``writes``: those that wrote; ``deadlocks``
    * ``wal``: bytes; ``checkpoints``: those forced by WAL or requested
    * ``cpu``, ``cpu_queue``: seconds in which sessions ran, and were ready to run but did not
    * ``periods``, ``throttled``: scheduler periods, and those in which the CPU limit stopped the container
    * ``refused``: connections refused for lack of slots; ``pool_waiting``: seconds that clients waited in poolers

    ``failed_logins`` counts the other refused connections, by role and reason.
    """

    end: float
    seconds: float = 0
    samples: int = 0
    waits: dict[str, float] = {}
    statements: dict[str, Work] = {}
    blockers: dict[int, Blocker] = {}
    counters: dict[str, float] = {}
    connects: dict[str, float] = {}
    changes: list[Change] = []
    state: State = field(default_factory=State)
    causes: tuple[Cause, ...] = ()
    partial: bool = False
    """True if the counters are missing, as in the first frame after connecting."""
    roles: dict[str, float] = {}
    applications: dict[str, float] = {}
    failed_logins: dict[str, float] = {}

    @property
    def start(self) -> float:
        return self.end - self.seconds

    @property
    def load(self) -> float:
        """Average number of busy or waiting sessions."""
        return self.sessions(sum(self.waits.values()))

    def sessions(self, samples: float) -> float:
        """Convert a count of samples to an average number of sessions."""
        return samples / self.samples if self.samples else 0.0

    def waiting(self, wait: str) -> float:
        """Return the average number of sessions in a class of waits."""
        return self.sessions(self.waits.get(wait, 0))

    def per_second(self, total: float) -> float:
        return total / self.seconds if self.seconds else 0.0

    def rate(self, counter: str) -> float:
        return self.per_second(self.counters.get(counter, 0))

    def weight(self, work: Work) -> float:
        """Return the average number of sessions in a statement. Samples miss quick calls, and counters long ones."""
        return max(self.sessions(work.busy + work.blocked), self.per_second(work.seconds))


def merged(frames: Sequence[Frame]) -> Frame:
    """Merge frames, oldest first. The result has the causes of the worst frame, with its locks, and no blockers."""
    worst = max(reversed(frames), key=lambda frame: sum(cause.sessions for cause in frame.causes))
    total = Frame(frames[-1].end, state=replace(frames[-1].state, locks=worst.state.locks), causes=worst.causes)
    total.partial = all(frame.partial for frame in frames)
    for frame in frames:
        total.seconds += frame.seconds
        total.samples += frame.samples
        total.changes += frame.changes
        for name in ("waits", "counters", *BY_NAME):
            add(getattr(total, name), getattr(frame, name))
        for key, work in frame.statements.items():
            total.statements.setdefault(key, Work(database=work.database)).add(work)
    return total


def trimmed(frame: Frame, statements: int = KEPT_STATEMENTS) -> Frame:
    """Keep only the heaviest statements and the most frequent names, to bound the size."""
    heaviest = sorted(frame.statements.items(), key=lambda item: -frame.weight(item[1]))[:statements]
    names = {name: dict(sorted(getattr(frame, name).items(), key=lambda one: -one[1])[:statements]) for name in BY_NAME}
    kept = {key: work.scaled(1) for key, work in heaviest}
    counters = {name: round(value, 3) for name, value in frame.counters.items() if value}
    return replace(frame, statements=kept, counters=counters, **names)


def add(totals: MutableMapping[str, float], amounts: Mapping[str, float]) -> None:
    """Add each amount to the total of the same name."""
    for name, amount in amounts.items():
        totals[name] = totals.get(name, 0) + amount
