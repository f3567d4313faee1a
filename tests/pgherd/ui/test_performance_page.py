"""The Performance page shows what members report as text, and offers to end only the session that blocks."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from pgdiagnosis.causes import Change, Fix
from pgdiagnosis.frames import Connections, Pool, State
from pgdiagnosis.incidents import Incident
from pgdiagnosis.plans import Inner, Plan
from pgdiagnosis.report import Report, report, statement_report
from pgdiagnosis.rules.memory import MemoryUse
from pgdiagnosis.sessions import Session
from pgherd.client.views.performance import Performance, Question, with_kills
from pgherd.facts.key import Key
from pgherd.ui.clock import Clock
from pgherd.ui.load_chart import draw
from pgherd.ui.pages.performance import view
from pgherd.ui.permissions import Offers
from pgherd.ui.rendering import TEMPLATES
from pgherd.ui.small_charts import of_statement
from tests.pgdiagnosis.frames import LOCKED, lookup, quiet
from tests.pgherd.plan.worlds import LEADER, observed

MARKUP = "<img src=x onerror=alert(1)>"
CLOCK = Clock(datetime.now(UTC), "UTC")
KEY = Key("default", "acid-a")


def render(seen: Report, split: str = "wait", question: Question | None = None, note: str = "") -> str:
    content = view(KEY, Performance("acid-a-0", seen, note=note), question or Question(), CLOCK, split)
    return TEMPLATES.get_template("performance.html").render(
        content,
        clock=CLOCK,
        problem="",
        offers=Offers("default", {}),
        session_link=lambda member, signal, pid, started: f"/{signal}/{pid}",
    )


def test_text_stays_text_and_the_blocker_has_a_button() -> None:
    change = Change(9_995, MARKUP, MARKUP, MARKUP)
    texts = {"title": MARKUP, "sentence": MARKUP, "statement": MARKUP, "evidence": (MARKUP,)}
    cause = replace(LOCKED, **texts, fixes=(Fix(MARKUP, MARKUP, MARKUP),), change=change)
    holder = Session(1, 5, application=MARKUP, state="idle in transaction", query=MARKUP)
    locks = (holder, *(replace(holder, pid=pid, state="active", blocked_by=(1,)) for pid in (2, 3)))
    state = State(connection_limit=97, connections=(Connections(MARKUP, "idle", 3),), locks=locks)
    work = replace(lookup(), text=MARKUP, application=MARKUP)
    frames = [quiet(9_990), quiet(causes=(cause,), changes=[change], state=state, statements={"one": work})]
    seen = report(frames, quiet(), [Incident(9_980, 10_000, cause.cause, MARKUP, 12, ongoing=True)], 10_000)
    page = render(seen)
    assert MARKUP not in page
    assert "Slow since 02:46:20" in page
    assert (page.count('href="/terminate/1"'), page.count('href="/cancel/')) == (1, 0)
    assert "pid 2 and 1 like it" in page


def test_the_chart_stacks_waits_and_leaves_a_gap_without_samples() -> None:
    frames = [quiet(end, waits={"cpu": 10, "lock": 30}) for end in (10, 20, 100)]
    cpu, lock = draw(report(frames, None, [], 100), CLOCK).areas
    assert (cpu.color, lock.color, lock.path.count("M")) == ("wait-cpu", "wait-lock", 2)
    assert cpu.path.startswith("M0.0 77.27L")
    assert lock.path.startswith("M0.0 9.09L")


@pytest.mark.parametrize("split", ["wait", "statement", "role", "application"])
def test_each_split_has_the_whole_load_and_the_clients_in_the_pooler(split: str) -> None:
    names = {"roles": {MARKUP: 20.0}, "applications": {MARKUP: 10.0}, "statements": {MARKUP: lookup()}}
    state, counters = State(pool=Pool(waiting=8)), {"pool_waiting": 80}
    seen = report(
        [quiet(end, waits={"cpu": 20}, state=state, counters=counters, **names) for end in (10, 20)], None, [], 20
    )
    *sessions, pool = draw(seen, CLOCK, split).areas
    assert (sum(area.mean for area in sessions), pool.mean, pool.edge[:10]) == (pytest.approx(2), 8, "M0.0 9.09L")
    page = render(seen, split)
    assert "Not slow. Clients waiting in the pooler: 8. Busy or waiting sessions: 2 on average" in page
    assert MARKUP not in page


def test_a_statement_opens_at_the_same_member_time_and_period() -> None:
    seen, question = report([quiet()], quiet(), [], 10_000), Question(datetime.fromtimestamp(10_000, UTC), 10_800)
    link = "/statement?member=acid-a-0&amp;period=10800&amp;at=1970-01-01T02%3A46%3A40%2B00%3A00&amp;key=lookup"
    assert link in render(seen, question=question)
    assert "/statement?" not in render(seen, note="This member has no samples.")


def test_the_page_of_a_statement_marks_what_changed_in_its_plan() -> None:
    work = replace(
        lookup(plan=Plan(15, (MARKUP,), inner=(Inner(MARKUP, Plan(15, ("Seq Scan on items",))),)), blocks=5000),
        text=MARKUP,
        application=MARKUP,
    )
    seen = statement_report("lookup", [quiet(10), quiet(20, statements={"lookup": work})], quiet(), 20)
    content = view(KEY, Performance("acid-a-0", seen), Question(), CLOCK)
    content |= {"report": seen, "small": of_statement(seen.statement, CLOCK), "member": "", "statement_key": MARKUP}
    page = TEMPLATES.get_template("statement.html").render(content, clock=CLOCK, problem="")
    assert MARKUP not in page
    assert "<ins>&lt;img" in page
    assert "<code>Seq Scan on items</code>" in page
    assert "<del>Index Scan using orders_idx on orders</del>" in page


def test_the_evidence_of_a_past_statement_is_that_of_its_time() -> None:
    work = lookup()
    past = quiet(20, statements={"lookup": work}, causes=(replace(LOCKED, statement=work.text),))
    seen = statement_report("lookup", [past, quiet(5000, statements={})], quiet(), 5000)
    content = view(KEY, Performance("acid-a-0", seen), Question(), CLOCK)
    content |= {"report": seen, "small": [], "member": "", "statement_key": "lookup"}
    page = TEMPLATES.get_template("statement.html").render(content, clock=CLOCK, problem="")
    assert '?at=1970-01-01T00%3A00%3A20%2B00%3A00">Evidence and fix' in page


def test_a_killed_container_is_the_first_cause_for_three_minutes() -> None:
    pods = list(observed([LEADER.but(killed="1970-01-01T02:46:00Z")]).pods)
    sampled = report([quiet(causes=(LOCKED,))], None, [], 10_000)
    killed, locked = with_kills(sampled, pods, 10_000).causes
    assert (killed.title, killed.change.at, locked) == ("acid-demo-0 ran out of memory", 9_960, LOCKED)
    assert killed.fixes[-1].code == "pgherd set NAME resources.limits.memory=1024Mi"
    assert with_kills(Report(), pods, 9_960).at == 9_960, "the member needs no samples"
    assert with_kills(Report(), pods, 9_959) == with_kills(Report(), pods, 10_140) == Report()


def test_work_mem_is_blamed_only_for_the_memory_of_sessions() -> None:
    def blamed(*records: MemoryUse, limit: int = 512) -> tuple[str, ...]:
        sampled = report([quiet()], None, [], 10_000)
        sampled.crowding, sampled.state.memory_limit = records, limit << 20
        return with_kills(sampled, pods, 10_000).causes[0].objects

    pods = list(observed([LEADER.but(killed="1970-01-01T02:46:00Z")]).pods)
    helpers = MemoryUse(9_958, helpers=160 << 20, sessions=40 << 20, shared=50 << 20)
    sessions = MemoryUse(9_958, helpers=70 << 20, sessions=330 << 20, shared=100 << 20)
    after_the_restart = MemoryUse(9_990, helpers=70 << 20, sessions=330 << 20, shared=100 << 20)
    assert blamed(helpers, after_the_restart) == blamed(limit=250) == ("limits.memory",)
    assert blamed(sessions) == blamed() == ("work_mem", "limits.memory")
