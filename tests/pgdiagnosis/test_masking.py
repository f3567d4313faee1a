"""No value escapes the masking, in whatever form a statement has it. The examples are random, but always the same."""

from __future__ import annotations

import pytest
from hypothesis import Phase, given, seed, settings
from hypothesis import strategies as st

from pgdiagnosis.scrubbing import scrub
from pgdiagnosis.sql_text import normalized
from tests.pgdiagnosis.sql_examples import MARK, numbers, password_statements, statements, strings, trivia

SEEDED = settings(max_examples=150, database=None, deadline=None, phases=[Phase.generate])
"""Shrinking these examples takes minutes."""


@seed(16)
@SEEDED
@given(statements(), st.integers(0, 400))
def test_a_stored_statement_has_no_value_wherever_it_is_cut(statement: str, length: int) -> None:
    assert MARK not in normalized(statement) + normalized(statement[:length])


@seed(16)
@SEEDED
@given(strings(is_standard=False) | numbers(), trivia())
def test_the_text_around_a_value_stays(value: str, gap: str) -> None:
    assert normalized(f'SELECT{gap}{value}{gap}AS "a\'--b" FROM t$1') == 'SELECT $1 AS "a\'--b" FROM t$1'


@seed(16)
@SEEDED
@given(password_statements(), st.integers(0, 200))
def test_free_text_has_no_password_wherever_it_is_cut(statement: str, length: int) -> None:
    text = f"it can't be run: {statement}"
    assert MARK not in scrub(text) + scrub(text[:length])


@pytest.mark.parametrize(
    ("statement", "expected"),
    [
        ("SELECT a::varchar(10), b::numeric(10, 2), CAST(c AS vector(3)), f(7)", ", f($1)"),
        ("SELECT DISTINCT ON (1, 2) a, b FROM t ORDER BY 1, f(b) DESC, 2 LIMIT 7", " LIMIT $1"),
        ("SELECT array_agg(a ORDER BY b), 7", ", $1"),
        ("SELECT a FROM t ORDER BY 7 - a", " $1 - a"),
        (r"SELECT a LIKE b ESCAPE '\' FROM t", " $1 FROM t"),
        ("SET LOCAL app.token TO hunter2", " $1"),
        ('ALTER ROLE r SET app.token = "hunter2"', " $1"),
        ("ALTER ROLE r PASSWORD hunter2", " $1"),
        ("UPDATE t SET place.x = other, password = hashed", " = hashed"),
    ],
)
def test_numbers_and_words_are_values_only_by_their_place(statement: str, expected: str) -> None:
    """``expected`` is the end of the result. All before it is unchanged."""
    result = normalized(statement)
    assert result.endswith(expected)
    assert statement.startswith(result.removesuffix(expected))
