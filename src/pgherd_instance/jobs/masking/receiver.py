"""Loads a masked copy into the receiver's empty database, in one transaction."""

from __future__ import annotations

import contextlib
import select
import tempfile
from collections.abc import Callable

import psycopg

from pgherd_instance.jobs.masking.stream import MaskedCopy, Step, require_none
from pgherd_instance.jobs.migration.login import Connection
from pgherd_instance.postgres import sessions
from pgherd_instance.system.errors import InstanceError
from pgjobs.masking.protocol import FILLED, Receiver, RefreshResult
from pgjobs.sql_quoting import identifier, literal

LONGEST = 24 * 3600.0
"""Seconds for a whole refresh. The limit is fixed, because the check of a constraint reports no progress."""
_NO_FILE = "/dev/null/none"
_OPTIONS = (
    "-c statement_timeout=0 -c lock_timeout=0 -c idle_session_timeout=0 -c client_connection_check_interval=5s"
    " -c default_transaction_read_only=off -c default_transaction_isolation=read\\ committed"
)
_KEEPALIVES = {"keepalives_idle": 30, "keepalives_interval": 10, "keepalives_count": 6}
_FIXES = {
    "22": "choose a rule whose result fits the column",
    "23": "choose rules whose results satisfy it, or mark the table as empty",
    "42501": "drop that object in the source; only a superuser could create it in the copy",
    "53100": "raise spec.volume.size of the receiver",
    "53200": "raise max_locks_per_transaction or the memory of the receiver",
}
"""By SQLSTATE or its class."""


def fill(copy: MaskedCopy, receiver: Receiver, say: Callable[[str], None]) -> RefreshResult:
    """Send the copy, and mark the database as filled. ``say`` gets each step's subject. Raises InstanceError."""
    stop, subject, rows, tables = copy.stop, "the login", 0, set[str]()
    with stop.after(LONGEST, "the refresh took a day. To fix: check the receiver, or mark large tables as empty"):
        try:
            with stop.cutting(_connect(receiver)) as session:
                with stop.after(copy.stalled_after, "the receiver does not answer. To fix: check its status"):
                    installed = _begin(session)
                require_none(copy.survey.obstacles_for(session.info.server_version // 10000, installed))
                with contextlib.closing(copy.steps(installed)) as steps:
                    for step in steps:
                        say(subject := step.subject)
                        rows += _run(session, step)
                        tables |= {subject} if step.rows else set()
                say(subject := "the commit and the vacuum")
                comment = f"COMMENT ON DATABASE {identifier(receiver.database)} IS {literal(FILLED)}"
                for statement in ("COMMIT", "VACUUM (FREEZE, ANALYZE)", comment):
                    session.execute(statement.encode())
        except psycopg.Error as error:
            raise InstanceError(_explained(error, subject)) from None
    return RefreshResult(tables=len(tables), rows=rows, omitted=copy.omitted)


def _connect(receiver: Receiver) -> Connection:
    """Set each keyword that the pod's variables or files could otherwise provide."""
    with tempfile.NamedTemporaryFile("w") as authorities:
        print(receiver.authorities, file=authorities, flush=True)
        return psycopg.connect(
            host=receiver.name or receiver.host,
            hostaddr=receiver.host if receiver.name else None,
            port=receiver.port,
            dbname=receiver.database,
            user=receiver.user,
            password=receiver.password,
            sslmode="verify-full" if receiver.authorities else "require",
            sslrootcert=authorities.name if receiver.authorities else _NO_FILE,
            sslcert=_NO_FILE,
            gssencmode="disable",
            options=_OPTIONS,
            application_name="pgherd refresh",
            client_encoding="UTF8",
            connect_timeout=20,
            autocommit=True,
            prepare_threshold=None,
            **_KEEPALIVES,  # type: ignore[arg-type]
        )


def _begin(session: Connection) -> set[str]:
    """Begin the transaction, and return the names of the database's extensions."""
    session.execute("SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'transaction_timeout'")
    session.execute("BEGIN")
    return {name for (name,) in session.execute("SELECT extname FROM pg_catalog.pg_extension")}


def _run(session: Connection, step: Step) -> int:
    """Return the number of copied rows."""
    if step.rows is None:
        session.execute(step.sql.encode())
        return 0
    libpq, cursor = session.pgconn, session.cursor()
    with cursor.copy(f"{step.sql}{' (FREEZE)' * step.may_freeze}".encode()) as copy:
        for piece in step.rows:
            copy.write(piece)
            while libpq.flush():  # psycopg would buffer without limit for a slow receiver
                select.select([libpq.socket], [libpq.socket], [])
    return cursor.rowcount


def _explained(error: psycopg.Error, subject: str) -> str:
    """The receiver has only masked rows, but kept values do not belong in a status either."""
    code, constraint = error.sqlstate or "", error.diag.constraint_name
    problem = f"masked rows violate the constraint {constraint}" if constraint else sessions.message(error)
    fix = _FIXES.get(code) or _FIXES.get(code[:2]) or "check the receiver's status and log"
    return f"the receiver failed at {subject}: {' '.join(problem.split())}. To fix: {fix}"
