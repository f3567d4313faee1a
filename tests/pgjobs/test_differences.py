"""The id of a difference identifies exactly what the user has accepted."""

from __future__ import annotations

from pgjobs.differences import Difference, unaccepted


def missing(*tables: str, needs_acceptance: bool = True) -> Difference:
    names = [f"table {table}" for table in tables]
    return Difference.of("shop", names, "missing", "Queries fail", "create it", needs_acceptance=needs_acceptance)


def test_an_acceptance_covers_no_further_object() -> None:
    accepted = [missing("a", "b").id]
    assert accepted[0].isalpha()
    assert unaccepted([missing("b", "a"), missing("c", needs_acceptance=False)], accepted) == []
    assert unaccepted([missing("a", "b", "c")], accepted) == [missing("a", "b", "c")]


def test_the_text_names_the_first_objects() -> None:
    assert str(missing(*"edcba")) == (
        "table a, table b, table c and 2 more in database shop: missing. Queries fail. To fix: create it"
    )
