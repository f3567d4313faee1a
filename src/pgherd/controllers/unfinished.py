"""Tracks which clusters have a change in progress between passes.

A change takes many short passes, and the queue may be empty in between. Each pass records here whether its cluster is
still waiting. The notes affect no decision; they only serve :mod:`pgherd.server.zalando_api.workers`.

A permanent failure ends the work, as in the Zalando operator. The status gives the reason.
"""

from __future__ import annotations

import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

from pgherd.controllers.report import is_transient
from pgherd.controllers.schedule import PassEnd, may_hear_late
from pgherd.errors import PgherdError
from pgherd.facts.key import Key
from pgherd.plan.steps import Wait
from pgherd.planning.passes import PlannedPass


class Note(NamedTuple):
    """Progress of one cluster, in Unix times.

    The work began at ``since`` and last advanced at ``moved``. Its effect is not visible before ``until``, because
    members load a new configuration one by one. ``open`` is True if the last pass left work.
    """

    generation: int
    since: float
    moved: float
    until: float = 0.0
    open: bool = True


def is_unfinished(planned: PlannedPass, end: PassEnd) -> bool:
    """True if the cluster needs another pass before it counts as done."""
    if end.errors:
        return all_transient(end.errors)
    return end.changed or may_hear_late(planned, end) or any(planned.plan.steps) or planned.unsettled


def all_transient(errors: Iterable[PgherdError]) -> bool:
    """True if all errors are transient."""
    return all(is_transient(error) for error in errors)


def unseen_for(planned: PlannedPass, end: PassEnd) -> float:
    """Seconds until the effect of what was just done shows: the plan itself waits for it."""
    return max((step.seconds for step in planned.plan.steps if isinstance(step, Wait)), default=0.0) * end.changed


@dataclass(frozen=True)
class Unfinished:
    """Clusters with their notes."""

    notes: dict[Key, Note] = field(default_factory=dict)

    def follow(self, planned: PlannedPass, end: PassEnd) -> None:
        """Take note of how a pass ended."""
        key, resource = planned.observed.key, planned.observed.resource
        if is_unfinished(planned, end):
            generation = resource.metadata.generation if resource is not None else 0
            self.note(key, generation, moved=end.changed, unseen=unseen_for(planned, end))
        elif end.errors or resource is None:
            self.evict(key)
        else:
            self.rest(key)

    def note(self, key: Key, generation: int, *, moved: bool, unseen: float = 0.0) -> None:
        """Mark the cluster unfinished. ``moved``: this pass ran a step, whose effect shows after ``unseen`` seconds."""
        now = time.time()
        previous = self.notes.get(key) or Note(generation, now, now)
        if previous.until < now and not previous.open:
            previous = Note(generation, now, now)
        changed = moved or previous.generation != generation
        until = max(previous.until, now + unseen)
        self.notes[key] = Note(generation, previous.since, now if changed else previous.moved, until)

    def rest(self, key: Key) -> None:
        """The last pass found nothing left to do."""
        note = self.notes.get(key)
        if note is not None:
            self.notes[key] = note._replace(open=False)

    def evict(self, key: Key) -> None:
        """The cluster is gone, or its change has failed for good."""
        self.notes.pop(key, None)

    def since(self, key: Key, patience: float) -> float | None:
        """When the work on a cluster began; None when it is done, or when nothing moved for ``patience`` seconds."""
        note, now = self.notes.get(key), time.time()
        if note is None or (now >= note.until and not (note.open and now - note.moved <= patience)):
            return None
        return note.since
