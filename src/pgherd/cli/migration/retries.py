"""Decides after each attempt whether a migration has ended, and how. It does no I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from pgdiagnosis.migration.advice import COMMIT_SOONER, gentler
from pgjobs.migration import Stall

NO_RETRY = "of --no-retry"
HAS_INPUT = "the command's standard input cannot be read twice"
_FIXES = {
    NO_RETRY: "",
    HAS_INPUT: ". To fix: pass the SQL with --file, or add < /dev/null if the command reads no input",
}
"""The advice for the reasons against a retry that say nothing about the data."""
CHECK_FIRST = "check the schema and the data, and run only what is missing"
SHELL_CANNOT_START = (126, 127)
MAX_LONG_HOLDS = 2
"""A statement that holds its lock for too long gets a second attempt, because the first may have met a cold cache."""


@dataclass(frozen=True)
class Outcome:
    """The exit status, and a sentence for the user and the history."""

    status: int
    message: str


@dataclass(frozen=True)
class Aftermath:
    """The ``state`` in which a failed migration has left the database, and the user's next step."""

    state: str
    next_step: str = ""

    def __str__(self) -> str:
        sentence = self.state if self.state.startswith(("pg", "dblink")) else self.state[0].upper() + self.state[1:]
        return f"{sentence}. To continue: {self.next_step}" if self.next_step else sentence

    def added_to(self, outcome: Outcome) -> Outcome:
        """Complete the message of a failure, unless that already has the state."""
        if not outcome.status or self.state in outcome.message:
            return outcome
        return Outcome(outcome.status, f"{outcome.message}. {self}")


@dataclass(frozen=True)
class Attempt:
    """A finished run of the tool. ``danger`` is the reason not to run it again, if there is one."""

    status: int
    stalls: Sequence[Stall]
    danger: str = ""


def danger_of(committed: str, *, retry: bool | None, has_input: bool) -> str:
    """Return why the tool must not run again, or ''.

    ``--retry`` does not override ``has_input``. The tool would get only the rest of its input, and report success.
    """
    if retry is False:
        return NO_RETRY
    if committed and retry is None:
        return committed
    return HAS_INPUT if has_input else ""


def outcome_of(attempts: Sequence[Attempt], *, is_late: bool) -> Outcome | None:
    """Decide how the migration ends after these attempts. Return None if the tool should run again."""
    last = attempts[-1]
    if not last.stalls:
        return _outcome_without_stall(last.status, len(attempts))
    stall = last.stalls[0]
    if not last.status:
        problem = "the command reported success although a statement was cancelled"
        return Outcome(1, f"{problem}: {stall.statement}. To fix: check the schema; give psql -v ON_ERROR_STOP=1")
    holds = sum(1 for attempt in attempts if attempt.stalls and not attempt.stalls[0].blocker)
    if not stall.blocker and (holds >= MAX_LONG_HOLDS or is_late or last.danger):
        advice = COMMIT_SOONER if stall.is_idle else gentler(stall.statement) or COMMIT_SOONER
        also = f". Also check the data: {last.danger}" if last.danger not in ("", *_FIXES) else ""
        return Outcome(1, f"gave up, because this keeps clients waiting: {stall.statement}. To fix: {advice}{also}")
    if last.danger:
        problem = f"a statement waited for {stall.blocker}, and was cancelled. It is not retried, because {last.danger}"
        fix = ". To fix: check the schema and the data. --retry is only for a command that is safe to repeat"
        return Outcome(1, problem + _FIXES.get(last.danger, fix))
    if is_late:
        return gave_up_waiting(stall.blocker)
    return None


def _outcome_without_stall(status: int, attempts: int) -> Outcome:
    if status == 0:
        return Outcome(0, "migrated in 1 attempt" if attempts == 1 else f"migrated in {attempts} attempts")
    if attempts == 1:
        return Outcome(status, f"the migration failed by itself, with exit status {status}")
    fix = "if the tool has recorded the cancellation as a failure, repair that with --before-retry"
    return Outcome(status, f"the retry failed with exit status {status}. To fix: {fix}")


def never_connected(status: int) -> Outcome:
    """Explain a command that has ended with this exit status, and has not used the tunnel."""
    if status in SHELL_CANNOT_START:
        fix = "check its name, and that it is installed and executable"
        return Outcome(status, f"the command could not be started. To fix: {fix}")
    problem = "the command never connected to the database that pgherd gave it"
    fix = "make the tool read DATABASE_URL, or PGHOST, PGPORT, PGDATABASE, PGUSER and PGPASSWORD"
    if status:
        problem += f", and failed with exit status {status}"
        fix = f"see its own error above. If that is about another server, {fix}"
    return Outcome(status or 1, f"{problem}. If it used another one, nothing there was guarded. To fix: {fix}")


def gave_up_waiting(blocker: str) -> Outcome:
    return Outcome(1, f"gave up waiting for {blocker}. To fix: end that transaction, or raise --timeout")


def stopped_repetition(statement: str) -> Outcome:
    problem = f"the retry was stopped before it repeated this write of an earlier attempt: {statement[:100]}"
    return Outcome(1, f"{problem}. To fix: if that is safe to repeat, run the command again")


def pause_after(attempts: int, max_wait: float) -> float:
    """Return the seconds for which clients can catch up. Each further attempt costs them another wait."""
    return min(30.0, 2 * max(1.0, max_wait) * 1.5 ** min(attempts - 1, 10))
