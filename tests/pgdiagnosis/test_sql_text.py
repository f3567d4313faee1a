"""Constants and passwords leave no trace, and names stay names."""

from __future__ import annotations

import pytest

from pgdiagnosis.plans import outline
from pgdiagnosis.scrubbing import scrub
from pgdiagnosis.sql_text import normalized, shape
from pgjobs.sql_quoting import readable_identifier


@pytest.mark.parametrize(
    ("statement", "expected"),
    [
        ("SELECT * FROM t2 WHERE a = 'it''s' AND b > 1.5e3", "SELECT * FROM t2 WHERE a = $1 AND b > $2"),
        (r"SELECT E'a\'b', $x$ 'c $x$, $$d$$, $1", "SELECT $2, $3, $4, $1"),
        ('SELECT "it\'s 7" /* token */ -- key\nFROM t GROUP BY 1, 2', 'SELECT "it\'s 7" FROM t GROUP BY 1, 2'),
        ("ALTER ROLE r PASSWORD 'trunca", "ALTER ROLE r PASSWORD $1"),
    ],
)
def test_constants_are_removed(statement: str, expected: str) -> None:
    assert normalized(statement) == expected


def test_a_running_statement_has_the_shape_of_its_statistics() -> None:
    assert shape("SELECT 1 WHERE a IN (-1, 2) AND b = true;") == shape("SELECT $1 WHERE a IN ($2, $3) AND b = $4")


@pytest.mark.parametrize(
    "text",
    [
        "ALTER ROLE r PASSWORD $$hunter2$$",
        "ALTER ROLE r PASSWORD $x$a hunter2$x$ LOGIN",
        r"ALTER ROLE r PASSWORD E'a\'hunter2'",
        "DO 'BEGIN ALTER ROLE r PASSWORD ''hunter2''; END'",
        "ALTER ROLE r PASSWORD '''hunter2'",
        "ALTER ROLE r PASSWORD 'hunter2",
        "CREATE SUBSCRIPTION s CONNECTION 'host=a password=''hunter2'' user=b'",
    ],
)
def test_passwords_in_any_quoting_are_scrubbed(text: str) -> None:
    assert "hunter2" not in scrub(text)


@pytest.mark.parametrize(
    ("name", "sql"),
    [
        ("orders", "orders"),
        ("order", '"order"'),
        ('x"; DROP TABLE t; --', '"x""; DROP TABLE t; --"'),
        ("a\n\\b", r'U&"a\+00000A\+00005Cb"'),
    ],
)
def test_names_are_quoted(name: str, sql: str) -> None:
    assert readable_identifier(name) == sql


@pytest.mark.parametrize(
    ("condition", "columns"),
    [
        ("""((t.day > '(t.x = 1'::date) AND ((t."E-Mail")::text = $1))""", ("E-Mail", "day")),
        ("(lower(t.email) = $1)", ()),
        ("((t.a = 1) OR (t.b = 2))", ()),
    ],
)
def test_an_index_is_suggested_only_for_plain_comparisons(condition: str, columns: tuple[str, ...]) -> None:
    node = {"Node Type": "Seq Scan", "Schema": "s", "Relation Name": "t", "Plan Rows": 1, "Total Cost": 9}
    assert outline({"Plan": node | {"Alias": "t", "Filter": condition}}, 0).scans[0].columns == columns


def test_a_parallel_scan_expects_the_rows_of_all_processes() -> None:
    scan = {"Node Type": "Seq Scan", "Schema": "s", "Relation Name": "t", "Alias": "t", "Parallel Aware": True}
    scan |= {"Plan Rows": 100, "Total Cost": 9, "Filter": "(t.a = 1)", "Parent Relationship": "Outer"}
    gather = {"Node Type": "Gather", "Workers Planned": 2, "Plan Rows": 240, "Total Cost": 10, "Plans": [scan]}
    plan = outline({"Plan": gather}, 0)
    assert plan.scans[0].rows == gather["Plan Rows"]
    assert plan.shape == ((0, ()), (1, ("a",)))
