"""An operator that is interrupted at any call reaches the same state as an uninterrupted one, and does no harm.

Each scenario first runs undisturbed, which gives the number of effect calls and the final state. It then runs again for
each call and each kind of interruption (``deaths.py``). Every run must reach that state and keep the invariants
of ``watcher.py``.

``pytest --exhaustive`` runs all of them. An ordinary run takes a few calls, different in each scenario.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping
from pathlib import Path

import pytest

from tests.support.suite.tiers import is_exhaustive
from tests.system.crash.deaths import effect_at
from tests.system.crash.scenarios import SCENARIOS, Scenario
from tests.system.crash.stage import RESOURCES, Run, Stage, passwords, stage

INTERRUPTIONS = ("dies before", "dies after", "cut before", "cut after", "409", "429", "500", "503")
FEW = {"dies before": 1, "dies after": 1}
"""The number of calls per scenario at which an ordinary run injects a fault."""
HARMLESS = {"annotations", "certificate", "new user", "scale with a pooler", "grow"}
"""Scenarios that remove and restart no member."""

pytestmark = [pytest.mark.system, pytest.mark.timeout(3600)]


@pytest.fixture
async def platform(tmp_path: Path) -> AsyncIterator[Stage]:
    async with stage(tmp_path) as made:
        yield made


def points(total: int, what: str, name: str) -> Iterator[int]:
    """Return the numbers of the effect calls to interrupt, counted from 1."""
    if is_exhaustive():
        yield from range(1, total + 1)
        return
    count = FEW[what]
    first = sum((name + what).encode()) % total
    for index in range(count):
        yield (first + index * max(1, total // count)) % total + 1


def differences(is_: Mapping[str, str], desired: Mapping[str, str]) -> list[str]:
    """Return the differences between two snapshots."""
    paths = sorted(is_.keys() | desired.keys())
    return [f"{path}: {is_.get(path)} ≠ {desired.get(path)}" for path in paths if is_.get(path) != desired.get(path)]


async def perform(where: Stage, scenario: Scenario, what: str = "", at: int = 0) -> tuple[Run, list[str]]:
    """Run a scenario once."""
    run = where.run(**scenario.options)
    await scenario.prepare(run)
    drawn = passwords(run)
    effects = await run.operate(scenario.done(run), what, at)
    interruption = f"{scenario.name}: {what} {at} ({effect_at(effects, at)})"
    assert where.watcher.violations == [], interruption
    scenario.check(run)
    if scenario.change is not None:
        assert passwords(run).items() >= drawn.items(), interruption
    return run, effects


def marks_of(name: str) -> list[pytest.MarkDecorator]:
    """Give each scenario its own group. On one worker, all interruptions would take an hour."""
    group = pytest.mark.xdist_group(f"crash-{name.replace(' ', '-')}")
    return [group, pytest.mark.long] if name in HARMLESS else [group]


@pytest.mark.sampled
@pytest.mark.parametrize(
    "kinds", [(what,) for what in INTERRUPTIONS] if is_exhaustive() else [tuple(FEW)], ids=", ".join
)
@pytest.mark.parametrize("name", [pytest.param(name, marks=marks_of(name)) for name in SCENARIOS])
async def test_interrupted_anywhere(platform: Stage, name: str, kinds: tuple[str, ...]) -> None:
    """Each interrupted run ends like the uninterrupted one, which all kinds of interruption share."""
    scenario = SCENARIOS[name]
    run, effects = await perform(platform, scenario)
    desired = run.picture(scenario.twice)
    assert len(effects) > 1
    run.forget()
    for what, at in [(kind, point) for kind in kinds for point in points(len(effects), kind, name)]:
        run, met = await perform(platform, scenario, what, at)
        where = f"{name}: {what} {at} ({effect_at(met, at)})"
        assert differences(run.picture(scenario.twice), desired) == [], where
        run.forget()


async def test_a_start_with_nothing_to_do_writes_nothing(platform: Stage) -> None:
    run = platform.run()
    run.create()
    await run.operate(run.settled)
    assert await run.operate(run.settled) == []


async def test_a_pending_restart_that_the_leader_reports_late(platform: Stage) -> None:
    """A member records a pending restart on its pod. That triggers a pass before the leader knows of the restart."""
    run = platform.run()
    run.create()
    await run.operate(run.settled)
    known = run.settled_again()
    woken = False

    def done() -> bool:
        nonlocal woken
        quiet = run.queue is not None and not (len(run.queue) or run.queue.busy or run.queue.later)
        if not woken and quiet and known():
            woken = True
            run.group.members["acid-demo-0"].started, run.group.behind = "99", 1
            told = {"metadata": {"annotations": {"status": '{"pending_restart": true}'}}}
            platform.cluster.api.patch("pods", run.namespace, "acid-demo-0", told)
        return woken and bool(run.group.restarts)

    await run.operate(done)
    assert run.group.restarts == ["acid-demo-0"]


@pytest.mark.long
async def test_restarts_without_effect_end(platform: Stage) -> None:
    run = platform.run()
    run.create()
    await run.operate(run.settled)
    run.group.keeps_values = True
    run.change(postgresql={"parameters": {"max_connections": "177"}})
    await run.operate(lambda: "2 restarts did not apply these values" in str(run.list(RESOURCES)))
    assert run.group.restarts == ["acid-demo-1"] * 2


async def test_a_new_operator_with_stale_lists(platform: Stage) -> None:
    """The first lists come from a lagging server. No step is repeated or undone."""
    run = platform.run()
    run.create(numberOfInstances=3)
    old = run.revision()
    await run.operate(run.settled)
    half = run.revision()
    run.lead("acid-demo-2")
    run.change(numberOfInstances=1)
    await run.operate(run.settled)
    desired, drawn = run.picture(), passwords(run)
    for revision in (old, half):
        await run.operate(run.settled_again(), stale=revision)
        assert differences(run.picture(), desired) == []
        assert passwords(run) == drawn
    assert platform.watcher.violations == []


@pytest.mark.parametrize("action", ["duplicate-events", "delay-events"])
async def test_duplicate_and_late_events(platform: Stage, action: str) -> None:
    run = platform.run()
    run.disturb(action, seconds=0.05, times=0)
    run.create(numberOfInstances=3)
    await run.operate(run.settled)
    run.change(resources={"requests": {"cpu": "20m"}})
    await run.operate(run.settled)
    run.change(numberOfInstances=1)
    await run.operate(run.settled)
    assert platform.watcher.violations == []


async def test_no_write_is_repeated_because_its_event_is_late(platform: Stage) -> None:
    run = platform.run()
    run.create(numberOfInstances=3)
    await run.operate(run.settled)
    run.disturb("delay-events", seconds=0.5, times=0)
    run.change(numberOfInstances=1)
    effects = await run.operate(run.settled)
    assert effects.count("patch statefulsets.apps acid-demo") == 2
    run.change(resources={"requests": {"cpu": "20m"}})
    effects = await run.operate(run.settled)
    assert effects.count("patch statefulsets.apps acid-demo") == 1
    assert effects.count("delete pods acid-demo-0") == 1


@pytest.mark.parametrize("resource", ["pods", "statefulsets.apps", "secrets", RESOURCES])
async def test_lost_events_only_cause_a_delay(platform: Stage, resource: str) -> None:
    """Every third event of a kind is lost. Periodic lists make up for it."""
    run = platform.run()
    run.disturb("drop-events", resource=resource, nth=3, times=4)
    run.often()
    run.create(numberOfInstances=2)
    await run.operate(run.settled)
    run.change(resources={"requests": {"cpu": "20m"}}, numberOfInstances=3)
    await run.operate(run.settled)
    assert platform.watcher.violations == []
    assert not run.disturbed or any(rule.hits for rule in run.disturbed)
