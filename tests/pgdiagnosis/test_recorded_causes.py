"""The rules name planted causes in their recorded frames. Unlike planting them, this works on any machine."""

from __future__ import annotations

import pytest

from pgdiagnosis.diagnosis import diagnose
from tests.pgdiagnosis.recordings import FOLDER, Recording, leading_cause


@pytest.mark.parametrize("name", sorted(file.stem for file in FOLDER.iterdir()))
def test_the_planted_cause_is_named_first(name):
    recording = Recording.load(name)
    cause = leading_cause(diagnose(recording.now, recording.usual, recording.changes), recording.planted)
    assert cause.cause == recording.planted
    assert recording.words in cause.title
