"""The planner's results: the ordered steps for one cluster, the blocked changes, and status conditions.

Invariant: a plan is plain data, computed from one observation and executed at most once. If execution is interrupted,
the next plan starts from a new observation.

Steps are grouped into one section per concern. If a step fails, the rest of its section and all dependent sections are
skipped, and the others run (spec lifecycle 9.7, rule 4).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import cached_property

from pgherd.api.conditions import ConditionType, Reason
from pgherd.conditions.details import Details
from pgherd.errors import ManifestError
from pgherd.facts.key import Key
from pgherd.plan.steps import Step, Wait

START = "the start of the members"
"""The ``what`` of each obstacle that keeps a cluster without members."""
NEW_TEMPLATE = "the new pod template"
"""The ``what`` of each obstacle that keeps the StatefulSet's pod template as it is."""
ROLE = "role of the cluster"
"""The concern that promotes and demotes the cluster."""


@dataclass(frozen=True)
class Blocked:
    """A desired change that cannot be made now.

    ``because`` gives the reason, and must not contain values that keep changing. ``seconds`` is the time until the next
    check, if no event announces the end. ``alarm`` raises a warning event. ``read_again`` marks an obstacle inside the
    database, which has to be polled. ``needs_user`` marks one that stays until the user fixes it, and
    ``awaits_window`` one that ends with the next maintenance window.
    """

    what: str
    because: str
    seconds: float | None = None
    alarm: bool = False
    read_again: bool = False
    needs_user: bool = False
    awaits_window: bool = False

    def __str__(self) -> str:
        return f"{self.what} is held back: {self.because}"


def describe_blocked(blocked: Iterable[Blocked]) -> str:
    """Describe blocked changes in one message. More than two with the same reason are counted instead of listed."""
    by_reason: dict[str, list[Blocked]] = {}
    for item in blocked:
        by_reason.setdefault(item.because, []).append(item)
    return "; ".join(
        f"{items[0].what} and {len(items) - 1} more are held back: {because}"
        if len(items) > 2
        else "; ".join(map(str, items))
        for because, items in by_reason.items()
    )


@dataclass(frozen=True)
class Section:
    """The steps of one concern, and the concerns that they depend on.

    With ``independent``, a failed step does not stop the following ones. ``fault`` is set, and there are no steps, if
    the concern's objects cannot be built from the manifest and the configuration.
    """

    concern: str
    steps: tuple[Step, ...] = ()
    blocked: tuple[Blocked, ...] = ()
    needs: tuple[str, ...] = ()
    fault: ManifestError | None = None
    independent: bool = False


@dataclass(frozen=True)
class Plan:
    """All sections in the order in which they run."""

    cluster: Key
    sections: tuple[Section, ...] = ()

    @property
    def steps(self) -> Iterator[Step]:
        """Every step except routine ones, first to last."""
        return (step for section in self.sections for step in section.steps if not step.is_routine)

    @cached_property
    def effects(self) -> tuple[Step, ...]:
        """The steps that change something. A converged cluster has none."""
        return tuple(step for step in self.steps if not isinstance(step, Wait))

    @property
    def faults(self) -> tuple[ManifestError, ...]:
        """The errors of the concerns whose objects cannot be built."""
        return tuple(section.fault for section in self.sections if section.fault is not None)

    @property
    def blocked(self) -> tuple[Blocked, ...]:
        """Everything that is held back."""
        return tuple(item for section in self.sections for item in section.blocked)

    @cached_property
    def read_again(self) -> bool:
        """True if the next pass must read the catalogs instead of trusting the last result."""
        return any(step.read_again for step in self.steps) or any(item.read_again for item in self.blocked)

    @cached_property
    def wait(self) -> float | None:
        """Seconds until the next pass if no event arrives; None if the plan waits for nothing."""
        waits = [step.seconds for step in self.steps if isinstance(step, Wait)]
        return min([*waits, *(item.seconds for item in self.blocked if item.seconds is not None)], default=None)


@dataclass(frozen=True)
class DerivedCondition:
    """A status condition. Without ``since``, its transition time is that of the last change of ``status``."""

    type: ConditionType
    status: bool | None
    reason: Reason
    message: str = ""
    since: str = ""
    symptom: str = ""
    """The message without the causes that another condition also gives, if it has any. It is not stored."""
    details: Details = field(default_factory=Details)
