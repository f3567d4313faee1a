"""Checks the rules against a database's catalogs. It reads no row."""

from __future__ import annotations

from collections.abc import Iterator

from psycopg import pq

from pgherd_instance.jobs.masking import catalog
from pgherd_instance.jobs.migration.login import Connection
from pgherd_instance.jobs.one_database.server import Server
from pgherd_instance.postgres import sessions
from pgjobs.masking import draft, rules
from pgjobs.masking.check import Check
from pgjobs.masking.protocol import OLDEST_MAJOR, Masking, Survey
from pgjobs.masking.rules import Kind
from pgjobs.sql_quoting import identifier, literal


def survey(server: Server, masking: Masking) -> Survey:
    """Raises InstanceError."""
    with server.session(masking.database, "masking") as session:
        major = session.info.server_version // 10000
        if major < OLDEST_MAJOR:
            return Survey(
                major=major, obstacles=(f"masking needs PostgreSQL {OLDEST_MAJOR}. To fix: upgrade the source",)
            )
        if sessions.value(session, sessions.IS_REPLICA):
            return Survey(major=major, obstacles=("the source is a standby. To fix: mask the cluster that it follows",))
        session.execute("SET lock_timeout = '10s'")
        tables = catalog.read(session)
        check, path = Check(tables, rules.read(masking.tables)), catalog.search_path(session)
        return Survey(
            major=major,
            draft=draft.draft(tables, masking.tables),
            size=sum(size for table in check.copied for size in table.parts.values()),
            locale=catalog.locale(session),
            extensions=catalog.extensions(session),
            search_path=path,
            omitted=catalog.omitted(session),
            obstacles=(*check.obstacles(), *_rejected(session, check, path)),
        )


def path_setting(search_path: tuple[str, ...]) -> str:
    """Return the statement that gives a session the application's schemas. Functions in indexes may rely on them."""
    return f"SET search_path = {', '.join(map(identifier, ('pg_catalog', *search_path, 'public')))}"


def _rejected(session: Connection, check: Check, path: tuple[str, ...]) -> Iterator[str]:
    """Let the server parse the user's constants and expressions. It neither plans nor runs them."""
    session.execute(path_setting(path).encode())
    for table in check.copied:
        for column in table.stored:
            rule = check.rules.get(place := (table.name, column.name))
            if rule and rule.kind is Kind.SQL:
                query = f"SELECT {check.expression(place)} FROM ONLY {table.quoted}"  # noqa: S608
            # The input of an array or a row could run the checks of a domain.
            elif (
                rule
                and rule.kind is Kind.VALUE
                and (column.category == "E" or (column.type and column.category != "A"))
            ):
                query = f"SELECT {literal(rule.text)}::{column.declared}"
            else:
                continue
            result = session.pgconn.prepare(b"", query.encode())
            if result.status != pq.ExecStatus.COMMAND_OK:
                reason = (result.error_field(pq.DiagnosticField.MESSAGE_PRIMARY) or b"no answer").decode()
                yield f"{'.'.join(place)} has an invalid rule: {reason}. To fix: correct its {rule.kind}"
