"""Frames, and the sentences that they must give. tests/pgherd_instance/sampler plants the same causes."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from pgdiagnosis import incidents
from pgdiagnosis.activity import Activity, Reads
from pgdiagnosis.causes import Cause, Change, Kind
from pgdiagnosis.charging import charge
from pgdiagnosis.conditions import Term
from pgdiagnosis.diagnosis import diagnose
from pgdiagnosis.frames import Frame, Pool, Standby, Work, merged
from pgdiagnosis.plans import Plan, Scan
from pgdiagnosis.sessions import Session
from pgdiagnosis.usual import usual
from tests.pgdiagnosis.frames import BY_INDEX, LOCKED, ORDERS, lookup, quiet

USUAL = merged([quiet(9_000, waits={"cpu": 2, "commit": 0.5})] * 6)
QUEUE = {"cpu_queue": 40}
STEM = "A statement of webshop takes 400 ms instead of 2 ms"


def scan(**table: Any) -> Plan:
    node = Scan("public", "orders", True, 8, ("customer_id",))
    return Plan(2, ("Seq Scan on orders",), 9000, (node,), (replace(ORDERS, **table),))


def slower(state: dict[str, Any] | None = None, counters: dict[str, float] | None = None, **work: Any) -> Frame:
    statements = {"lookup": lookup(**{"busy": 80, "calls": 200, "seconds": 80, "rows": 1600} | work)}
    return quiet(statements=statements, counters=counters or {}, state=replace(USUAL.state, **state or {}))


CASES = {
    Kind.DROPPED_INDEX: (slower(counters=QUEUE, plan=scan(indexes={})), f"{STEM}: it used the index orders_idx."),
    Kind.MISSING_INDEX: (
        quiet(statements={"new": lookup(busy=80, calls=200, seconds=80, plan=scan(indexes={}))}),
        "A new statement of webshop takes 400 ms: it reads all 400,000 rows of orders to find about 8.",
    ),
    Kind.CHANGED_PLAN: (slower(plan=scan()), f"{STEM}: it has a new plan."),
    Kind.TEMPORARY_FILES: (slower(temporary=256_000), f"{STEM}: each call writes 10 MB of temporary files."),
    Kind.MORE_ROWS: (slower(rows=16e6), f"{STEM}: each call returns or changes 80,000 rows instead of 8."),
    Kind.OLD_SNAPSHOT: (
        slower({"oldest": Session(7, application="export", transaction_age=7200)}, plan=scan(dead_rows=900_000)),
        f"{STEM}: orders has 900,000 dead and 400,000 live rows in 64 MB, "
        "and export (pid 7) has had a transaction open for 2 h.",
    ),
    Kind.VACUUM_BEHIND: (
        slower(plan=scan(dead_rows=900_000)),
        f"{STEM}: orders has 900,000 dead and 400,000 live rows in 64 MB, and was never vacuumed.",
    ),
    Kind.COLD_CACHE: (
        slower({"started": 9_900}, read=2000),
        f"{STEM}: each call reads 10 blocks from outside shared_buffers instead of 0.",
    ),
    Kind.SLOW_STATEMENT: (slower(counters={**QUEUE, "cpu": 40}), f"{STEM}."),
    Kind.MORE_CALLS: (
        quiet(statements={"lookup": lookup(calls=15_000, seconds=30)}, counters=QUEUE),
        "webshop runs this statement 1,500 times per second, usually 100.",
    ),
    Kind.CPU_LIMIT: (
        slower(counters={**QUEUE, "periods": 100, "throttled": 61}),
        "The limit stopped PostgreSQL in 61% of all scheduler periods.",
    ),
    Kind.BUSY_NODE: (slower(counters=QUEUE), "PostgreSQL uses 0.2 of the node's 8 CPUs, usually 0.2."),
    Kind.WAL_FLOOD: (
        quiet(waits={"commit": 50}, counters={"wal": 200 * 2**20}),
        "The server writes 20 MB of WAL per second instead of 98 kB.",
    ),
    Kind.SLOW_DISK: (
        quiet(waits={"commit": 20}),
        "A commit waits 40 ms instead of 1 ms for the disk, at 98 kB of WAL per second.",
    ),
    Kind.SLOW_STANDBY: (
        quiet(waits={"standby": 40}, state=replace(USUAL.state, standbys=(Standby("shop-1", 0.001, 0.08),))),
        "A commit waits 80 ms for the synchronous standby shop-1.",
    ),
    Kind.POOL_FULL: (
        quiet(state=replace(USUAL.state, pool=Pool(40, 3, 30))),
        "The pooler keeps 40 clients waiting for up to 3 s, with 30 server connections in use.",
    ),
    Kind.CONNECTION_STORM: (quiet(connects={"php": 960}), "Clients open 96 connections per second, usually 0."),
}


def test_shorter_transactions_do_not_free_a_pool_of_sessions() -> None:
    cause, *_ = diagnose(quiet(state=replace(USUAL.state, pool=Pool(40, 3, 44, keeps_sessions=True))), USUAL)
    assert [fix.code for fix in cause.fixes] == ["", "pgherd set NAME connectionPooler.mode=transaction"]
    assert "shrink the applications' pools" in cause.fixes[0].note


@pytest.mark.parametrize("kind", CASES)
def test_the_first_cause(kind: Kind) -> None:
    frame, sentence = CASES[kind]
    first, *others = diagnose(frame, USUAL)
    assert (first.cause, first.sentence) == (kind, sentence)
    assert all(other.follows for other in others)


def test_only_a_change_that_names_the_object_is_related() -> None:
    dropped = Change(9_990, "DROP INDEX", "DROP INDEX orders_idx")
    changes = [dropped, Change(9_995, "ALTER TABLE", "ALTER TABLE orders_old ADD x int")]
    assert diagnose(CASES[Kind.DROPPED_INDEX][0], USUAL, changes)[0].change == dropped
    assert diagnose(CASES[Kind.TEMPORARY_FILES][0], USUAL, changes)[0].change is None


def test_load_alone_is_no_cause() -> None:
    heavy = quiet(waits={"cpu": 300, "commit": 50}, statements={"lookup": lookup(busy=300, calls=150_000, seconds=300)})
    heavy.counters |= {"writes": 50_000}
    assert diagnose(heavy, USUAL) == ()
    heavy.counters |= {"cpu_queue": 100, "wal": 10**9}
    assert diagnose(heavy, merged([heavy] * 6)) == ()
    assert diagnose(heavy, None) == ()
    assert diagnose(heavy, merged([quiet(waits={}, statements={})] * 6)) == (), "an idle hour is no baseline"


@pytest.mark.parametrize(
    ("event", "expected"), [("Lock:transactionid", [Kind.IDLE_TRANSACTION]), ("Lock:advisory", [])]
)
def test_only_advisory_locks_become_usual(event: str, expected: list[Kind]) -> None:
    frame = quiet()
    frame.samples = 0
    holder = Session(1, state="idle in transaction", transaction_age=7200, state_age=7200)
    charge(frame, [holder, Session(2, state="active", event=event, blocked_by=(1,))])
    assert [cause.cause for cause in diagnose(frame, merged([frame] * 30))] == expected


def test_a_deadlock_and_waiters_beyond_the_limit_are_charged() -> None:
    frame, waiting = Frame(0), {"state": "active", "event": "Lock:transactionid"}
    charge(
        frame, [Session(1, blocked_by=(2,), **waiting), Session(2, blocked_by=(1,), **waiting), Session(3, **waiting)]
    )
    assert sum(blocker.waiting for blocker in frame.blockers.values()) == 3


def test_usual_is_the_median_day_and_otherwise_the_quiet_part_of_the_hour() -> None:
    hour = [quiet(waits={"cpu": 10}), quiet(waits={"lock": 500}, causes=(LOCKED,)), quiet(partial=True)]
    days = [quiet(waits={"cpu": samples}, statements={}) for samples in (900, 30, 20)]
    assert usual(hour, days[:2], primary=True).load == 1
    median = usual(hour, days, primary=True)
    assert (median.load, median.statements["lookup"].plan) == (3, BY_INDEX)
    assert usual(hour, days, primary=False) is None


def test_an_incident_needs_two_slow_frames_and_ends_after_three_quiet_ones() -> None:
    incident, states = None, ""
    for number, letter in enumerate("s.ss.s...s"):
        incident = incidents.advance(incident, quiet(10 * number, causes=(LOCKED,) if letter == "s" else ()))
        states += "I" if incident and incident.ongoing else "-"
    assert states == "---IIIII--"


def test_an_incident_does_not_keep_the_title_of_a_cause_that_has_long_gone() -> None:
    sleeps = Cause(Kind.SLOW_STATEMENT, "a statement of wiki sleeps", "", 30)
    full = Cause(Kind.NO_CONNECTIONS, "no connections are left; wiki has the most", "", 1)
    incident, titles = None, []
    for number, cause in enumerate([sleeps] * 2 + [full] * 4):
        incident = incidents.advance(incident, quiet(10 * number, causes=(cause,)))
        titles.append(incident.ongoing and incident.title)
    assert titles == [False, *[sleeps.title] * 3, *[full.title] * 2]


def test_a_bulk_write_is_not_a_victim_of_its_own_dead_rows() -> None:
    plan = replace(scan(dead_rows=10**6), outline=("ModifyTable on orders", "Seq Scan on orders"))
    backfill = lookup(busy=40, calls=100, seconds=40, plan=plan)
    state = replace(USUAL.state, major=12)
    frame = quiet(statements={"new": backfill}, counters={**QUEUE, "cpu": 10, "wal": 4 * 10**8}, state=state)
    assert diagnose(frame, USUAL)[0].cause == Kind.WAL_FLOOD


@pytest.mark.parametrize("major", [12, 18])
def test_a_bulk_load_is_blamed_before_it_has_finished(major: int) -> None:
    """PostgreSQL counts the WAL of a statement only at its end."""
    small = Work("INSERT INTO ticks VALUES ($1)", "shop", "ticker", blocked=30, calls=100, rows=100)
    small.wal = 20_000 if major > 12 else 0
    report = Work("SELECT count(*) FROM orders", "shop", "reports", busy=20, longest=60)
    load = Work("copy pgbench_accounts from stdin", "shop", "pgbench", busy=9, longest=8)
    flood = {"waits": {"commit": 30}, "counters": {"wal": 4 * 10**8}, "state": replace(quiet().state, major=major)}
    (cause, *_) = diagnose(quiet(statements={"small": small, "report": report, "load": load}, **flood), USUAL)
    assert cause.title == "pgbench writes far more WAL than usual"
    if major > 12:
        (cause, *_) = diagnose(quiet(statements={"small": small}, **flood), USUAL)
        assert cause.title == "an unnamed client writes far more WAL than usual"


def test_more_calls_are_no_cause_if_each_is_expensive() -> None:
    frame = quiet(statements={"lookup": lookup(busy=60, calls=15_000, seconds=60, blocks=15e6)}, counters=QUEUE)
    first, *_ = diagnose(frame, USUAL)
    assert first.title == "no cause found for a slow statement of webshop"
    assert first.evidence[:2] == ("1,500 calls per second, usually 100", "each call touches 1,000 blocks for 0.53 rows")


def test_a_statement_that_touches_no_more_blocks_is_a_victim() -> None:
    def frame(**figures: Any) -> Frame:
        return quiet(statements={"report": lookup(plan=scan(indexes={}), **figures)})

    starved = frame(busy=80, calls=200, seconds=80, blocks=200 * 8000)
    starved.counters |= QUEUE
    assert [cause.cause for cause in diagnose(starved, merged([frame(blocks=1000 * 8000)] * 6))] == [Kind.BUSY_NODE]


def test_no_holder_of_a_hot_row_is_terminated() -> None:
    frame = quiet()
    frame.samples = 0
    for pid in range(1, 11):
        holder = Session(pid, state="idle in transaction", transaction_age=3, state_age=0.016)
        waiting = {"state": "active", "event": "Lock:transactionid", "state_age": 3, "blocked_by": (pid,)}
        charge(frame, [holder, *(Session(waiter, **waiting) for waiter in range(20, 27))])
    (cause,) = diagnose(frame, USUAL)
    assert (cause.cause, [fix.code for fix in cause.fixes]) == (Kind.LOCK_CONTENTION, [""])


def test_a_blocker_that_has_ended_is_not_terminated() -> None:
    frame = quiet()
    frame.samples = 0
    holder = Session(1, state="idle in transaction", transaction_age=60, state_age=60)
    charge(frame, [holder, Session(2, state="active", event="Lock:transactionid", blocked_by=(1,))])
    assert diagnose(frame, USUAL)[0].fixes[0].signals == 1
    charge(frame, [])
    assert not any(fix.signals for fix in diagnose(frame, USUAL)[0].fixes)


def test_another_cause_begins_another_incident() -> None:
    other = replace(LOCKED, cause=Kind.MISSING_INDEX, title="table orders has no index on note")
    incident, seen = None, {}
    for number, causes in enumerate([(LOCKED,), (LOCKED,), (), (other,), (other, LOCKED)]):
        incident = incidents.advance(incident, quiet(10 * number, causes=causes))
        seen[incident.began] = incident.cause, incident.middle
    assert seen == {-10: (Kind.IDLE_TRANSACTION, 5), 20: (Kind.MISSING_INDEX, 35)}


@pytest.mark.parametrize(("scanned", "kind"), [(8e6, Kind.UNUSABLE_INDEX), (0, Kind.STALE_STATISTICS)])
def test_old_statistics_are_not_blamed_if_sessions_ignore_the_index_that_they_lead_to(scanned, kind):
    node = replace(BY_INDEX.scans[0], rows=1, terms=(Term("customer_id", ("customer_id",)),))
    plan = replace(BY_INDEX, scans=(node,), tables=(replace(ORDERS, changed_rows=400_000),))
    activity = {"shop": Activity((Reads("public", "orders", blocks=160_000, rows=8e6, scanned=scanned),))}
    frame = quiet(
        statements={"new": lookup(busy=80, calls=200, seconds=80, rows=200, blocks=1_600_000, plan=plan)},
        state=replace(USUAL.state, activity=activity),
    )
    assert diagnose(frame, USUAL)[0].cause == kind


COSTLY_INDEXES = Change(9_500, "", "random_page_cost changed from 4 to 9000", "", "random_page_cost", "4")
COSTLY_SCAN = replace(scan(), at=9_990, settings={"random_page_cost": "9000"})


def first_cause(before: Work | None, plan: Plan | None, *changes: Change) -> Cause:
    """Diagnose a lookup that now reads its whole table."""
    activity = {"shop": Activity((Reads("public", "orders", blocks=160_000, rows=8e6, scanned=8e6),))}
    earlier = quiet(9_000, statements={"lookup": before} if before else {"other": lookup()})
    return diagnose(slower({"activity": activity}, blocks=1_600_000, plan=plan), merged([earlier] * 6), changes)[0]


@pytest.mark.parametrize(
    ("before", "plan"),
    [
        pytest.param(lookup(blocks=4000), COSTLY_SCAN, id="both plans"),
        pytest.param(lookup(blocks=4000, plan=None), COSTLY_SCAN, id="no earlier plan"),
        pytest.param(lookup(blocks=4000, plan=COSTLY_SCAN), COSTLY_SCAN, id="first examined after the change"),
        pytest.param(lookup(blocks=4000), BY_INDEX, id="not examined again"),
        pytest.param(lookup(blocks=4000, plan=None), None, id="no plan at all"),
        pytest.param(None, COSTLY_SCAN, id="too cheap to be recorded"),
    ],
)
def test_a_changed_planner_setting_is_the_first_suspect(before, plan):
    cause = first_cause(before, plan, COSTLY_INDEXES)
    assert cause.title.startswith("a change of random_page_cost")
    assert [fix.code for fix in cause.fixes] == ["pgherd set NAME postgresql.parameters.random_page_cost=4"]


def test_the_plans_show_a_setting_that_changed_while_the_pod_was_replaced():
    assert first_cause(lookup(blocks=4000), COSTLY_SCAN).fixes[0].note == "set random_page_cost back to its default"


def test_a_setting_that_left_the_plan_as_it_was_is_not_blamed():
    assert first_cause(lookup(blocks=4000, plan=scan()), COSTLY_SCAN, COSTLY_INDEXES).cause == Kind.LARGE_SCAN


@pytest.mark.parametrize(
    ("growth", "end"),
    [
        ({}, "it reads many rows of orders to find the first that match."),
        ({"counted_rows": 600, "changed_rows": 399_400}, "399,400 rows of orders have changed since its last ANALYZE."),
    ],
)
def test_a_walk_along_an_index_gets_another_index_only_if_the_statistics_are_current(growth, end):
    terms = (Term("note", ("note",)),)
    walk = replace(BY_INDEX.scans[0], columns=("note",), terms=terms, filtered=True, limited=True)
    plan = replace(BY_INDEX, scans=(walk,), tables=(replace(ORDERS, **growth),))
    assert first_cause(None, plan).sentence.endswith(end)
