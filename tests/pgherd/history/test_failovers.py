from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta

import pytest
from msgspec import structs

from pgherd.facts.patroni_state import PatroniState, read_changes
from pgherd.history.failovers import (
    NO_CHANGE,
    Leadership,
    new_failovers,
    note_failovers,
    note_leadership,
    timelines,
)
from pgherd.history.ledger import REQUESTED, Cause, Entry, Ledger, Origin, RecordedStep
from pgherd.history.sentences import impact, outcome, reason, reasons, title
from pgherd.plan.steps import Impact

NOW = datetime(2026, 12, 17, 12, tzinfo=UTC)


def patronis(*changes: tuple[int, datetime], leader: str = "") -> str:
    """The annotation as Patroni 4 writes it. Each time another member leads, or always ``leader``."""
    return json.dumps(
        [[old, 5000, "no recovery target specified", at.isoformat(), leader or f"demo-{old}"] for old, at in changes]
    )


def notes(ledger: Ledger) -> list[str]:
    return [cause.note for entry in ledger.entries for cause in entry.causes if cause.origin is Origin.FAILOVER]


def test_an_automatic_failover_is_reported_once() -> None:
    ledger = Ledger(timeline=1)
    changes = read_changes(patronis((1, NOW)))
    ledger = note_failovers(ledger, changes, NOW + timedelta(seconds=9))
    assert notes(ledger) == ["demo-1 took over (timeline 2)"]
    assert note_failovers(ledger, changes, NOW) == ledger


def test_a_failover_is_never_reported_as_without_impact() -> None:
    """The write pause was not measured."""
    alone = note_failovers(Ledger(timeline=1), read_changes(patronis((1, NOW))), NOW).entries[0]
    during = structs.replace(alone, forecast=(), steps=(RecordedStep("grow", "", "Grow", NOW, ended=True),))
    assert (title(alone), title(during)) == ("another member took over", "another member took over")
    unmeasured = "the write pause was not measured"
    assert list(outcome(alone)) == [unmeasured]
    assert list(outcome(during)) == [unmeasured, "not in the forecast: another member took over"]


def test_a_failover_does_not_hide_a_measured_pause() -> None:
    alone = note_failovers(Ledger(timeline=1), read_changes(patronis((1, NOW))), NOW).entries[0]
    during = structs.replace(alone, steps=(RecordedStep("restart", "", "Restart", NOW, ended=True, paused=7),))
    assert (during.paused, impact(during)) == (None, "writes paused at least 7 s")
    assert list(outcome(during)) == ["writes paused for 7 s, and a further pause was not measured"]


def test_the_first_observation_reports_no_past_failovers() -> None:
    ledger = note_leadership(Ledger(), Leadership(patronis((1, NOW), (2, NOW)), "demo-2", 3), NOW)
    assert (notes(ledger), ledger.timeline) == ([], 3)


def test_a_switchover_of_ours_explains_its_timeline_and_no_later_one() -> None:
    step = RecordedStep("switch over", "", "Switchover", NOW, impact=Impact.SWITCHOVER, ended=True, seconds=4)
    entry = Entry(number=1, began=NOW, steps=(step,), ended=NOW + timedelta(hours=2))
    ledger = Ledger(number=2, entries=(entry,), timeline=1)
    later = NOW + timedelta(hours=1)
    ledger = note_failovers(ledger, read_changes(patronis((1, NOW + timedelta(seconds=3)), (2, later))), later)
    assert notes(ledger) == ["demo-2 took over from demo-1 (timeline 3)"]


def test_a_failover_soon_after_a_switchover_is_reported() -> None:
    """This holds whether both timelines are new or the switchover's is known already."""
    step = RecordedStep("switch over", "", "Switchover", NOW, impact=Impact.SWITCHOVER, ended=True, seconds=4)
    entry = Entry(number=1, began=NOW, steps=(step,), ended=NOW + timedelta(seconds=9))
    changes = read_changes(patronis((1, NOW + timedelta(seconds=3)), (2, NOW + timedelta(seconds=30))))
    for known in (1, 2):
        ledger = Ledger(number=2, entries=(entry,), timeline=known)
        assert notes(note_failovers(ledger, changes, NOW + timedelta(seconds=31))) == [
            "demo-2 took over from demo-1 (timeline 3)"
        ]


def test_failovers_are_also_reported_after_an_upgrade() -> None:
    """The new data begin with a low timeline, or return to one."""
    ledger = note_failovers(Ledger(timeline=65538), read_changes(patronis((1, NOW))), NOW)
    assert notes(ledger) == []
    later = NOW + timedelta(hours=1)
    ledger = note_failovers(ledger, read_changes(patronis((1, NOW), (2, later))), later)
    assert notes(ledger) == ["demo-2 took over from demo-1 (timeline 3)"]


def test_a_failover_during_a_change_belongs_to_its_entry() -> None:
    ledger = Ledger(number=2, entries=(Entry(number=1, began=NOW),), timeline=1)
    ledger = note_failovers(ledger, read_changes(patronis((1, NOW))), NOW)
    assert [len(entry.causes) for entry in ledger.entries] == [1]


def test_a_cluster_on_its_first_timeline_has_no_history_yet() -> None:
    assert timelines(PatroniState(identifier="7720247852555513884")) == NO_CHANGE
    assert timelines(PatroniState(identifier="")) == timelines(PatroniState()) == ""


def being_created(*steps: RecordedStep) -> Ledger:
    return Ledger(number=2, entries=(Entry(number=1, began=NOW, causes=(Cause(Origin.CREATION),), steps=steps),))


def observed(ledger: Ledger, *observations: Leadership) -> Ledger:
    for seen in observations:
        ledger = note_leadership(ledger, seen, NOW + timedelta(seconds=5))
    return ledger


CLONED = json.dumps([[1, 4000, "no target"], *json.loads(patronis((2, NOW)))])


@pytest.mark.parametrize(
    "observations",
    [
        (Leadership(NO_CHANGE), Leadership(CLONED), Leadership(CLONED, "demo-2", 3)),
        (Leadership(NO_CHANGE, "demo-2", 3), Leadership(CLONED), Leadership(CLONED, "demo-2", 3)),
        (*[Leadership(patronis((1, NOW)), "demo-2", 3)] * 2, Leadership(CLONED, "demo-2", 3)),
    ],
    ids=["history first", "primary first", "history of the previous cluster"],
)
def test_the_timelines_up_to_the_first_primary_are_not_failovers(observations) -> None:
    ledger = observed(being_created(), *observations)
    assert (notes(ledger), ledger.timeline, ledger.leader) == ([], 3, "demo-2")


def test_a_failover_is_reported_while_the_creation_goes_on() -> None:
    """A replica or a pooler can take long to start. The operator's reaction to the failover then joins that entry."""
    relabel = RecordedStep("remove the primary role label", "", "PatchObject", NOW + timedelta(seconds=1))
    ledger = observed(being_created(relabel), Leadership(NO_CHANGE, "demo-0", 1), Leadership(patronis((1, NOW))))
    assert notes(ledger) == ["demo-1 took over from demo-0 (timeline 2)"]


@pytest.mark.parametrize(
    ("kind", "impact", "failovers"),
    [
        ("Switchover", Impact.SWITCHOVER, 0),
        ("Delete", Impact.RESTART_PRIMARY, 0),
        ("RestartMember", Impact.RESTART_PRIMARY, 1),
    ],
)
def test_only_a_step_that_can_start_a_timeline_explains_one(kind, impact, failovers) -> None:
    adoption = being_created(RecordedStep("", "", kind, NOW, impact=impact))
    ledger = observed(adoption, Leadership(NO_CHANGE, "demo-0", 1), Leadership(patronis((1, NOW)), "demo-1", 2))
    assert len(notes(ledger)) == failovers


@pytest.mark.parametrize("ended", [NOW, None], ids=["closed entry", "open entry"])
def test_the_timeline_that_a_standby_followed_before_its_promotion_is_not_a_failover(ended) -> None:
    promotion = RecordedStep("promote the standby cluster", "", "ChangeClusterRole", NOW)
    entry = Entry(number=1, began=NOW, causes=(Cause(Origin.MANIFEST),), steps=(promotion,), ended=ended)
    changes = read_changes(json.dumps([[1, 4000, "no target"], *json.loads(patronis((2, NOW)))]))
    ledger = Ledger(number=2, entries=(entry,), timeline=1, leader="demo-0")
    assert not notes(note_failovers(ledger, changes, NOW + timedelta(seconds=5)))


@pytest.mark.parametrize(("kind", "count"), [("NameData", 0), ("TakeOver", 0), ("Switchover", 1)])
def test_the_earlier_timelines_of_data_that_a_rollback_brings_back_are_no_failovers(kind: str, count: int) -> None:
    """The first rollback has left the restored data, so Patroni no longer has the date of its first promotion."""
    step = RecordedStep("return to the data", "", kind, NOW, impact=str(Impact.RESTART_PRIMARY))
    entry = Entry(number=1, began=NOW, causes=(Cause(Origin.OPERATION),), steps=(step,))
    changes = read_changes(json.dumps([[65537, 4000, "no target"], *json.loads(patronis((65538, NOW)))]))
    ledger = note_failovers(Ledger(number=2, entries=(entry,), timeline=2, leader="demo-0"), changes, NOW)
    assert (len(notes(ledger)), ledger.timeline) == (count, 65539)


def test_old_patroni_and_broken_annotations() -> None:
    assert read_changes('[[1, 5000, "no recovery target specified"]]')[0].leader == ""
    assert read_changes("") == read_changes("[[1]]") == read_changes("nonsense") == ()


def test_a_returning_primary_is_not_reported_as_another_member() -> None:
    """Everything had stopped, and the same member leads again, on a new timeline."""
    ledger = note_failovers(Ledger(timeline=2), read_changes(patronis((1, NOW), (2, NOW), leader="demo-1")), NOW)
    [entry] = ledger.entries
    assert (title(entry), reason(entry)) == (
        "the primary started again",
        "demo-1 stopped and became the leader again (timeline 3)",
    )
    assert list(reasons(entry)) == [reason(entry)]


def test_the_first_failover_names_the_old_primary() -> None:
    """Patroni's history has only the new one."""
    before = note_leadership(Ledger(), Leadership(NO_CHANGE, "demo-0", 1), NOW)
    assert note_leadership(before, Leadership(NO_CHANGE, "demo-1", 2), NOW) == before, "Patroni has not written it yet"
    after = note_leadership(before, Leadership(patronis((1, NOW)), "demo-1", 2), NOW)
    assert [cause.note for cause in new_failovers(before, after)] == ["demo-1 took over from demo-0 (timeline 2)"]
    assert new_failovers(after, note_leadership(after, Leadership(patronis((1, NOW)), "demo-1", 2), NOW)) == ()


def test_the_first_failover_after_an_upgrade_is_reported() -> None:
    upgraded = note_leadership(Ledger(timeline=5, leader="demo-1"), Leadership(NO_CHANGE, "demo-0", 1), NOW)
    after = note_leadership(upgraded, Leadership(patronis((1, NOW))), NOW)
    assert notes(after) == ["demo-1 took over from demo-0 (timeline 2)"]


def test_a_switchover_through_patroni_is_recorded_as_requested() -> None:
    asked = note_leadership(Ledger(timeline=1, leader="demo-0"), Leadership(NO_CHANGE, hands_over="demo-0"), NOW)
    switched = note_leadership(asked, Leadership(patronis((1, NOW)), hands_over="demo-0"), NOW)
    failed = note_leadership(switched, Leadership(patronis((1, NOW), (2, NOW))), NOW)
    assert [cause.by for cause in new_failovers(asked, failed)] == [REQUESTED, ""]


@pytest.mark.parametrize(
    ("candidate", "kind"), [("demo-1", "failover through a request to Patroni's API"), ("demo-2", "automatic failover")]
)
def test_a_failover_is_requested_only_if_its_candidate_takes_over(candidate: str, kind: str) -> None:
    asked = note_leadership(Ledger(timeline=1, leader="demo-0"), Leadership(NO_CHANGE, failover_to=candidate), NOW)
    after = note_leadership(asked, Leadership(patronis((1, NOW)), failover_to="demo-1"), NOW)
    assert reason(after.entries[-1]) == f"{kind}: demo-1 took over from demo-0 (timeline 2)"
    assert (after.requested, after.failover_to) == (None, "")
