"""The history of one cluster: immutable data with times in UTC, stored as JSON."""

from __future__ import annotations

from datetime import datetime
from enum import StrEnum
from typing import Any

import msgspec

from pgherd.facts.objects.differences import Difference
from pgherd.plan.steps import Impact

REQUESTED = "Patroni's API"
"""``Cause.by`` of a leader change that a client asked Patroni for, as ``patronictl switchover`` does."""
FORCED = "a request to Patroni's API"
"""``Cause.by`` of a failover that a client asked Patroni for. Unlike a switchover, it may lose commits and slots."""
_QUIET = frozenset({Impact.NONE, Impact.RELOAD})
_STOPS_WRITES = frozenset(impact for impact in Impact if impact.pauses_writes)


class Origin(StrEnum):
    """Kind of cause of an entry."""

    CREATION = "creation"
    MANIFEST = "manifest"
    CONFIGURATION = "configuration"
    OPERATION = "operation"
    """A ``PostgresOperation`` requested it."""
    FAILOVER = "failover"
    """Patroni chose another leader by itself."""
    OBSERVATION = "observation"
    """The cluster drifted from the desired state. The steps give the details."""


class Edit(msgspec.Struct, frozen=True, omit_defaults=True):
    """One intent of a manifest, such as to ``add`` each ``user`` in ``names``, and ``more`` that are not named.

    Without a ``noun``, the names are fields or parameters. Words are no enums, so that a later release can add some.
    """

    verb: str
    noun: str = ""
    names: tuple[str, ...] = ()
    more: int = 0
    value: str = ""


class Request(msgspec.Struct, frozen=True, omit_defaults=True):
    """An operation. ``succeeded`` is None until it has finished, with ``result`` as its message."""

    action: str
    arguments: dict[str, str] = {}
    succeeded: bool | None = None
    result: str = ""
    waited: float | None = None
    """Longest wait of a client for the locks of a migration, in seconds; None if not measured."""


class Cause(msgspec.Struct, frozen=True, omit_defaults=True):
    """One cause of an entry.

    ``by`` is the field manager (``kubectl-edit``) and ``at`` the time of its write; either may be unknown. ``changes``
    contains no secrets. For a failover it has the old and the new leader, if both are known.
    """

    origin: Origin
    changes: tuple[Difference, ...] = ()
    by: str = ""
    at: datetime | None = None
    note: str = ""
    """Additional text, such as the name of an operation or the description of a failover."""
    edits: tuple[Edit, ...] = ()
    request: Request | None = None

    @property
    def led_before(self) -> bool:
        """True if the leader stopped and then became the leader again."""
        return self.origin is Origin.FAILOVER and any(change.old == change.new for change in self.changes)


class RecordedStep(msgspec.Struct, frozen=True, omit_defaults=True):
    """A step in the history.

    * ``what``, ``why``, ``kind``, ``impact``: its description, reason, class name and expected effect on clients.
    * ``only``: the target's uid or start time, which distinguishes steps with the same description.
    * ``alike``: the number of further steps of this kind that started with it.
    * ``ended``: it has taken effect. If false in a closed entry, another change came first.
    * ``seconds``, ``paused``: its duration and its write pause; None if not measured.
    * ``failed``: the first error.
    """

    what: str
    why: str
    kind: str
    began: datetime
    impact: str = "none"
    only: str = ""
    alike: int = 0
    ended: bool = False
    seconds: float | None = None
    paused: float | None = None
    failed: str = ""

    @property
    def identity(self) -> tuple[str, str]:
        """Key that stays the same when the step is planned again."""
        return self.what, self.only

    @property
    def noticeable(self) -> bool:
        """True if the step was expected to disturb clients."""
        return self.impact not in _QUIET

    @property
    def moves_leader(self) -> bool:
        """True if the step pauses writes or moves them to another member."""
        return self.impact in _STOPS_WRITES


class Entry(msgspec.Struct, frozen=True, omit_defaults=True):
    """One change from its cause to its end.

    ``forecast`` lists the predicted steps that disturb clients, and is None if the change was not requested or
    could not be forecast.
    ``waiting`` lists the changes that were still held back at the end.
    """

    number: int
    began: datetime
    causes: tuple[Cause, ...] = ()
    steps: tuple[RecordedStep, ...] = ()
    forecast: tuple[str, ...] | None = None
    waiting: tuple[str, ...] = ()
    ended: datetime | None = None

    @property
    def failed_over(self) -> bool:
        """True if Patroni failed over during this entry."""
        return any(cause.origin is Origin.FAILOVER for cause in self.causes)

    @property
    def created(self) -> bool:
        """True if this entry created the cluster, so there were no clients yet."""
        return any(cause.origin is Origin.CREATION for cause in self.causes)

    @property
    def requests(self) -> tuple[Request, ...]:
        """The operations among the causes."""
        return tuple(cause.request for cause in self.causes if cause.request)

    @property
    def in_progress(self) -> bool:
        """True if work remains. The end of quiet steps is stored late, so their operations' results count too."""
        is_answered = bool(self.requests) and all(request.succeeded is not None for request in self.requests)
        return self.ended is None and not (is_answered and not any(step.noticeable for step in self.steps))

    @property
    def waited(self) -> float | None:
        """Longest wait of a client for a migration, in seconds; None if a migration did not measure it."""
        return next((request.waited for request in self.requests if request.action == "Migrate"), 0)

    @property
    def noticed(self) -> bool:
        """True if the entry has a failover, a step that disturbs clients, or a migration that made them wait."""
        return self.failed_over or bool(self.waited) or any(step.noticeable for step in self.steps)

    @property
    def stopped(self) -> bool:
        """True if the entry left the cluster without members."""
        return any(step.impact == Impact.NO_MEMBERS for step in self.steps)

    @property
    def paused_at_least(self) -> float:
        """Total seconds of the pauses that were measured."""
        return sum(step.paused or 0 for step in self.steps)

    @property
    def paused(self) -> float | None:
        """Total seconds without writes; None if a possible pause was not measured."""
        if self.failed_over:
            return None
        pauses = [step.paused for step in self.steps if step.moves_leader or step.paused is not None]
        return None if None in pauses else sum(pause for pause in pauses if pause is not None)


class Ledger(msgspec.Struct, frozen=True, omit_defaults=True):
    """The most recent ``entries``, oldest first. The last one may be open. ``number`` is the next entry's number.

    ``spec``, ``generation`` and ``settings`` are the manifest and operator configuration last reconciled, with secrets
    redacted. ``timeline`` is the latest known timeline, and ``leader`` its primary; both are unset until a primary has
    answered. ``requested`` is when that primary was last seen with a request to hand over. If that was a failover,
    ``failover_to`` is its candidate. ``deferred`` has the changes of the configuration whose steps wait for other
    clusters or for a maintenance window.
    """

    number: int = 1
    entries: tuple[Entry, ...] = ()
    spec: dict[str, Any] = {}
    generation: int = 0
    settings: dict[str, Any] = {}
    timeline: int = 0
    leader: str = ""
    requested: datetime | None = None
    failover_to: str = ""
    deferred: tuple[Cause, ...] = ()

    @property
    def open(self) -> Entry | None:
        """The entry that is in progress, if any."""
        return self.entries[-1] if self.entries and self.entries[-1].ended is None else None
