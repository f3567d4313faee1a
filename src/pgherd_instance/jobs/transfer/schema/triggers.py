"""The user's event triggers, where the sessions of :mod:`servers.sides` cannot silence them by themselves."""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Iterator
from typing import LiteralString

import psycopg
from psycopg import errors, sql

from pgherd_instance.jobs.transfer.servers.sides import Database, first_line
from pgherd_instance.postgres.obstacles import Obstacle, in_database
from pgherd_instance.replication import event_triggers
from pgherd_instance.replication.event_triggers import Trigger
from pgjobs.transfer import PREFIX, TransferRequest

SCRATCH: tuple[LiteralString, ...] = ("CREATE TABLE {it}.scratch ()", "DROP TABLE {it}.scratch")
"""A transfer runs neither command at its source. They keep the trial from locking a table of the user."""
TRIAL: tuple[LiteralString, ...] = (
    "CREATE SCHEMA {it}",
    "CREATE FUNCTION {it}.fence() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
    "CREATE PUBLICATION {it}",
    SCRATCH[0],
    "CREATE TRIGGER {it} BEFORE INSERT ON {it}.scratch EXECUTE PROCEDURE {it}.fence()",
    "ALTER PUBLICATION {it} ADD TABLE {it}.scratch",
    "DROP TRIGGER {it} ON {it}.scratch",
    "DROP PUBLICATION {it}",
    SCRATCH[1],
    "DROP FUNCTION {it}.fence()",
    "DROP SCHEMA {it} CASCADE",
)
WRITTEN = """
SELECT schemaname || '.' || relname, n_tup_ins + n_tup_upd + n_tup_del FROM pg_stat_xact_user_tables
WHERE n_tup_ins + n_tup_upd + n_tup_del > 0 AND schemaname !~ '^pg_'
"""
GRANT_SINCE = 15


@contextlib.contextmanager
def suspended(target: Database) -> Iterator[None]:
    """Disable the triggers of a closed copy for DDL that cannot run in a transaction.

    After an interruption, :func:`resume` enables them.
    """
    resume(target)
    if triggers := event_triggers.owned(target.session):
        with target.session.transaction():
            target.state.suspended_triggers.set(triggers)
            event_triggers.disable(target.session, triggers)
    try:
        yield
    finally:
        if triggers and not target.session.closed:
            resume(target)


def resume(target: Database) -> None:
    if recorded := target.state.suspended_triggers.get():
        with target.session.transaction():
            event_triggers.enable(target.session, recorded)
            target.state.suspended_triggers.delete()


def check(request: TransferRequest, source: Database) -> Iterator[Obstacle | str]:
    """Try the transfer's kinds of DDL with the triggers that the user cannot silence, and roll that back."""
    firing = [one for one in event_triggers.firing(source.session) if not (one.is_owned or one.name.startswith(PREFIX))]
    if not firing:
        return
    subject = f"the event triggers {', '.join(one.name for one in firing)} of {source}"
    refusal, written = _trial(source, replicates=request.replicates)
    if refusal:
        yield Obstacle(f"{subject} refuse pgherd's DDL: {refusal}", _fix(source, firing))
    elif written:
        problem = f"{subject} write to {', '.join(sorted(written))} for pgherd's DDL"
        # They cannot harm a transfer, so one that has begun continues.
        yield problem if source.has_state() else Obstacle(problem, _fix(source, firing))
    else:
        yield f"{subject} fire for pgherd's DDL; when pgherd tried it, they accepted it and wrote no row"


def _trial(source: Database, *, replicates: bool) -> tuple[str, set[str]]:
    """Return the first error, and the tables that were written to."""
    it = sql.Identifier(f"{PREFIX}trial_{secrets.token_hex(4)}")
    written = set[str]()
    with source.session.transaction(force_rollback=True):
        source.run("SET CONSTRAINTS ALL IMMEDIATE")
        has_table = True
        for statement in TRIAL:
            if ("PUBLICATION" in statement and not replicates) or ("scratch" in statement and not has_table):
                continue
            before = set(source.run(WRITTEN).fetchall())
            try:
                with source.session.transaction():
                    source.run(statement, it=it)
            except psycopg.Error as error:
                if source.session.closed:
                    raise
                if statement in SCRATCH:
                    has_table = False
                    continue
                # Other parts of the check report missing privileges. Only an error in a function has a context.
                is_own = isinstance(error, errors.InsufficientPrivilege) and not error.diag.context
                # An event trigger gets no rows, so its own words are safe.
                return "" if is_own else error.diag.message_primary or first_line(error), written
            if statement not in SCRATCH:
                written |= {name for name, _ in set(source.run(WRITTEN).fetchall()) - before}
    return "", written


def _fix(source: Database, firing: list[Trigger]) -> str:
    disable = "; ".join(
        sql.SQL("ALTER EVENT TRIGGER {} DISABLE").format(sql.Identifier(one.name)).as_string() for one in firing
    )
    fix = f"as their owner, {in_database(source.name, disable)}"
    is_ordinary = all(one.mode == "O" for one in firing)
    if source.major < (GRANT_SINCE if is_ordinary else event_triggers.LOGIN_TRIGGERS_SINCE):
        return f"connect as their owner; or {fix}"
    user = sql.Identifier(source.value("SELECT current_user::text")).as_string()
    return (
        f"GRANT SET ON PARAMETER {'session_replication_role' if is_ordinary else 'event_triggers'} TO {user}; or {fix}"
    )
