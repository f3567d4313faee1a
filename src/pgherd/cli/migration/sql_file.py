"""Runs a file of SQL as ``psql -v ON_ERROR_STOP=1`` would. A second run continues with the transaction that failed."""

from __future__ import annotations

import re
import sys
from pathlib import Path
from typing import Any

import psycopg
from psycopg import generators
from psycopg.pq import ExecStatus, TransactionStatus

from pgdiagnosis.migration.scripts import DETACHES, Statement, commits_inside, statements
from pgherd.cli import output
from pgherd.cli.migration.commits import other_sessions
from pgherd.cli.migration.program import Program
from pgherd.cli.migration.retries import CHECK_FIRST, Aftermath
from pgherd.cli.migration.tunnel import Tunnel
from pgherd.client.manifests.files import decode
from pgherd.errors import PgherdError

MAX_FILE_SIZE = 16 * 2**20
_DECLARE_EXTENSION = (
    "To fix: let the operator create it, in spec.preparedDatabases.DATABASE.extensions (docs/extensions.md), "
    "and write CREATE EXTENSION IF NOT EXISTS"
)
_SETS = re.compile(r"(set|reset)\b(?! (local|constraints|transaction))|select (pg_catalog )?set_config")
_SESSION_STATE = re.compile(r"create (\w+ ){0,2}temp|prepare|declare|select .*advisory_lock")
"""Commands with an effect on the session that a new session would lack."""
_BOUNDARY = re.compile(r"(begin|start|commit|end|abort|prepare transaction|rollback(?!.* to\b))\b")
_OPENS = re.compile(r"begin|start|.* and chain")
"""Matches the boundaries after which a transaction is open."""
_COMMITS = re.compile(r"(commit|end)\b")


class SqlFile:
    """A migration in a ``file``, or on standard input for ``-``. Raises PgherdError if pgherd cannot run it.

    The statements before ``from_line`` count as committed. If it ``is_atomic``, the others run in one transaction.
    """

    def __init__(self, file: str, *, from_line: int = 0, is_atomic: bool = False) -> None:
        self._file = file
        self._statements = list(statements(_read(file)))
        self._committed = 0
        """Number of statements that are not run again."""
        self._has_chained = False
        self._is_in_doubt = False
        """True if more may be committed than is counted."""
        self._danger = ""
        self._failed: Statement | None = None
        if not self._statements:
            raise PgherdError(f"{file} has no statement")
        for one in self._statements:
            if one.has_backslash or (one.command.startswith("copy") and re.search(r"(?i)\bSTD(IN|OUT)\b", one.text)):
                fix = f"run it with psql: -- psql -v ON_ERROR_STOP=1 -f {file}"
                raise PgherdError(f"{file}:{one.line}: only psql has backslash commands and COPY data. To fix: {fix}")
        if from_line:
            self._skip_to(from_line)
        if is_atomic:
            self._enclose_in_transaction()

    async def run(self, tunnel: Tunnel) -> int:
        keywords: dict[str, Any] = tunnel.keywords | {"application_name": "pgherd migration", "client_encoding": "UTF8"}
        try:
            connection = await psycopg.AsyncConnection.connect(**keywords, autocommit=True, prepare_threshold=None)
        except psycopg.Error as error:
            output.note(f"{self._file}: {error}", style="red")
            return 1
        connection.add_notice_handler(lambda notice: output.note(f"{notice.severity}: {notice.message_primary}"))
        try:
            return await self._continue(connection)
        finally:
            await connection.close()

    def danger(self, tunnel: Tunnel) -> str:
        return self._danger or self._danger_of_other_sessions()

    def aftermath(self, tunnel: Tunnel) -> Aftermath:
        if self._committed == len(self._statements):
            return Aftermath("the whole file is committed")
        line = self._statements[self._committed].line
        same_line = sum(one.line == line for one in self._statements[: self._committed])
        place = f"statement {same_line + 1} of line {line}" if same_line else f"line {line}"
        if self._is_in_doubt or tunnel.lasting_danger or self._danger_of_other_sessions():
            return Aftermath(_perhaps_more(place), CHECK_FIRST)
        if not self._committed:
            return Aftermath("nothing is committed", "run it again")
        state = f"everything before {place} is committed, and nothing else"
        if same_line or self._danger_of_new_session():
            return Aftermath(state, "remove the committed changes from the file, and run it again")
        return Aftermath(state, f"run it again with --from-line {line}")

    def identity(self) -> dict[str, str]:
        name = "standard input" if self._file == "-" else Path(self._file).name
        return {"file": name.encode(errors="replace").decode()}

    def has_input(self) -> bool:
        return False

    async def run_shell(self, command: str, tunnel: Tunnel) -> int:
        return await Program(["sh", "-c", command]).run(tunnel)

    def _skip_to(self, line: int) -> None:
        """Count the earlier statements as committed. Raises PgherdError if the others cannot run without them."""
        option = f"--from-line {line}"
        if all(one.line != line for one in self._statements):
            fix = "name the first line of the first statement that is not committed"
            raise PgherdError(f"{option}: no statement begins in this line of {self._file}. To fix: {fix}")
        skipped = [one for one in self._statements if one.line < line]
        boundary = next((one for one in reversed(skipped) if _BOUNDARY.match(one.command)), None)
        if boundary and _OPENS.match(boundary.command):
            fix = "name the line of a BEGIN, or one outside a transaction"
            raise PgherdError(f"{option}: this is inside the transaction of line {boundary.line}. To fix: {fix}")
        self._committed = len(skipped)
        if danger := self._danger_of_new_session():
            raise PgherdError(f"{option}: {danger}. To fix: remove the committed changes from the file instead")

    def _enclose_in_transaction(self) -> None:
        """Put BEGIN and COMMIT around the statements to run. Raises PgherdError if one of them could commit earlier."""
        pending = self._statements[self._committed :]
        if boundary := next((one for one in pending if _BOUNDARY.match(one.command)), None):
            fix = "remove the file's BEGIN and COMMIT, or omit --single-transaction"
            raise PgherdError(f"{self._file}:{boundary.line}: this begins or ends a transaction. To fix: {fix}")
        self._statements.insert(self._committed, Statement("BEGIN", pending[0].line, "begin"))
        self._statements.append(Statement("COMMIT", pending[-1].line, "commit"))

    async def _continue(self, connection: psycopg.AsyncConnection[Any]) -> int:
        """Run the statements that are not committed yet, with the settings of the others. Return the exit status."""
        for number, statement in enumerate(self._statements):
            if number < self._committed and not _SETS.match(statement.command):
                continue
            was_open = connection.info.transaction_status != TransactionStatus.IDLE
            late_error = None
            can_commit = not was_open or bool(_COMMITS.match(statement.command))
            self._is_in_doubt = self._has_chained or can_commit
            try:
                if number < self._committed:
                    await _restore_setting(connection, statement)
                else:
                    late_error = await self._execute(connection, statement)
            except psycopg.Error as error:
                is_rolled_back = error.diag.severity_nonlocalized == "ERROR" and not commits_inside(statement.text)
                self._is_in_doubt = self._has_chained or (can_commit and not is_rolled_back)
                self._fail(statement, error, self._danger_of_failure(statement, error, was_open=was_open))
                return 1
            is_open = connection.info.transaction_status != TransactionStatus.IDLE
            self._has_chained = is_open and (self._has_chained or bool(_COMMITS.match(statement.command)))
            self._is_in_doubt = self._has_chained
            if not is_open:
                self._committed = max(self._committed, number + 1)
            if late_error:
                danger = self._danger_of_failure(statement, late_error, was_open=True) if is_open else ""
                self._fail(statement, late_error, danger)
                return 1
        if self._committed < len(self._statements):
            line = self._statements[self._committed].line
            output.note(f"{self._file}:{line}: this transaction has no COMMIT, so it is rolled back", style="red")
            return 1
        return 0

    async def _execute(self, connection: psycopg.AsyncConnection[Any], statement: Statement) -> psycopg.Error | None:
        """Run a statement. If it is a concurrent detachment that was cancelled in its second half, finalize it."""
        try:
            return await _complete(connection, statement.text)
        except psycopg.errors.ObjectNotInPrerequisiteState:
            if statement is not self._failed or not (found := DETACHES.match(statement.text)):
                raise
            return await _complete(connection, f"{statement.text[: found.start(1)]}FINALIZE")

    def _fail(self, statement: Statement, error: psycopg.Error, danger: str) -> None:
        output.note(f"{self._file}:{statement.line}: {str(error).strip()}", style="red")
        if isinstance(error, psycopg.errors.InsufficientPrivilege) and statement.command.startswith("create extension"):
            output.note(_DECLARE_EXTENSION)
        self._danger = danger or self._danger_of_new_session()
        self._failed = statement

    def _danger_of_failure(self, statement: Statement, error: psycopg.Error, *, was_open: bool) -> str:
        """Return why a retry is unsafe, or ''. The result of a commit is unknown if the session ends during it."""
        is_inside = was_open and not _COMMITS.match(statement.command)
        is_resumable = not commits_inside(statement.text) or DETACHES.match(statement.text)
        if not self._has_chained and (is_inside or (isinstance(error, psycopg.errors.QueryCanceled) and is_resumable)):
            return ""
        return _perhaps_more(f"line {self._statements[self._committed].line}")

    def _danger_of_other_sessions(self) -> str:
        return other_sessions.danger_in(" ".join(statement.text for statement in self._statements))

    def _danger_of_new_session(self) -> str:
        lines = (one.line for one in self._statements[: self._committed] if _SESSION_STATE.match(one.command))
        return next((f"a new session would lack the effect of line {line}" for line in lines), "")


def _perhaps_more(place: str) -> str:
    return f"everything before {place} is committed, and perhaps a part of the rest"


async def _complete(connection: psycopg.AsyncConnection[Any], text: str) -> psycopg.Error | None:
    """Run a statement, and raise its error. Return an error that PostgreSQL sends after it has confirmed the statement.

    A cancellation during the commit can cause that. ``execute()`` would raise it, and hide the confirmation.
    """
    connection.pgconn.send_query(text.encode())
    *confirmed, last = await connection.wait(generators.execute(connection.pgconn))
    if last.status != ExecStatus.FATAL_ERROR:
        return None
    error = psycopg.errors.error_from_result(last)
    if not confirmed or not isinstance(error, psycopg.errors.QueryCanceled):
        raise error
    return error


async def _restore_setting(connection: psycopg.AsyncConnection[Any], statement: Statement) -> None:
    """Repeat a committed statement. PostgreSQL refuses if it would also repeat a write."""
    await connection.execute(f"BEGIN READ ONLY; {statement.text}\n; COMMIT".encode())


def _read(file: str) -> str:
    """Read the file. Refuse a NUL, at which libpq would end a statement."""
    try:
        with sys.stdin.buffer if file == "-" else Path(file).expanduser().open("rb") as stream:
            content = stream.read(MAX_FILE_SIZE + 1)
    except OSError as error:
        raise PgherdError(f"{file}: {error.strerror}") from None
    if len(content) > MAX_FILE_SIZE:
        raise PgherdError(f"{file} is larger than 16 MiB. To fix: run it with psql: -- psql -v ON_ERROR_STOP=1 -f FILE")
    text = decode(content, file)
    if "\0" in text:
        raise PgherdError(f"{file} is not UTF-8 text. To fix: save the file as UTF-8")
    return text
