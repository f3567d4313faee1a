"""``pgherd sessions``: the client sessions of all members."""

from __future__ import annotations

from functools import partial

from pgdiagnosis.units import duration
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.client.views.sessions import ClientSession, ClusterSessions, read_sessions
from pgherd.errors import PgherdError

HEADERS = ("MEMBER", "PID", "ROLE", "DATABASE", "APPLICATION", "FROM", "STATE", "FOR", "WAITS FOR", "STATEMENT")
STATEMENT_WIDTH = 60


async def show(invocation: Invocation, name: str, member: str, form: Format) -> None:
    """Print the sessions. Raises PgherdError afterwards if no member has answered."""
    async with invocation.light_session() as session:
        found = await read_sessions(session, name, member)
    output.result(found, form, partial(_print, width=None if form is Format.WIDE else STATEMENT_WIDTH))
    if all(one.sessions is None for one in found.members):
        raise PgherdError(f"the sessions of {name} are unknown. To find the cause: pgherd status {name}")


def _print(found: ClusterSessions, width: int | None) -> None:
    rows: list[list[object]] = []
    for member in found.members:
        rows += [_row(one, width) for one in member.sessions or ()]
        if not member.sessions:
            rows.append(
                [member.member, *[None] * 5, "unknown" if member.sessions is None else "no sessions", *[""] * 3]
            )
    output.table(HEADERS, rows, optional=("DATABASE", "FROM", "APPLICATION"))
    for member in found.members:
        if member.sessions is None:
            output.warn(f"{member.member}: {member.problem}")


def _row(one: ClientSession, width: int | None) -> list[object]:
    # A session that waits for its client's next statement is idle, which its state already says.
    event = one.wait_event if one.state == "active" else ""
    waits = f"PID {', '.join(map(str, one.blocked_by))}" if one.blocked_by else event
    statement = one.statement if width is None or len(one.statement) <= width else f"{one.statement[: width - 1]}…"
    names = map(output.one_line, (one.role, one.database, one.application))
    lasts = duration(one.in_state.total_seconds())
    return [one.member, one.pid, *names, one.address or "the pod", one.state, lasts, waits, statement]
