"""Follows the transactions of one run of a tool, and tells whether it has committed a change without recording it.

Invariant: a change counts as committed unless its rollback was seen. A record counts only if its commit was seen.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from pgdiagnosis.migration.scripts import shown
from pgherd.cli.migration.commits import other_sessions
from pgherd.cli.migration.commits.commands import Command, Purpose
from pgherd.cli.migration.commits.probe import Written
from pgherd.cli.migration.commits.targets import has_fixed_target

_HARMLESS = re.compile(
    "SAVEPOINT|RELEASE|SET( CONSTRAINTS)?|RESET|SHOW|LOCK TABLE|PREPARE|ANALYZE|VACUUM"
    "|(UN)?LISTEN|(CLOSE|DEALLOCATE|DISCARD).*"
)
_CHANGED_ROWS = re.compile("(INSERT 0|UPDATE|DELETE|MERGE) [1-9][0-9]*")
"""Both match the tags with which PostgreSQL confirms a statement."""
_MAY_LEAVE_BLOCK = (Purpose.COMMIT, Purpose.ROLLBACK, Purpose.UNREAD)
_COMPARED_CHARACTERS = 1000
_UNREAD = "a statement that pgherd could not read"


class Repetition(ConnectionAbortedError):
    """A retry was about to repeat a write. Its connection must end."""


@dataclass(frozen=True)
class Change:
    """A series of writes, with the ``text`` of the first. ``last`` numbers the last among the tool's statements."""

    text: str
    last: int
    is_certain: bool = True

    def __str__(self) -> str:
        verb = "has already" if self.is_certain else "may have"
        return f"the tool {verb} committed this: {shown(self.text)[:100] or _UNREAD}"


@dataclass
class Transaction:
    """The work of a session since its last commit or rollback."""

    change: Change | None = None
    record: int = 0
    """Number of its last record."""
    touches_history: bool = False
    """True if it may have a record, even one that does not count."""
    unproved: Change | None = None
    """Statements since the last probe, which the next probe can prove harmless."""
    is_bookkeeping: bool = True
    """True if all unproved statements may write to the tool's own tables."""
    writes: frozenset[Written] = frozenset()
    """Answer of the last probe."""
    is_block: bool = False
    """True if it is known to last until COMMIT or ROLLBACK."""
    has_failed: bool = False

    def add(self, change: Change) -> None:
        if self.change and self.change.last < self.record < change.last:
            self.change = None
        self.change = _joined(self.change, change)


class Ledger:
    """One run of a tool. The verdict is final once all of its connections are closed.

    The writes before the first record may come from a hook that runs at each start, instead of a migration. Only the
    next run shows that, so it gets them from the ``previous`` ledger, and is stopped before it repeats one.
    """

    def __init__(self, previous: Ledger | None = None) -> None:
        self.numbers = itertools.count(1)
        self.unrecorded: dict[ToolSession, Change] = {}
        self.lasting_danger = ""
        """A reason against a retry that no record removes."""
        self.is_stopped = False
        """True after a cancellation. A later record, such as that of the failure, finishes no migration."""
        self.has_advanced = False
        """True if a record may have been committed."""
        self.repetition = ""
        """The statement for which this run was stopped."""
        self._first_writes: set[str] = set()
        self._forbidden: frozenset[str] = previous.committed_first_writes if previous else frozenset()

    @property
    def committed_first_writes(self) -> frozenset[str]:
        """The writes with which this run and earlier ones began, without their constants."""
        return self._forbidden | self._first_writes if self.has_advanced else self._forbidden

    def admit(self, command: Command) -> None:
        """Check a statement before it is sent. Raises Repetition."""
        self.lasting_danger = self.lasting_danger or other_sessions.danger_in(command.text)
        if self._forbidden and not self.has_advanced and _shape(command.text) in self._forbidden:
            self.repetition = self.repetition or _shape(command.text)
        if self.repetition:
            raise Repetition

    def note(self, change: Change) -> None:
        """Remember a write before the first record. Queries after a write are not probed, and most only read."""
        if not self.has_advanced and (change.is_certain or not self._first_writes):
            self._first_writes.add(_shape(change.text))

    @property
    def danger(self) -> str:
        """The reason why another run could change something twice, or ''."""
        return str(next(iter(self.unrecorded.values()), self.lasting_danger))

    def danger_for(self, argv: Sequence[str]) -> str:
        """Like :attr:`danger`, but also if another run of this command could pass its target."""
        if self.has_advanced and not self.danger and not has_fixed_target(argv):
            return "the command has finished some migrations, and its target may be relative, as in downgrade -2"
        return self.danger

    def record(self, number: int) -> None:
        """Forget the changes before a record. It covers only its own program, whose connections are still open."""
        for session, change in list(self.unrecorded.items()):
            if session.is_open and change.last < number:
                del self.unrecorded[session]


class ToolSession:
    """Enters the answers of one PostgreSQL session in the ledger."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._transaction = Transaction()
        self.is_open = True

    def needs_probe(self, command: Command) -> bool:
        """True if a probe after the statement can matter. A missing probe can only prevent a retry."""
        change = self._transaction.change
        if change and change.last > self._transaction.record:
            return command.purpose is Purpose.RECORD
        if command.purpose is Purpose.ROWS:
            return self not in self._ledger.unrecorded
        return command.purpose in (Purpose.QUERY, Purpose.RECORD, Purpose.BOOKKEEPING, Purpose.SETUP)

    def completed(self, command: Command, tag: str) -> None:
        """Enter a statement that PostgreSQL has confirmed with this tag."""
        if tag == "COMMIT":
            self._commit()
        elif tag == "ROLLBACK":
            self._roll_back(command)
        elif tag == "PREPARE TRANSACTION":
            self._ledger.lasting_danger = "the tool has prepared a transaction, which any session can commit"
            self._transaction = Transaction()
        elif tag in ("BEGIN", "START TRANSACTION"):
            self._transaction.is_block = True
        else:
            self._enter(command, tag)
            if not command.is_atomic and not self._transaction.is_block:
                self._assume_commit()

    def probed(self, writes: frozenset[Written] | None) -> None:
        """Judge the statements since the last probe."""
        if writes is None:
            self._give_up_proof()
            return
        transaction = self._transaction
        new = writes - transaction.writes
        if transaction.unproved and not all(transaction.is_bookkeeping and one.is_bookkeeping for one in new):
            self._add(replace(transaction.unproved, is_certain=True))
        transaction.writes = writes
        transaction.unproved = None
        transaction.is_bookkeeping = True

    def failed(self, command: Command) -> None:
        """Enter a failed statement. Earlier changes are kept, because a rollback to a savepoint can still save them."""
        if not command.is_atomic and not self._transaction.is_block:
            if command.can_fail_halfway:
                self._add(self._change(command, is_certain=False))
            self._assume_commit()
        self._transaction.has_failed = True

    def failed_late(self) -> None:
        """Enter an error after the last statement. PostgreSQL can notice a cancellation after it has committed."""
        if not self._transaction.is_block:
            self._assume_commit()
        self._transaction.has_failed = True

    def ready(self, *, is_in_block: bool) -> None:
        """Enter a ReadyForQuery message. Outside a transaction block, the transaction has ended."""
        if is_in_block:
            self._transaction.is_block = True
        elif self._transaction.has_failed:
            self._transaction = Transaction()
        else:
            self._commit()

    def ended(self, unanswered: Sequence[Command]) -> None:
        """Close the session. PostgreSQL may have run the ``unanswered`` statements."""
        self.is_open = False
        if unanswered and unanswered[-1].purpose is Purpose.ROLLBACK:
            unanswered = unanswered[:-1]
        if self._transaction.is_block and not any(one.purpose in _MAY_LEAVE_BLOCK for one in unanswered):
            return
        for command in unanswered:
            if command.purpose not in (Purpose.SESSION, Purpose.COMMIT, Purpose.ROLLBACK):
                self._add(self._change(command, is_certain=False))
        self._assume_commit()

    def _enter(self, command: Command, tag: str) -> None:
        transaction = self._transaction
        purpose = command.purpose
        if _HARMLESS.fullmatch(tag) or (purpose is Purpose.SESSION and tag == "DECLARE CURSOR"):
            return
        if purpose is Purpose.SETUP and tag in ("CREATE TABLE", "CREATE INDEX", "CREATE SCHEMA", "CREATE EXTENSION"):
            return
        has_changed_rows = _CHANGED_ROWS.fullmatch(tag)
        is_bookkeeping = purpose in (Purpose.RECORD, Purpose.BOOKKEEPING)
        is_record = purpose is Purpose.RECORD and bool(has_changed_rows)
        transaction.touches_history |= is_record
        if is_record and not self._ledger.is_stopped:
            self._give_up_proof()
            transaction.record = next(self._ledger.numbers)
        elif is_bookkeeping or (purpose in (Purpose.QUERY, Purpose.ROWS) and not has_changed_rows):
            transaction.unproved = _joined(transaction.unproved, self._change(command, is_certain=False))
            transaction.is_bookkeeping &= is_bookkeeping
        else:
            self._add(self._change(command, is_certain=True))

    def _roll_back(self, command: Command) -> None:
        """Enter a rollback. One to a savepoint has the same tag, but may keep any change, and undo any record."""
        if command.purpose in (Purpose.ROLLBACK, Purpose.COMMIT):
            self._transaction = Transaction()
            return
        self._transaction.record = 0
        self._transaction.has_failed = False
        self._transaction.is_block = command.purpose is Purpose.ROLLBACK_TO

    def _commit(self) -> None:
        self._give_up_proof()
        transaction = self._transaction
        self._transaction = Transaction()
        self._ledger.record(transaction.record)
        self._ledger.has_advanced |= transaction.touches_history
        if transaction.change and transaction.change.last > transaction.record:
            self._ledger.unrecorded[self] = _joined(self._ledger.unrecorded.get(self), transaction.change)

    def _assume_commit(self) -> None:
        """End a transaction whose result is unknown."""
        self._transaction.record = 0
        if change := self._transaction.change:
            self._transaction.change = replace(change, is_certain=False)
        self._commit()

    def _give_up_proof(self) -> None:
        if self._transaction.unproved:
            self._add(self._transaction.unproved)
        self._transaction.unproved = None
        self._transaction.is_bookkeeping = True

    def _add(self, change: Change) -> None:
        self._transaction.add(change)
        self._ledger.note(change)

    def _change(self, command: Command, *, is_certain: bool) -> Change:
        return Change(command.text, next(self._ledger.numbers), is_certain)


def _shape(text: str) -> str:
    return shown(text[:_COMPARED_CHARACTERS]) if text else _UNREAD


def _joined(first: Change | None, second: Change) -> Change:
    return replace(first, last=max(first.last, second.last)) if first else second
