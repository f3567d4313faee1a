"""The content of the history after each pass."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from pgherd.facts.key import Key
from pgherd.history.durations import measured
from pgherd.history.ledger import Cause, Edit, Ledger, Origin
from pgherd.history.recording import LONGEST, Times, add_forecast, begin, fail, identity, rest, rested
from pgherd.history.sentences import deviations, outcome, title
from pgherd.plan.plan import Plan, Section
from pgherd.plan.steps import Delete, PatchDynamicConfiguration, RecreatePod, RestartMember, Step, Switchover, Wait

START = datetime(2026, 12, 17, 12, tzinfo=UTC)
EDIT = (Cause(Origin.MANIFEST, note="the spec was edited"),)
ONE = RecreatePod(reason="new template", namespace="default", name="demo-1", uid="one")
ZERO = RecreatePod(reason="new template", namespace="default", name="demo-0", uid="zero")
OVER = Switchover(reason="demo-0 has to go", leader="demo-0", candidate="demo-1", address="")
WAIT = Wait(reason="members are not well", seconds=15)


def plan(*steps: Step) -> Plan:
    return Plan(Key("default", "demo"), (Section("rolling update", steps),))


def at(seconds: float, leading_since: datetime = START) -> Times:
    return Times(START + timedelta(seconds=seconds), leading_since)


def told(ledger: Ledger) -> list[str]:
    """Return each step with its recorded end."""
    return [
        f"{entry.number} {step.what}: {'ended' if step.ended else 'goes on'} {step.seconds}"
        for entry in ledger.entries
        for step in entry.steps
    ]


def test_a_client_visible_step_ends_when_the_plan_no_longer_waits() -> None:
    ledger = begin(Ledger(), plan(ONE), EDIT, at(0))
    ledger = begin(
        ledger, plan(PatchDynamicConfiguration(reason="", cluster="demo", patch={}, addresses=()), WAIT), (), at(5)
    )
    assert told(ledger) == ["1 recreate Pod/demo-1: goes on None", "1 patch dynamic configuration (): goes on None"]
    ledger = begin(ledger, plan(OVER), (), at(20))
    assert told(ledger)[0] == "1 recreate Pod/demo-1: ended 20.0"
    ledger = rest(ledger, (), at(22.5))
    assert told(ledger)[2] == "1 switch over from demo-0 to demo-1: ended 2.5"
    assert ledger.open is None


def test_a_step_that_is_planned_again_is_unfinished_and_recorded_once() -> None:
    """The operator died before it deleted the pod; the next one cannot say how long that took."""
    before = begin(Ledger(), plan(ONE), EDIT, at(0))
    after = begin(before, plan(ONE), (), at(60, leading_since=START + timedelta(seconds=50)))
    assert after == before
    after = rest(after, (), at(70, leading_since=START + timedelta(seconds=50)))
    assert told(after) == ["1 recreate Pod/demo-1: ended None"]


def test_deleting_an_old_operation_is_not_recorded() -> None:
    delete = Delete(reason="the newest are kept", kind="PostgresOperation", namespace="default", name="old", uid="old")
    patch = PatchDynamicConfiguration(reason="", cluster="demo", patch={}, addresses=())
    assert begin(Ledger(), plan(delete), (), at(0)) == Ledger()
    (entry,) = begin(begin(Ledger(), plan(patch), EDIT, at(0)), plan(delete), (), at(1)).entries
    assert [step.what for step in entry.steps] == [patch.describe()]


def test_the_same_text_about_another_pod_is_another_step() -> None:
    again = RecreatePod(reason="new template", namespace="default", name="demo-1", uid="its successor")
    ledger = begin(begin(Ledger(), plan(ONE), EDIT, at(0)), plan(again), (), at(30))
    assert told(ledger) == ["1 recreate Pod/demo-1: ended 30.0", "1 recreate Pod/demo-1: goes on None"]


def test_a_new_cause_closes_the_open_entry_without_its_unfinished_steps() -> None:
    ledger = begin(Ledger(), plan(ONE), EDIT, at(0))
    ledger = begin(ledger, plan(ONE, ZERO), EDIT, at(3))
    assert [entry.ended is not None for entry in ledger.entries] == [True, False]
    assert told(ledger) == [
        "1 recreate Pod/demo-1: goes on None",
        "2 recreate Pod/demo-1: goes on None",
        "2 recreate Pod/demo-0: goes on None",
    ]


def test_a_switchover_stays_with_the_edit_that_needs_it() -> None:
    first, second, third = (
        (Cause(Origin.MANIFEST, edits=(Edit("add", noun, (name,)),)),)
        for noun, name in (("variable", "TZ"), ("user", "app"), ("user", "other"))
    )
    ledger = add_forecast(begin(Ledger(), plan(ONE), first, at(0)), [ONE.describe(), OVER.describe()])
    ledger = add_forecast(begin(ledger, plan(OVER), second, at(3)), [OVER.describe()])
    ledger = begin(ledger, plan(WAIT), third, at(6))
    assert [title(entry) for entry in ledger.entries] == [
        "added the variable TZ",
        "added the user app; added the variable TZ",
        "added the user other",
    ]


PATCH = PatchDynamicConfiguration(reason="", cluster="demo", patch={}, addresses=())


def restart(member: str, started_at: str = "") -> RestartMember:
    return RestartMember(reason="pending restart", member=member, address="", primary=True, started_at=started_at)


def test_a_restart_that_patroni_reports_late_belongs_to_its_change() -> None:
    """The cluster briefly appeared settled, because no member had a pending restart yet."""
    ledger = add_forecast(begin(Ledger(), plan(PATCH), EDIT, at(0)), [restart("demo-0").describe()])
    ledger = rest(ledger, (), at(2))
    assert "forecast, but not done yet: restart PostgreSQL in demo-0" in outcome(ledger.entries[-1])
    ledger = rest(begin(ledger, plan(restart("demo-0")), (), at(5)), (), at(9))
    (entry,) = ledger.entries
    assert [step.what for step in entry.steps] == [PATCH.describe(), restart("demo-0").describe()]
    assert entry.ended == START + timedelta(seconds=9)
    assert deviations(entry) == ((), ())
    ledger = rest(begin(ledger, plan(restart("demo-0", "later")), (), at(12)), (), at(15))
    assert len(ledger.entries) == 1, "a smaller value takes a second restart"


def test_other_later_steps_get_separate_entries() -> None:
    ended = rest(add_forecast(begin(Ledger(), plan(PATCH), EDIT, at(0)), [restart("demo-0").describe()]), (), at(2))
    assert len(begin(ended, plan(ONE), (), at(5)).entries) == 2, "not predicted"
    assert len(begin(ended, plan(restart("demo-0")), (), at(3600)).entries) == 2, "much later"
    assert len(begin(ended, plan(restart("demo-0")), EDIT, at(5)).entries) == 2, "another change"


def test_the_first_refusal_of_a_step_stays() -> None:
    ledger = begin(Ledger(), plan(ONE), EDIT, at(0))
    ledger = fail(ledger, {identity(ONE): "no right"})
    ledger = fail(ledger, {identity(ONE): "still no right"})
    assert [step.failed for step in ledger.entries[0].steps] == ["no right"]


def test_an_entry_of_a_cluster_that_never_settles_is_bounded() -> None:
    ledger = Ledger()
    for number in range(2 * LONGEST + 10):
        step = RecreatePod(reason="", namespace="default", name="demo-1", uid=str(number))
        ledger = begin(ledger, plan(step), EDIT if not number else (), at(number))
    assert [len(entry.steps) for entry in ledger.entries] == [LONGEST + 1, LONGEST + 1, 8]
    assert {entry.causes for entry in ledger.entries} == {EDIT}


def test_the_next_forecast_uses_the_median_of_the_measured_durations() -> None:
    ledger = Ledger()
    for number, seconds in enumerate((900, 10, 20, 30, 40, 50)):
        step = RecreatePod(reason="", namespace="default", name="demo-1", uid=str(number))
        ledger = rest(begin(ledger, plan(step), EDIT, at(number * 1000)), (), at(number * 1000 + seconds))
    assert measured(ledger.entries) == {"RecreatePod": 30}


def test_a_recreated_member_is_timed_until_it_is_healthy() -> None:
    """No step is left once its pod is deleted. It becomes healthy half a minute later."""
    stored = begin(Ledger(), plan(ONE), EDIT, at(0))
    assert rested(stored, START + timedelta(seconds=1), at(30)) == stored
    assert told(rest(stored, (), at(30))) == ["1 recreate Pod/demo-1: ended 30.0"]


def test_steps_that_a_previous_operator_finished_are_not_reopened() -> None:
    """The operator died after finishing. The end of quiet steps is written with the next change, which never came."""
    later = at(60, leading_since=START + timedelta(seconds=50))
    stored = begin(Ledger(), plan(ONE), EDIT, at(0.5))
    assert rested(stored, START - timedelta(seconds=1), later).open, "as wanted before it, not after"
    assert rested(stored, None, later).open
    done = rested(stored, START, later)
    assert done.open is None
    assert told(begin(done, plan(ONE), (), later)) == [
        "1 recreate Pod/demo-1: ended None",
        "2 recreate Pod/demo-1: goes on None",
    ]
    much_later = at(9000, leading_since=START + timedelta(seconds=8000))
    assert len(told(begin(stored, plan(ONE), (), much_later))) == 2
