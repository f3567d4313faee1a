"""The helpers that all waiting tests rely on fail when they must."""

from __future__ import annotations

import asyncio

import pytest

from tests.support.host.polling import eventually, until


def test_the_first_true_result_is_returned() -> None:
    answers = iter([{}, {"ready": 0}, {"ready": 7}])
    assert eventually(lambda: next(answers)["ready"], ignored=(KeyError,)) == 7


def test_other_errors_are_raised() -> None:
    with pytest.raises(KeyError):
        eventually(lambda: {}["ready"], ignored=(OSError,))


def test_a_failure_has_the_condition_the_last_answer_and_the_details() -> None:
    with pytest.raises(AssertionError, match=r"after 0 s still not: it runs; last answer: \[\]\nthe log"):
        eventually(list, "it runs", 0, details=lambda: "the log")


def test_a_hopeless_wait_ends_before_the_deadline() -> None:
    with pytest.raises(AssertionError, match="can no longer happen: it runs"):
        eventually(list, "it runs", is_hopeless=lambda: True)


async def test_the_result_of_a_coroutine_is_awaited() -> None:
    answers = iter([0, 7])
    assert await until(lambda: asyncio.sleep(0, next(answers))) == 7


async def test_a_check_that_hangs_is_cancelled() -> None:
    with pytest.raises(AssertionError, match="still not: it answers"):
        await until(asyncio.Event().wait, "it answers", 0.01)


async def test_a_timeout_of_the_check_is_not_taken_for_the_deadline() -> None:
    with pytest.raises(TimeoutError):
        await until(lambda: asyncio.wait_for(asyncio.Event().wait(), 0))
