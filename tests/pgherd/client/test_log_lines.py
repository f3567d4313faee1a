"""Parsing and merging the logs of several pods."""

from __future__ import annotations

import json
from datetime import UTC, datetime

import pytest

from pgherd.client.views.log_lines import is_routine, merge, read_lines
from pgherd.client.views.log_search import LogFilter, combined, search_lines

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


def test_lines_are_ordered_by_time_and_not_split() -> None:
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


def test_a_json_record_is_shown_as_text() -> None:
    record = {"timestamp": "2026-12-17 21:40:03.250 UTC", "user": "app", "dbname": "shop", "pid": 99}
    record |= {"error_severity": "ERROR", "message": "division by zero", "statement": "SELECT\n1 / 0"}
    record |= {"remote_host": "10.0.0.9", "application_name": "WARNING"}
    (line,) = read_lines("acid-0", [json.dumps(record)])
    assert (str(line.time), line.severity) == ("2026-12-17 21:40:03.250000+00:00", "error")
    assert line.text == "[99] app@shop from 10.0.0.9 (WARNING) ERROR:  division by zero\n\tSTATEMENT:  SELECT\n\t1 / 0"


def test_heartbeats_and_logins_are_routine() -> None:
    assert is_routine("INFO: no action. I am (acid-0), the leader with the lock")
    assert is_routine("[99] app@shop LOG:  connection authorized: user=app database=shop")
    assert not is_routine("INFO: promoted self to leader by acquiring session lock")
    assert not is_routine('[99] app@shop FATAL:  password authentication failed for user "app"')
    assert not is_routine("[99] app@shop ERROR:  invalid input: INFO: no action. I am hidden")


START = """\
2026-12-17 21:40:01,120 INFO: postmaster pid=49
/var/run/postgresql:5432 - no response
/var/run/postgresql:5432 - no response
pg_controldata: error: could not open file
/var/run/postgresql:5432 - rejecting connections
2026-12-17 21:40:02,000 INFO: establishing a new patroni heartbeat connection to postgres
2026-12-17 21:40:02.100 UTC [59] postgres@postgres FATAL:  the database system is starting up
2026-12-17 21:40:02.200 UTC [60] app@shop FATAL:  the database system is starting up
2026-12-17 21:40:03.000 UTC [64] LOG:  checkpoint starting: time
2026-12-17 21:40:03.100 UTC [64] LOG:  checkpoints are occurring too frequently (9 seconds apart)
2026-12-17 21:40:04.000 UTC [70] LOG:  automatic vacuum of table "shop.public.orders": index scans: 1
\tpages: 0 removed, 443 remain
2026-12-17 21:40:05.000 UTC [70] LOG:  automatic analyze of table "shop.public.orders"
2026-12-17 21:40:06.000 UTC [70] LOG:  automatic aggressive vacuum to prevent wraparound of table "shop.public.log"
/var/run/postgresql:5432 - accepting connections
"""


def test_probes_and_maintenance_are_routine() -> None:
    assert [line.text for line in read_lines("acid-0", START.splitlines()) if not line.is_routine] == [
        "INFO: postmaster pid=49",
        "pg_controldata: error: could not open file",
        "[60] app@shop FATAL:  the database system is starting up",
        "[64] LOG:  checkpoints are occurring too frequently (9 seconds apart)",
        '[70] LOG:  automatic aggressive vacuum to prevent wraparound of table "shop.public.log"',
    ]


def test_routine_lines_do_not_count_as_the_last_lines() -> None:
    logs = (("acid-0", START), ("acid-1", SECOND))
    found = combined([search_lines(pod, log.splitlines(), LogFilter(), 1, is_cut=False) for pod, log in logs])
    assert [(line.source, line.text[:4]) for line in found.lines] == [("acid-1", "[7] "), ("acid-0", "[70]")]
    assert (found.has_earlier, found.routine, found.gaps) == (True, 1, {})


def logged(second: int, role: str, severity: str, message: str, **more: object) -> str:
    record = {"timestamp": f"2026-12-17 21:40:{second:02}.000 UTC", "user": role, "dbname": "shop", "pid": 9}
    return json.dumps(record | {"remote_host": "10.0.0.9", "error_severity": severity, "message": message} | more)


BUSY = [
    logged(1, "app", "ERROR", "early"),
    logged(2, "clerk", "WARNING", "middle"),
    logged(3, "app", "ERROR", "of the sampler", pgherd_routine=True),
    *[logged(4, "app", "LOG", "connection authorized: user=app database=shop")] * 50,
    logged(5, "app", "LOG", "late"),
]


@pytest.mark.parametrize(
    ("only", "message", "has_earlier"),
    [
        (LogFilter(severity="error"), "early", False),
        (LogFilter(severity="error", with_routine=True), "of the sampler", True),
        (LogFilter(severity="warning"), "middle", True),
        (LogFilter(role="clerk"), "middle", False),
        (LogFilter(text="EARLY"), "early", False),
        (LogFilter(until=datetime(2026, 12, 17, 21, 40, 4, tzinfo=UTC)), "middle", True),
        (LogFilter(since=datetime(2026, 12, 17, 21, 40, 3, tzinfo=UTC)), "late", False),
    ],
)
def test_a_search_filters_before_it_cuts(only: LogFilter, message: str, has_earlier: bool) -> None:
    found = search_lines("acid-0", BUSY, only, 1, is_cut=False)
    assert ([line.text.partition(":  ")[2] for line in found.lines], found.has_earlier) == ([message], has_earlier)


def test_a_search_names_the_time_that_it_could_not_read() -> None:
    def gaps(only: LogFilter, *, is_cut: bool) -> list[str]:
        return list(search_lines("acid-0", BUSY, only, 5, is_cut=is_cut).gaps.values())

    earlier, errors = "lines before 2026-12-17 21:40:01 UTC", LogFilter(severity="error")
    assert gaps(errors, is_cut=True) == [f"the log is long, so {earlier} were not searched"]
    assert gaps(errors, is_cut=False) == [f"Kubernetes has no {earlier}"]
    assert gaps(LogFilter(since=datetime(2026, 12, 17, 21, 40, 3, tzinfo=UTC)), is_cut=True) == []


@pytest.mark.parametrize(("zone", "hour", "zones"), [("UTC", 15, {}), ("+03", 12, {}), ("CET", 15, {"acid-0": "CET"})])
def test_a_time_zone_is_applied_or_reported(zone: str, hour: int, zones: dict[str, str]) -> None:
    record = {"timestamp": f"2026-12-17 15:00:00.000 {zone}", "pid": 7, "error_severity": "LOG"}
    printed = [json.dumps(record | {"message": text}) for text in ("checkpoint starting: time", "other")]
    found = combined([search_lines("acid-0", printed, LogFilter(), None, is_cut=False)])
    assert [(line.time, line.text) for line in found.lines] == [
        (datetime(2026, 12, 17, hour, tzinfo=UTC), "[7] LOG:  other")
    ]
    assert found.zones == zones


@pytest.mark.parametrize(
    ("start", "zone", "hour"),
    [
        ("13:00:00 CET", "CET", 14),
        ("13:00:00 CET", "CEST", 13),
        ("07:00:00 CDT", "CST", 21),
        ("20:00:00 CST", "CST", 7),
    ],
)
def test_the_session_of_a_record_gives_the_offset_of_its_zone(start: str, zone: str, hour: int) -> None:
    began = int(datetime(2026, 12, 17, 12, tzinfo=UTC).timestamp())
    session = {"session_start": f"2026-12-17 {start}", "session_id": f"{began:x}.7", "pid": 7, "message": "other"}
    record = json.dumps({"timestamp": f"2026-12-17 15:00:00.000 {zone}", **session})

    def search(patroni_hour: int) -> tuple[datetime | None, dict[str, str]]:
        printed = [record, f"2026-12-17 {patroni_hour:02}:00:05,000 INFO: promoted"]
        found = search_lines("acid-0", printed, LogFilter(), None, is_cut=False)
        return found.lines[0].time, dict(found.zones)

    assert search(hour) == (datetime(2026, 12, 17, hour, tzinfo=UTC), {})
    older = json.dumps({"timestamp": f"2026-12-17 15:00:00.000 {zone}", "session_start": "2026-12-01 00:00:00 UTC"})
    assert [line.time for line in read_lines("acid-0", [older, record])] == [search(hour)[0]] * 2
    assert search(15)[1] == {"acid-0": zone}, "Patroni has the local time too"
