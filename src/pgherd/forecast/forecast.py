"""Predicts all steps of a change, until the cluster converges.

The planner covers one pass, and a pass has at most one step that disturbs clients. The forecast therefore loops: it
plans, applies the steps to the model, lets the model settle, and plans again. The operator takes the same steps in the
real cluster unless something else happens there.

If a plan only waits, the model's clock advances: first by a minute, then to the next maintenance window.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from enum import Enum, auto

import msgspec

from pgherd.api.conditions import ConditionType
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.api.operation import Phase
from pgherd.errors import ManifestError
from pgherd.facts.objects.view import fields
from pgherd.facts.observed import NOT_ASKED, Observed
from pgherd.facts.reports.estimates import estimates_of
from pgherd.facts.unknown import Unknown
from pgherd.fields import copies
from pgherd.forecast.durations import NOTHING_MEASURED, START_OF_A_POD, Durations
from pgherd.forecast.effects import take_effects
from pgherd.forecast.migrations import finish_migrations
from pgherd.forecast.simulation import settle
from pgherd.forecast.world import PASS, World
from pgherd.plan.disturbance import Pass
from pgherd.plan.leadership.candidates import maximum_lag
from pgherd.plan.members.resize import ResizePod
from pgherd.plan.members.rolling_update import trouble_of
from pgherd.plan.operations.steps import StartUpgrade, is_bookkeeping
from pgherd.plan.pair.observation import role_change, source_name
from pgherd.plan.plan import ROLE, Blocked, Plan
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import Apply, Impact, Step, Wait
from pgjobs.remote_access import CLEAR_PASSWORDS

PASSES = 200
"""More passes than any change needs. A forecast that reaches this limit reports it."""
AFTER_OPERATIONS = ("restarts", "rolling update")
"""Concerns that wait while an operation changes the leader or restarts a member."""

COSTS_A_COPY = (Impact.RESTART_REPLICA, Impact.STOP_WRITES, Impact.RESTART_PRIMARY, Impact.SWITCHOVER)
MAY_PAUSE = ("discovery", "node drain", "pods", "resize", "template check", "transfers", ROLE, *AFTER_OPERATIONS)
"""Concerns whose held-back changes can restart the primary or move the lead."""
UPGRADES, POOLERS = "version", "poolers"


@dataclass(frozen=True)
class ForecastStep:
    """A predicted step.

    ``number`` is the pass that takes it, starting at 1. ``seconds`` is its estimated duration, and ``paused`` the part
    of it without writes. ``waits_for`` lists the reasons that block it at first. ``begins`` is the start of the
    maintenance window that this step or an earlier one waits for, or None if it can run immediately.
    """

    number: int
    concern: str
    step: Step
    seconds: float = 0.0
    paused: float = 0.0
    waits_for: tuple[str, ...] = ()
    begins: datetime | None = None


class Members(Enum):
    """The state of the members before a change, and after one that has no step that stops them."""

    RUN = auto()
    START = auto()
    STAY_STOPPED = auto()
    DELETED = auto()
    UNKNOWN = auto()
    """The forecast may lack steps that disturb clients."""


@dataclass(frozen=True)
class Later:
    """The ``changes`` that are held back, and their worst ``impact``. ``pause`` is in seconds; 0 if it is not known."""

    changes: tuple[str, ...] = ()
    impact: Impact = Impact.NONE
    pause: float = 0.0


@dataclass(frozen=True)
class Forecast:
    """The predicted steps, in order.

    ``blocked`` lists the changes that are still held back at the end. ``unforeseen`` describes the gaps in the
    forecast, and is empty if the forecast is complete. ``first_data`` says how a new copy differs from its source.
    """

    steps: tuple[ForecastStep, ...]
    blocked: tuple[Blocked, ...] = ()
    unforeseen: tuple[str, ...] = ()
    first_data: tuple[str, ...] = ()
    members: Members = Members.RUN
    later: Later = Later()
    failures: Mapping[str, str] = field(default_factory=dict)
    """The message of each operation that has failed by the end."""
    refusal: str = ""
    """Why the previewed request would have no effect."""
    dropped_tenants: int = 0
    """Number of tenants whose database is dropped. Their steps are planned elsewhere."""
    for_branches: tuple[str, ...] = ()
    """The edit's effects on templates and branches, whose steps are planned there too."""

    @property
    def changes(self) -> tuple[ForecastStep, ...]:
        """The steps shown to users: all except status updates of operations."""
        return tuple(item for item in self.steps if not is_bookkeeping(item.step))

    @property
    def notes(self) -> tuple[str, ...]:
        """Notes on the steps, without duplicates."""
        resizes = (item.step for item in self.steps if isinstance(item.step, ResizePod))
        return (*self.first_data, *self.for_branches, *dict.fromkeys(note for step in resizes for note in step.notes))

    @property
    def seconds(self) -> float:
        """Estimated total duration, excluding the wait for a maintenance window."""
        return sum(item.seconds for item in self.steps)

    @property
    def write_pause(self) -> float:
        """Estimated total seconds without writes."""
        return sum(item.paused for item in self.steps)


def forecast(
    observed: Observed,
    config: OperatorConfiguration,
    now: datetime,
    measured: Durations = NOTHING_MEASURED,
    checkpoint: Callable[[], None] = lambda: None,
) -> Forecast:
    """Forecast from one observation, whose manifest may have been edited. ``now`` is in UTC.

    ``checkpoint`` is called before each pass, and may raise to end the forecast. Raises ManifestError when the manifest
    cannot be used.
    """
    if isinstance(observed.manifest, ManifestError):
        raise observed.manifest
    if not isinstance(observed.manifest, Postgresql):
        return Forecast(())
    ahead = until_settled(World(observed, observed.manifest, config, now), measured, checkpoint)
    return replace(ahead, first_data=_first_data_notes(observed, observed.manifest, config))


def until_settled(
    world: World, measured: Durations = NOTHING_MEASURED, checkpoint: Callable[[], None] = lambda: None
) -> Forecast:
    """Plan and simulate until nothing is left to do. Leaves ``world`` in its final state."""
    steps: list[ForecastStep] = []
    estimates = estimates_of([one.member for one in world.observed.instances if one.member])
    measured = measured.at_least(estimates)
    begin, demotion = world.observed, _unknown_demotion(world)
    unforeseen = [*_unknown(begin), *demotion]
    is_known = not demotion and not (begin.instances and isinstance(begin.patroni, Unknown))
    waiting = _Waiting(_unhealthy(world.observed))
    world.observed = _begun(world.observed, world.now)
    finish_migrations(world)
    plan = Plan(world.observed.key)
    for number in range(1, PASSES + 1):
        checkpoint()
        this = Pass.of(world.cluster)
        plan = plan_cluster(this)
        waiting.note(plan, this.disturbing_operation())
        taken = [
            ForecastStep(number, section.concern, step, measured.seconds_of(step), measured.pause_of(step))
            for section in plan.sections
            for step in section.steps
            if not step.is_routine and not isinstance(step, Wait)
        ]
        before = {instance.uid for instance in world.observed.instances}
        # Routine steps are not shown, but later plans depend on them.
        take_effects(world, [step for section in plan.sections for step in section.steps])
        settle(world)
        moved = world.observed is not this.observed
        if any(instance.uid not in before for instance in world.observed.instances):
            copying = estimates.restore if len(world.observed.instances) > len(before) else 0
            taken = [_with_start(item, measured.of_kind(START_OF_A_POD) + copying) for item in taken]
        steps += [waiting.explain(item) for item in taken]
        if moved or taken:
            world.now += max(PASS, timedelta(seconds=sum(item.seconds for item in taken)))
        elif not waiting.let_time_pass(world, plan):
            break
    else:
        unforeseen.append(f"the forecast does not converge; after {PASSES} passes the next step is: {_next(plan)}")
        is_known = False
    return Forecast(
        tuple(steps),
        (*waiting.blocked, *_pending_operations(world.observed)),
        tuple(unforeseen),
        members=_members(begin, world.observed) if is_known and not plan.faults else Members.UNKNOWN,
        later=_later(world, waiting, measured),
        failures=_failures(world.observed),
    )


def _members(begin: Observed, end: Observed) -> Members:
    if begin.instances:
        return Members.RUN
    return Members.START if end.instances else Members.STAY_STOPPED


def _failures(observed: Observed) -> dict[str, str]:
    failed = (one for one in observed.operations or () if one.status.phase == Phase.FAILED)
    return {operation.metadata.name: operation.status.message for operation in failed}


def _later(world: World, waiting: _Waiting, measured: Durations) -> Later:
    """Estimate the effect of what is held back. Its steps cannot be planned while the obstacle exists."""
    settings = (fault.path for fault in world.context.verdicts.refused_settings)
    held = (*waiting.blocked, *_pending_operations(world.observed))
    changes = tuple(dict.fromkeys((*(item.what for item in held), *settings)))
    pending = [one for one in world.observed.operations or () if one.status.phase == Phase.PENDING]
    if changes and world.cluster.stops and world.observed.instances:
        return Later(changes, Impact.NO_MEMBERS)
    if UPGRADES in waiting.concerns:
        return Later(changes, Impact.RESTART_PRIMARY, measured.pause_of_kind(StartUpgrade.__name__))
    if waiting.concerns.intersection(MAY_PAUSE) or any(one.kind.disturbs for one in pending):
        return Later(changes, Impact.RESTART_PRIMARY)
    return Later(changes, Impact.POOLER if POOLERS in waiting.concerns else Impact.NONE)


@dataclass
class _Waiting:
    """Tracks the reasons why upcoming steps wait.

    ``unhealthy`` maps each member that was unhealthy at the start to a message. The model heals members immediately,
    but the real operator waits for them before it takes down a healthy one. ``begins`` is the last window opening that
    the clock was advanced to.
    """

    unhealthy: dict[str, str]
    reasons: dict[str, dict[str, None]] = field(default_factory=dict)
    begins: datetime | None = None
    blocked: tuple[Blocked, ...] = ()
    concerns: frozenset[str] = frozenset()
    """The concerns of ``blocked``."""
    rested: bool = False
    in_vain: bool = False

    def note(self, plan: Plan, operation: str) -> None:
        """Remember what is held back in this pass, by concern."""
        for section in plan.sections:
            for blocked in section.blocked:
                self.reasons.setdefault(section.concern, {})[blocked.because] = None
        for concern in AFTER_OPERATIONS if operation else ():
            self.reasons.setdefault(concern, {})[f"PostgresOperation {operation} goes first"] = None

    def explain(self, item: ForecastStep) -> ForecastStep:
        """Attach the reasons that have blocked the step's concern so far."""
        self.rested = self.in_vain = False
        reasons = self.reasons.pop(item.concern, {})
        if item.step.impact in COSTS_A_COPY:
            self.unhealthy.pop(item.step.subject.removeprefix("Pod/"), None)
            reasons |= dict.fromkeys(self.unhealthy.values())
            self.unhealthy.clear()
        return replace(item, waits_for=tuple(reasons), begins=self.begins)

    def let_time_pass(self, world: World, plan: Plan) -> bool:
        """Advance the clock by one pass, or else to the next deadline. Return False if waiting does not help."""
        if not self.rested and any(isinstance(step, Wait) for step in plan.steps):
            world.now += PASS
            self.rested = True
            return True
        times = [blocked.seconds for blocked in plan.blocked if blocked.seconds is not None]
        if not self.in_vain:
            self.blocked = plan.blocked
            self.concerns = frozenset(section.concern for section in plan.sections if section.blocked)
        if self.in_vain or not times:
            return False
        world.now += timedelta(seconds=min(times))
        self.begins, self.in_vain = world.now, True
        return True


def _with_start(item: ForecastStep, seconds: float) -> ForecastStep:
    """Attribute the start-up time of new members to the step that wrote the StatefulSet."""
    if isinstance(item.step, Apply) and item.step.manifest["kind"] == "StatefulSet":
        return replace(item, seconds=seconds)
    return item


def _begun(observed: Observed, now: datetime) -> Observed:
    """Set the Progressing condition, as the operator does with the first step of a change."""
    resource = observed.resource
    if resource is None or resource.true_since(ConditionType.PROGRESSING) is not None:
        return observed
    status = fields(resource.status) if bytes(resource.status).startswith(b"{") else {}
    others = [one for one in status.get("conditions") or () if one.get("type") != ConditionType.PROGRESSING]
    condition = {"type": "Progressing", "status": "True", "lastTransitionTime": now.isoformat()}
    changed = msgspec.Raw(msgspec.json.encode({**status, "conditions": [*others, condition]}))
    return replace(observed, resource=msgspec.structs.replace(resource, status=changed))


def _unhealthy(observed: Observed) -> dict[str, str]:
    """Describe unhealthy and lagging members. The wording matches the planner's, so duplicates collapse."""
    leader, patroni = observed.leader, observed.patroni
    if isinstance(patroni, Unknown) or leader is None or leader.member is None:
        return {}
    timeline, limit = leader.member.timeline, maximum_lag(patroni.dynamic)
    sentences = {}
    for instance in observed.instances:
        if not instance.is_healthy:
            sentences[instance.name] = f"{instance.name} is not healthy{trouble_of(instance)}"
        elif instance is not leader and not instance.follows(timeline, limit):
            sentences[instance.name] = f"{instance.name} has not caught up with {leader.name}"
    return sentences


def _next(plan: Plan) -> str:
    return plan.effects[0].describe() if plan.effects else "none, and the members do not settle"


def _unknown(observed: Observed) -> list[str]:
    sentences = []
    if isinstance(observed.patroni, Unknown) and observed.instances:
        sentences.append(f"Patroni does not answer ({observed.patroni.reason}): restarts and switchovers are not known")
    if isinstance(observed.catalogs, Unknown) and observed.catalogs is not NOT_ASKED and observed.instances:
        sentences.append(f"the database cannot be read ({observed.catalogs.reason}): roles and databases are not known")
    return sentences


def _unknown_demotion(world: World) -> list[str]:
    """The planner holds a demotion back if the source does not answer. The operator may reach it all the same."""
    observed, context = world.observed, world.cluster.context
    change = role_change(observed, context)
    if change is None or change.promotes or not change.host or not isinstance(observed.source, Unknown):
        return []
    name = source_name(observed, context)
    return [f"{name} does not answer this preview. If it answers the operator and follows, writes stop at once"]


def _pending_operations(observed: Observed) -> list[Blocked]:
    """List operations that cannot start, such as unapproved ones. Upgrades are reported by their own concern."""
    return [
        Blocked(f"{operation.spec.action} ({operation.metadata.name})", operation.status.message)
        for operation in observed.operations or ()
        if operation.status.phase == Phase.PENDING and operation.spec.action != "Upgrade"
    ]


def _first_data_notes(observed: Observed, manifest: Postgresql, config: OperatorConfiguration) -> tuple[str, ...]:
    """Return one note for a new clone, standby or recovery. A cluster with members or volumes has its data already.

    The note says what differs from the source of that data.
    """
    if observed.instances or observed.claims:
        return ()
    spec, lost = manifest.spec, (copies.EMPTY_UNLOGGED, copies.NEW_SLOTS, copies.NEW_PASSWORDS)
    is_spilo = copies.is_spilo(spec.docker_image or config.docker_image or "")
    if manifest.is_standby:
        sentences = ["At its promotion, this standby differs from its source.", *lost]
    elif spec.clone is not None and spec.clone.cluster:
        sentences = [f"This clone differs from {spec.clone.cluster}.", *lost]
        sentences.append("Spilo turns nothing off in a copy." if is_spilo else copies.TURNED_OFF)
        if not is_spilo and any(entry.get("name") == CLEAR_PASSWORDS for entry in spec.env or ()):
            sentences.append(copies.NO_OTHER_PASSWORDS)
    elif spec.backup is not None and spec.backup.recover and not is_spilo:
        sentences = ["If an earlier cluster has left an archive, its data is recovered.", *lost]
        sentences.append(copies.DISABLED_SUBSCRIPTIONS)
    else:
        return ()
    return (" ".join(sentences),)
