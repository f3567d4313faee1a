"""The rules name planted causes in their recorded frames. Unlike planting them, this works on any machine."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from pgdiagnosis.diagnosis import diagnose
from pgdiagnosis.incidents import Incident, advance
from tests.pgdiagnosis.recordings import FOLDER, Recording, leading_cause


@pytest.mark.parametrize("name", sorted(file.stem for file in FOLDER.iterdir()))
def test_the_planted_cause_is_named_first(name):
    recording = Recording.load(name)
    cause = leading_cause(diagnose(recording.now, recording.usual, recording.changes), recording.planted)
    assert cause.cause == recording.planted
    assert recording.words in cause.title


def test_the_sessions_that_remain_after_a_shortage_are_not_blamed():
    full = Recording.load("no_connections").now
    patroni = replace(full.state.connections[0], application="Patroni restapi", count=1)
    after = replace(full, end=full.end + 10, state=replace(full.state, connections=(patroni,)), counters={"refused": 2})
    after = replace(after, causes=tuple(diagnose(after, None, [])))
    assert after.causes[0].title == "no connections are left"
    title = "no connections are left; shop has the most"
    incident = Incident(full.start - 60, full.end, after.causes[0].cause, title, 1, ongoing=True)
    assert advance(incident, after).title == title
