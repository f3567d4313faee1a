"""Waits with a fixed limit."""

from __future__ import annotations

import time

from pgarchive.system.waiting import attempts, within


def test_a_wait_without_time_makes_one_attempt() -> None:
    assert len(list(attempts(0))) == 1
    assert within(0, lambda: True)
    assert not within(0, lambda: False)


def test_a_wait_ends_with_the_first_success() -> None:
    answers = iter([False, False, True, "not asked"])
    assert within(60, lambda: next(answers), pause=0)
    assert list(answers) == ["not asked"]


def test_a_wait_fails_only_after_its_time() -> None:
    began = time.monotonic()
    assert not within(0.05, lambda: False)
    assert time.monotonic() - began >= 0.05
