"""``pgherd slow``: the causes of slowness, with evidence, the related change and fixes."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime

import msgspec

from pgdiagnosis.causes import Cause, Change, Fix
from pgdiagnosis.report import Figures, Report
from pgdiagnosis.sessions import tree
from pgdiagnosis.units import duration, number
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.recovery.timestamps import read_time
from pgherd.client.results.diagnosis import Slowness
from pgherd.client.views.performance import Performance, Question, read_performance
from pgherd.errors import PgherdError

TREE_LINES = 8
LONG_STATEMENTS = 5
STATEMENT_WIDTH = 100


@dataclass(frozen=True)
class SlowOptions:
    """Options of ``slow``."""

    at: str = ""
    member: str = ""
    statements: bool = False
    form: Format = Format.TABLE


async def show(invocation: Invocation, name: str, options: SlowOptions) -> None:
    """Print the diagnosis. Raises PgherdError if there are no samples of the requested time."""
    question = Question(read_time(options.at) if options.at else None, member=options.member)
    async with invocation.light_session() as session:
        seen = await read_performance(session, name, question)
    report = seen.report
    if not report.at:
        fix = f"choose a time in the last 30 days at which a member ran; pgherd why {name} lists incidents"
        raise PgherdError(f"{name} has no samples of {options.at}. To fix: {fix}")
    if options.form.for_programs:
        fields, running = msgspec.structs.asdict(report), tuple(seen.long_statements)
        output.result(Slowness(**fields, member=seen.member, note=seen.note, long_statements=running), options.form)
        return
    output.verbatim(headline(seen), "bold" if report.causes else "green")
    if seen.note:
        output.note(seen.note, style="yellow")
    for rank, cause in enumerate(report.causes, 1):
        _cause(rank, cause)
    _long_statements(seen)
    _context(seen)
    if options.statements:
        _statements(report)
    else:
        output.note(
            f"\n--at 14:05 explains an earlier time, and --statements lists the heaviest statements.\n"
            f"To find problems before they slow the database down: pgherd advise {name}",
            "dim",
        )


def headline(seen: Performance) -> str:
    """Summarize the load in one line."""
    report = seen.report
    if report.incident and report.causes:
        lasted = duration(report.at - report.incident.began)
        return f"{seen.member} has been slow since {_clock(report.incident.began)} ({lasted}). {report.describe_load()}"
    state = "delays some sessions" if report.causes else "has recovered" if report.incident else "is not slow"
    return f"{seen.member} {state} at {_clock(report.at)}. {report.describe_load()}"


def print_fix(fix: Fix) -> None:
    """Print a fix on a line of its own, ready to copy, and its note below."""
    note = "; ".join(filter(None, (fix.database and f"in database {fix.database}", fix.note)))
    if fix.database:
        _field("fix", f"{fix.code};", "green")
    elif fix.code:
        _command("fix", fix.code)
    if note:
        _field("" if fix.code else "fix", note, "dim" if fix.code else "")


def _cause(rank: int, cause: Cause) -> None:
    output.say()
    notes = "; ".join(filter(None, (cause.describe_delay(), "an effect of a cause above" if cause.follows else "")))
    output.verbatim(f"{rank}  {cause.title}{notes and f'  ({notes})'}", "bold" if cause.follows else "bold red")
    output.verbatim(f"   {cause.sentence}")
    if cause.statement:
        _field("statement", cause.statement)
    if cause.change:
        _field("change", _change(cause.change))
    for evidence in cause.evidence:
        _field("evidence", evidence)
    for fix in () if cause.follows else cause.fixes:
        print_fix(fix)


def _long_statements(seen: Performance) -> None:
    if seen.long_statements:
        output.say("\nstill running", "bold")
    for one in seen.long_statements[:LONG_STATEMENTS]:
        client, lasts = one.session, duration(one.session.in_state.total_seconds())
        who = f"role {client.role}, pid {client.pid} on {client.member}"
        output.verbatim(f"   {who}, for {lasts}: {client.statement[:STATEMENT_WIDTH]}")
        _command("cancel", one.fix.code)
    if (more := len(seen.long_statements) - LONG_STATEMENTS) > 0:
        output.verbatim(f"   and {more} more, which pgherd sessions lists")


def _command(label: str, code: str) -> None:
    output.say(f"   {label:<10}{code}", "green")


def _context(seen: Performance) -> None:
    locks = tree(seen.report.state.locks) if seen.report.causes else []
    if locks:
        output.say("\nlocks", "bold")
    for depth, session, size, _ in locks[:TREE_LINES]:
        state = f"{'waiting' if session.blocked_by else session.state} for {duration(session.state_age)}"
        others = f" and {size - 1} like it" if size > 1 else ""
        output.verbatim(f"   {'  ' * depth}{session}{others}, {state}: {session.query[:STATEMENT_WIDTH]}")
    if len(locks) > TREE_LINES:
        output.verbatim(f"   and {len(locks) - TREE_LINES} more")
    if seen.other_changes:
        output.say("\nalso changed", "bold")
    for change in seen.other_changes[-5:]:
        output.verbatim(f"   {_change(change)}")


def _statements(report: Report) -> None:
    def beside(now: str, usual: Figures | None, usually: str) -> str:
        return f"{now} ({usually if usual else 'new'})"

    rows = []
    for row in report.statements:
        usual = row.usual or Figures(0, 0, 0)
        sessions = beside(number(row.now.sessions), row.usual, number(usual.sessions))
        mean = beside(duration(row.now.mean), row.usual, duration(usual.mean))
        calls = beside(number(row.now.calls), row.usual, number(usual.calls))
        rows.append([sessions, mean, calls, *map(output.one_line, (row.application, row.text[:STATEMENT_WIDTH]))])
    output.say()
    output.table(["SESSIONS (USUAL)", "TIME PER CALL", "CALLS/S", "APPLICATION", "STATEMENT"], rows)


def _change(change: Change) -> str:
    return f"{_clock(change.at)}  {change.what}{f' ({change.by})' if change.by else ''}"


def _clock(timestamp: float) -> str:
    return f"{datetime.fromtimestamp(timestamp, UTC).astimezone():%H:%M:%S}"


def _field(label: str, text: str, style: str = "") -> None:
    output.verbatim(f"   {label:<10}{text}", style)
