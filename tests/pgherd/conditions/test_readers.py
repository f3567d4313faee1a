"""Every reader of the status agrees with the table, for every reason."""

import pytest

from pgherd.cli.inspection import get
from pgherd.cli.inspection.status import by_topic, without_repeats
from pgherd.client.results.status import EventRow
from pgherd.conditions.table import CONDITIONS, Severity
from pgherd.controllers import report
from pgherd.ui import fleet

SERVING = {"Ready": {"type": "Ready", "status": "True", "reason": "PrimaryUp"}}


def problems_of(kind):
    """Yield the table's problems, one of a newer operator, and missing evidence."""
    description = CONDITIONS[kind]
    known = [reason for reason, meaning in description.reasons.items() if meaning.severity >= Severity.PASSING]
    for reason in (*known, "Newer", *({"Unknown"} - description.reasons.keys())):
        status = "Unknown" if reason == "Unknown" else str(not description.good)
        yield {"type": kind, "status": status, "reason": reason, "message": "the cause"}


@pytest.mark.parametrize("kind", CONDITIONS)
def test_no_reader_hides_a_problem(kind):
    for condition in problems_of(kind):
        conditions = SERVING | {kind: condition}
        health, sentence, _ = fleet._health(conditions, deleting=False)
        assert not health.is_in_desired_state, condition
        assert sentence == get._message(conditions) == "the cause"
        assert any("the cause" in row[-1] for row in by_topic(conditions.values()))


@pytest.mark.parametrize("kind", ["Archiving", "BackedUp", "BackupProved", "Dumped", "Recovered"])
def test_a_danger_to_the_data_raises_an_event(kind):
    for condition in problems_of(kind):
        assert report._is_alarm({"conditions": [condition]}, kind) == (condition["status"] == "False")


def test_a_good_topic_takes_one_line():
    routine = {
        kind: {"type": kind, "status": str(description.good), "reason": reason}
        for kind, description in CONDITIONS.items()
        for reason, meaning in description.reasons.items()
        if meaning.severity is Severity.ROUTINE
    }
    assert fleet._health(SERVING | routine, deleting=False)[0] is fleet.HEALTHY
    assert [row[:2] for row in by_topic(routine.values())] == [
        ("serving", "ok"),
        ("replication", "ok"),
        ("backups", "ok"),
        ("changes", "ok"),
    ]


def test_a_topic_without_conditions_is_not_called_good():
    assert ("backups", "none", "") in by_topic(SERVING.values())


def test_each_cause_has_one_row():
    failed = {"type": "Degraded", "status": "True", "reason": "StepFailed", "message": "one; two"}
    stalled = {**failed, "type": "Stalled", "reason": "Failing"}
    messages = [message for *_, message in by_topic([failed, stalled]) if message]
    assert messages == ["Degraded=True: one", "two", "Stalled=True: see above"]


def test_a_refusal_is_shown_once():
    refusal = "spec.postgresql.parameters.ssl: would lock pgherd out; remove it"
    held = f"a setting is held back: {refusal}"
    rows = by_topic(
        [
            {"type": "ConfigurationValid", "status": "True", "reason": "Warnings", "message": refusal},
            {"type": "Stalled", "status": "Unknown", "reason": "Blocked", "message": held},
            {"type": "Reconciling", "status": "True", "reason": "Updating", "message": held},
        ]
    )
    events = [EventRow(None, "Warning", "", message) for message in (refusal, held, "another; remove it")]
    shown = without_repeats(events, rows)
    assert [topic for topic, *_ in rows].count("changes") == 1
    assert str([rows, shown]).count("would lock") == 1
    assert shown[-1] == events[-1]


def test_nodes_without_zones_are_only_a_note():
    zones = {"type": "SurvivesZoneLoss", "status": "Unknown", "reason": "Unknown", "message": "no zone"}
    assert ("replication", "note", "no zone") in by_topic([zones])
    same_zone = zones | {"status": "False", "reason": "SameZone"}
    assert ("replication", "SameZone", "SurvivesZoneLoss=False: no zone") in by_topic([same_zone])


def test_neither_a_warning_nor_a_single_member_is_called_ok():
    warned = {"type": "ConfigurationValid", "status": "True", "reason": "Warnings", "message": "a typo"}
    rows = by_topic([warned], has_replicas=False)
    assert ("changes", "note", "a typo") in rows
    assert ("replication", "none", "the cluster has no replica") in rows
