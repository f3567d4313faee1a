"""Parsing and merging the logs of several pods."""

from __future__ import annotations

from pgherd.client.views.log_lines import merge, read_lines

FIRST = """\
2026-12-17 21:40:01,120 INFO: no action. I am (acid-0), the leader with the lock
2026-12-17 21:40:03 UTC [99]: [1-1] 0 app shop [local] ERROR:  syntax error at or near "selekt"
2026-12-17 21:40:03 UTC [99]: [2-1] 0 app shop [local] STATEMENT:  selekt
\tfrom <b>customers</b>
2026-12-17 21:40:09,001 WARNING: loop time exceeded
"""
SECOND = """\
begins without a time
2026-12-17 21:40:02.500 UTC [7] LOG:  started streaming WAL
"""


def test_lines_are_ordered_by_time_and_stay_whole() -> None:
    lines = merge([read_lines("acid-0", FIRST.splitlines()), read_lines("acid-1", SECOND.splitlines())])
    assert [(line.source, line.level, line.severity) for line in lines] == [
        ("acid-1", "", ""),
        ("acid-0", "INFO", ""),
        ("acid-1", "LOG", ""),
        ("acid-0", "ERROR", "error"),
        ("acid-0", "STATEMENT", ""),
        ("acid-0", "WARNING", "warning"),
    ]
    assert lines[4].text.endswith("selekt\n\tfrom <b>customers</b>")
    assert str(lines[2].time) == "2026-12-17 21:40:02.500000+00:00"


def test_a_statement_line_that_resembles_a_time_belongs_to_the_statement() -> None:
    (line,) = read_lines("acid-0", ["2026-12-17 21:40:03 UTC LOG:  insert into t values", "0000-00-00 00:00:00 old"])
    assert line.text.endswith("values\n0000-00-00 00:00:00 old")
