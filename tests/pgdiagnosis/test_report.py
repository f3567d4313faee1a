"""The figures of a report: its series, their splits, and the history of a statement."""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from pgdiagnosis import planning
from pgdiagnosis.frames import Connections, Frame, Pool, State, Work
from pgdiagnosis.own_statements import is_own
from pgdiagnosis.plans import Plan
from pgdiagnosis.report import OWN, Report, report, statement_report, trends
from pgdiagnosis.series import MOST_BANDS, Band, Point, Space, point
from pgdiagnosis.sql_text import normalized
from pgherd_pooler.configuration import RESET
from tests.pgdiagnosis.frames import BY_INDEX, LOCKED, TEXT, lookup, quiet

CATALOG = "SELECT rolname FROM pg_roles WHERE oid > $1"
BY_SCAN = Plan(25, ("Seq Scan on orders",))


def test_a_point_has_the_averages_of_its_frames() -> None:
    state = State(connection_limit=97, connections=(Connections("webshop", "idle", 12),))
    first = quiet(10, counters={"transactions": 800, "pool_waiting": 60}, state=state)
    second = quiet(20, counters={"transactions": 200}, waits={"lock": 40})
    assert point([first, second]) == Point(20, 20, {"cpu": 0.1, "lock": 2}, 3, 50, 12, 0.2, 100_000)


def test_what_a_frame_has_not_recorded_is_unknown_and_not_zero() -> None:
    assert point([Frame(10, 10, partial=True)]) == Point(10, 10, {})
    of_an_older_image = quiet(10, state=State(pool=Pool(waiting=8)))
    assert (point([of_an_older_image]).transactions, point([of_an_older_image]).pool) == (None, 8)


def test_a_report_of_an_older_image_can_be_read() -> None:
    row = {"text": TEXT, "database": "shop", "application": "", "now": {"sessions": 1, "mean": 2, "calls": 3}}
    old = {"series": [{"end": 10, "seconds": 10, "waits": {}}], "statements": [row | {"usual": None}]}
    read = msgspec.convert(old, Report)
    assert (read.splits, read.statements[0].key, read.statements[0].now.rows) == ({}, "", None)


def test_the_load_is_split_by_the_heaviest_names() -> None:
    roles = {f"role{number}": float(number) for number in range(1, 11)}
    statements = {"lookup": lookup(blocked=3), "catalog": Work(CATALOG, "shop", "pgherd", busy=1), "quick": Work("x")}
    frames = [quiet(10), quiet(20, roles=roles, applications={"webshop": 5}, statements=statements)]
    splits = report(frames, None, [], 20).splits
    assert splits["statement"] == (Band(TEXT, (0.2, 0.5), "lookup"), Band(OWN, (0, 0.1)))
    assert splits["application"] == (Band("webshop", (0, 0.5)),)
    assert (len(splits["role"]), splits["role"][0]) == (MOST_BANDS, Band("role10", (0, 1)))


def test_own_statements_are_listed_apart_unless_they_are_a_cause() -> None:
    statements = {"lookup": lookup(), "catalog": Work(CATALOG, "shop", role="admin", calls=9, seconds=1)}
    seen = report([quiet(statements=statements)], None, [], 10_000, superuser="admin")
    assert ([row.key for row in seen.statements], [row.key for row in seen.own_statements]) == (["lookup"], ["catalog"])
    blamed = quiet(statements=statements, causes=(replace(LOCKED, statement=CATALOG),))
    assert report([blamed], None, [], 10_000, superuser="admin").own_statements == ()


@pytest.mark.parametrize(
    ("text", "client", "expected"),
    [
        (CATALOG, "postgres", True),
        ("SELECT pg_catalog.pg_is_in_recovery()", "postgres", True),
        ("CHECKPOINT", "Patroni", True),
        ('SELECT * FROM "pooler".user_lookup($1)', "pooler", True),
        ('SELECT * FROM "pooler".user_lookup($1) WHERE uname IS NOT NULL', "pooler", True),
        *((statement, "shop", True) for statement in RESET),
        (normalized(planning.tables(BY_INDEX)), "shop", True),
        (CATALOG, "shop", False),
        (CATALOG, "pgherd psql 1f2e3d4c", False),
        (TEXT, "postgres", False),
        ("SELECT pg_advisory_lock($1)", "postgres", False),
    ],
)
def test_own_statements_are_recognized(text: str, client: str, expected: bool) -> None:
    assert is_own(text, client) is expected


def test_a_statement_has_its_figures_per_call_and_the_plan_from_before() -> None:
    slow = lookup(calls=10, rows=80, blocks=50_000, read=100, busy=30, events={"IO:DataFileRead": 10}, plan=BY_SCAN)
    frames = [quiet(10), quiet(20, statements={})]
    frames += [quiet(end, statements={"lookup": slow}, roles={"shop": 30}) for end in (30, 40, 50)]
    frames.append(replace(frames[-1], end=60, statements={"lookup": replace(slow, plan=Plan(55, problem="timed out"))}))
    seen = statement_report("lookup", frames, quiet(), 60).statement
    assert (seen.now.rows, seen.now.blocks, seen.now.read, seen.usual.blocks) == (8, 5000, 10, None)
    assert (seen.plan, seen.planned_since, seen.earlier_plan) == (BY_SCAN, 25, BY_INDEX)
    assert seen.events == {"": 2, "IO:DataFileRead": 1}
    assert [one.figures and one.figures.calls for one in seen.series] == [100, None, 1, 1, 1, 1]
    before = statement_report("lookup", frames, None, 10).statement
    assert (before.plan, before.earlier_plan, before.events) == (BY_INDEX, None, {})


def test_a_statement_that_no_longer_runs_has_its_last_figures() -> None:
    frames = [quiet(10), *(quiet(end, statements={}) for end in range(20, 600, 10))]
    assert statement_report("lookup", frames, None, 590).statement.at == 10
    assert statement_report("another", frames, None, 590).statement is None


def test_trends_have_the_volume_of_earlier_hours() -> None:
    def measured(end: int, used: int) -> Frame:
        return quiet(end, state=State(volume_size=100, volume_used=used, data_size=5))

    seen = trends([measured(7190, 20), measured(7200, 21)], [quiet(10), measured(3600, 10), measured(7195, 99)])
    assert (seen.space[0], seen.space[-1]) == (Space(3600, 100, 10, 5), Space(7200, 100, 21, 5))
    assert (max(one.used for one in seen.space), len(seen.series), seen.statements) == (21, 2, ())
    assert trends([], []) == Report()
