"""Loads a dump into one database.

Invariant: all of it is one transaction. It commits only if the file is complete, nothing that existed was overwritten
unasked, and the caller still agrees.
"""

from __future__ import annotations

import contextlib
import re
import shutil
import threading
from collections.abc import Callable, Iterable, Iterator
from itertools import takewhile
from pathlib import Path

import msgspec
import psycopg

from pgherd_instance.jobs.one_database import contents, failures, formats, text
from pgherd_instance.jobs.one_database.server import Server
from pgherd_instance.jobs.one_database.session import LoadSession, begin
from pgherd_instance.postgres import sessions
from pgherd_instance.system.errors import InstanceError
from pgjobs.dumps import extensions
from pgjobs.dumps.adaptation import TARGET, TOLERATED, Adaptation, Run, Skip, Target, created_extension
from pgjobs.dumps.protocol import LoadArguments, LoadState
from pgjobs.dumps.scripts import Script, ScriptError, Statement, in_one_transaction
from pgjobs.sql_quoting import ascii_literal

Report = Callable[[LoadState], None]
"""Receives the state, also just before the commit. It raises InstanceError to cancel the load."""
WATCH_EVERY = 0.25
_AVAILABLE = "SELECT array_agg(name::text) FROM pg_available_extensions"
_OF_THE_SERVER = re.compile(
    r"(?:create|alter|drop|comment on) (role|user(?! mapping)|tablespace|event trigger|publication|subscription)\b"
    r"|(security label)|(?:grant|revoke) (?!.*\bon\b)"
)

_SETTABLE = """
SELECT c.oid, format('%I.%I', nspname, relname), seqincrement
FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid JOIN pg_namespace n ON n.oid = relnamespace
WHERE relpersistence <> 't' AND has_sequence_privilege(seqrelid, 'UPDATE') AND has_schema_privilege(n.oid, 'USAGE')"""
_HAS_SETTERS = """
SELECT true FROM pg_proc p WHERE oid >= 16384 AND prokind <> 'a' AND CASE
  WHEN NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (p.tableoid, p.oid, 'e'))
  THEN pg_get_functiondef(oid) ~* 'setval|restart' END"""
_OF_PG_DUMP = re.compile(r"SELECT pg_catalog\.setval\(('(?:[^']|'')+'), -?\d+, (true|false)\)")
_MAY_SET = re.compile(r"(?i)setval|restart")


def load(server: Server, arguments: LoadArguments, content: Iterable[bytes], report: Report) -> LoadState:
    """Load the file, and return the result. Raises InstanceError."""
    with begin(server, arguments) as session, _scratch(server, session) as folder:
        state = LoadState(owner=session.owner, stands_in_for=session.stands_in_for)
        report(state)
        with _watched(server, session, lambda: report(state)):
            pieces, is_recoded = text.normalized(formats.plain(server, content, folder), arguments.encoding)
            if arguments.replace:
                _empty(session)
            loader = _Loader(session, arguments, state)
            loader.run(Script(pieces), is_recoded=is_recoded)
            loader.finish()
        state.is_ready = True
        report(state)
        session.run(b"COMMIT")
        return state


def _empty(session: LoadSession) -> None:
    try:
        session.run_as_superuser(contents.EMPTYING)
    except (psycopg.errors.LockNotAvailable, psycopg.errors.DeadlockDetected):
        raise InstanceError("--replace: a client is using a table. To fix: stop it, and load again") from None


class _Loader:
    def __init__(self, session: LoadSession, arguments: LoadArguments, state: LoadState) -> None:
        self._session = session
        self._connection = session.connection
        self._arguments = arguments
        self._state = state
        self._before = contents.objects(session.connection)
        self._sequences = Sequences(session)
        self._of_extensions = contents.of_extensions(session.connection)

    def run(self, script: Script, *, is_recoded: bool) -> None:
        target = msgspec.json.decode(sessions.value(self._connection, TARGET), type=Target)
        try:
            for decision in Adaptation(target, is_recoded=is_recoded).of(self._selected(in_one_transaction(script))):
                if isinstance(decision, Skip):
                    self._count_skipped(decision.reason)
                else:
                    self._run(decision, script)
        except ScriptError as error:
            _require_complete(script)
            raise InstanceError(str(error)) from None
        _require_complete(script)
        if not self._state.activity:
            raise InstanceError("the file has nothing to load. To fix: check the command that wrote it")

    def finish(self) -> None:
        """Check what the file has done, and gather statistics for the planner."""
        self._session.run(b"RESET client_encoding")
        self._connection.execute("SET CONSTRAINTS ALL IMMEDIATE; RESET search_path; RESET statement_timeout")
        after = contents.objects(self._connection)
        if not self._arguments.replace and (names := contents.overwritten(self._connection, self._before, after)):
            listed = ", ".join(names[:5]) + (", …" if names[5:] else "")
            raise InstanceError(f"the file would overwrite {listed}. To fix: {failures.REPLACE}")
        for name in self._sequences.undo_rewinds():
            self._count_skipped(f"moving the existing sequence {name} back")
        tables = contents.written_tables(self._connection, after)
        created = set(tables) - self._before
        if self._arguments.replace and not created:
            raise InstanceError("--replace would leave no table, because the file creates none. To fix: check the file")
        self._state.activity = "ANALYZE"
        for table in tables:
            self._session.run(f"ANALYZE {table.name}".encode())
        searched = self._connection.execute("SELECT quote_ident(unnest(current_schemas(false)))").fetchall()
        self._state.unsearched = tuple(sorted({table.schema for table in created} - {name for (name,) in searched}))
        self._state.tables = len(tables)

    def _selected(self, statements: Iterable[Statement]) -> Iterator[Statement]:
        for statement in statements:
            if part := next((part for part in self._arguments.skip if part in statement.text), ""):
                self._count_skipped(f"--skip {part}")
            elif found := _OF_THE_SERVER.match(" ".join(statement.words)):
                self._count_skipped(f"{found[1] or found[2] or 'role'}s")
            elif statement.in_dump and statement.words == ("set", "lock_timeout"):
                continue  # clients would queue behind a lock that the load waits for
            else:
                yield statement

    def _count_skipped(self, reason: str) -> None:
        if reason := reason.encode(errors="replace").decode():
            self._state.skipped[reason] = self._state.skipped.get(reason, 0) + 1

    def _run(self, run: Run, script: Script) -> None:
        statement = run.statement
        if "\0" in statement.text:
            raise ScriptError(f"line {statement.line}: it has a zero byte; copy or dump the file again")
        self._state.activity = f"line {statement.line}: {failures.beginning(statement)}"
        try:
            self._sequences.protect_from(statement)
            if run.as_superuser:
                self._session.run_as_superuser(run.instead)
            elif run.optional:
                self._try(run)
            elif statement.words[:1] in (("copy",), ("insert",)):
                self._state.rows += self._session.run(run.encoded, text.rows_of(statement))
            else:
                self._session.run(run.encoded)
            if created_extension(statement):
                self._of_extensions = contents.of_extensions(self._connection)
        except psycopg.Error as error:
            _require_complete(script)
            self._require_extensions(statement, script)
            was_empty = self._arguments.replace or not self._before
            problem = failures.explained(statement, error, was_empty=was_empty, of_extensions=self._of_extensions)
            raise InstanceError(problem) from None

    def _require_extensions(self, failed: Statement, script: Script) -> None:
        """If the image lacks the extension of this statement, name it together with those that would fail next."""
        if not created_extension(failed):
            return
        available = set(sessions.value(self._session.superuser, _AVAILABLE))
        if created_extension(failed) in available:
            return
        # A dump creates all its extensions before its first table.
        following = takewhile(lambda one: one.words[:2] != ("create", "table"), self._selected(script))
        harmless = {"", *available, *extensions.OF_THE_SERVER}
        missing = [failed, *(one for one in following if created_extension(one) not in harmless)]
        raise InstanceError(failures.missing_extensions(missing)) from None

    def _try(self, run: Run) -> None:
        self._session.run(b"SAVEPOINT pgherd")
        try:
            self._session.run(run.encoded)
        except psycopg.Error as error:
            if error.sqlstate not in TOLERATED:
                raise
            self._session.run(b"ROLLBACK TO pgherd")
            self._count_skipped(run.optional)
        self._session.run(b"RELEASE pgherd")


def _require_complete(script: Script) -> None:
    if line := script.missing_line:
        fix = f"copy or dump it again; if it is complete, append the line {line}"
        raise InstanceError(f"the file seems cut off. To fix: {fix}")


@contextlib.contextmanager
def _scratch(server: Server, session: LoadSession) -> Iterator[Path]:
    """Provide an empty folder. Its name is fixed, so the next load removes what a killed one has left."""
    oid = sessions.value(session.superuser, "SELECT oid FROM pg_database WHERE datname = current_database()")
    folder = server.scratch / f"load-{oid}"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(mode=0o700)
    try:
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)


@contextlib.contextmanager
def _watched(server: Server, session: LoadSession, report: Callable[[], None]) -> Iterator[None]:
    """Report while the block runs. End even a long statement if the caller leaves or a volume fills."""
    ended = threading.Event()
    reasons: list[Exception] = []

    def watch() -> None:
        try:
            while not ended.wait(WATCH_EVERY):
                server.require_space()
                report()
        except (InstanceError, OSError) as error:
            reasons.append(error)
            session.terminate()

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield
    finally:
        ended.set()
        watcher.join()
        if reasons:
            raise InstanceError(str(reasons[0]))


class Sequences:
    """Keeps a load from moving an existing sequence back, whether it fails or commits. Methods raise psycopg.Error.

    No rollback undoes ``setval``, unless the transaction has rewritten the sequence first. That makes clients wait for
    their next value, so it happens only before a statement that may set one.
    """

    def __init__(self, session: LoadSession) -> None:
        self._session = session
        self._connection = session.connection
        self._unprotected = {oid: (name, step) for oid, name, step in self._connection.execute(_SETTABLE)}
        self._has_setters = bool(self._unprotected and sessions.value(self._connection, _HAS_SETTERS))
        self._positions: dict[tuple[str, int], tuple[int, bool]] = {}

    def protect_from(self, statement: Statement) -> None:
        """Take the sequences that this statement may set into the transaction."""
        if not self._unprotected:
            return
        if found := _OF_PG_DUMP.fullmatch(statement.text):
            [(oid,)] = self._connection.execute(f"SELECT {found[1]}::regclass::oid".encode(errors="surrogateescape"))
            self._protect({oid})
        elif _MAY_SET.search(statement.text) or self._has_setters:
            self._protect({oid for (oid,) in self._connection.execute("SELECT seqrelid FROM pg_catalog.pg_sequence")})
            self._unprotected.clear()  # the others were dropped

    def undo_rewinds(self) -> list[str]:
        """Restore the sequences that the file has moved back, and return their names."""
        rewound = []
        for (name, step), (value, is_called) in self._positions.items():
            new_value, is_called_now = self._position(name)
            advance = (new_value + step * is_called_now) - (value + step * is_called)
            if advance * step < 0:
                self._connection.execute("SELECT pg_catalog.setval(%s, %s, %s)", [name, value, is_called])
                rewound.append(name)
        return rewound

    def _protect(self, oids: set[int]) -> None:
        sequences = [self._unprotected.pop(oid) for oid in sorted(oids & self._unprotected.keys())]
        if sequences:
            rewrites = "".join(f"ALTER SEQUENCE {name} INCREMENT BY {step};" for name, step in sequences)
            self._session.run_as_superuser(f"DO {ascii_literal(f'BEGIN {rewrites} END')}")
            self._positions |= {(name, step): self._position(name) for name, step in sequences}

    def _position(self, name: str) -> tuple[int, bool]:
        [(value, is_called)] = self._connection.execute(f"SELECT last_value, is_called FROM {name}")  # noqa: S608
        return value, is_called
