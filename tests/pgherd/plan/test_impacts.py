"""The texts of the impacts."""

from __future__ import annotations

from pgherd.plan.steps import Impact, describe_impact


def test_values_that_earlier_versions_stored_are_read_and_shown_in_todays_words() -> None:
    stored = "the database is away until it has members again"
    assert Impact(stored) is Impact.NO_MEMBERS
    assert describe_impact(stored) == "an outage: the database is stopped until it has members again"
    assert describe_impact("the former password is refused") == "the previous password is refused"


def test_a_value_of_a_newer_version_is_shown_as_it_is() -> None:
    assert describe_impact("something new") == "something new"
