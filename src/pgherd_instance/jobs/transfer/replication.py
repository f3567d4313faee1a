"""Logical replication of one database: a publication and a slot at the source, a subscription at the target.

This cluster's subscriptions read the password from a file in the pod. So it is in no catalog, backup or log, and a
clone of this cluster cannot consume the slot's changes.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import time
import zlib
from collections.abc import Iterator, Sequence

from psycopg import errors, sql
from psycopg.conninfo import make_conninfo

from pgherd_instance.jobs.logical_upgrade.subscriber import END
from pgherd_instance.jobs.transfer import tables
from pgherd_instance.jobs.transfer.sides import Database, Link, Server, Transfer
from pgherd_instance.jobs.transfer.tables import Table
from pgherd_instance.replication import publishable
from pgherd_instance.system.errors import InstanceError

HERE = "(SELECT oid FROM pg_database WHERE datname = current_database())"
SUBSCRIBE = """
CREATE SUBSCRIPTION {it} CONNECTION {publisher} PUBLICATION {name}
WITH (enabled = false, create_slot = false, copy_data = {copy}, slot_name = {slot})
"""
# Older servers do not let every user read the OID in pg_subscription.
SUBSCRIBED = """
SELECT n.nspname, c.relname, r.srsubstate = 'r' FROM pg_subscription_rel r JOIN pg_class c ON c.oid = r.srrelid
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE r.srsubid IN (SELECT subid FROM pg_stat_subscription WHERE subname = %s) AND n.nspname <> %s
"""
PUBLISHED = "SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname = %s AND schemaname <> %s"
APPLY_WORKER = "SELECT max(pid) FROM pg_stat_subscription WHERE subname = %s AND relid IS NULL"
SLOT = "SELECT restart_lsn IS NOT NULL FROM pg_replication_slots WHERE slot_name = %s"
# Each table that is being copied has a slot too, named after the subscriber's system identifier.
SLOTS = """
SELECT slot_name::text, active_pid, pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn)::bigint FROM pg_replication_slots
WHERE database = current_database() AND (strpos(slot_name, %s) = 1 OR slot_name ~ ('^pg_\\d+_sync_\\d+_' || %s || '$'))
"""
MARK = "INSERT INTO {name}.marks AS m VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET mark = m.mark + 1 RETURNING mark"
# Dropping a table, which is frequent for temporary ones, leaves the keys of the others alone.
WITHDRAW = """
CREATE FUNCTION {name}.withdraw() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  lost regclass;
BEGIN
  IF tg_tag ~ '^(ALTER TABLE|DROP (?!TABLE))' THEN
    FOR lost IN SELECT u.oid FROM ({unidentified}) u JOIN pg_publication_rel r ON r.prrelid = u.oid
                JOIN pg_publication p ON p.oid = r.prpubid WHERE p.pubname = {text} LOOP
      EXECUTE 'ALTER PUBLICATION {name} DROP TABLE ONLY ' || lost;
    END LOOP;
  END IF;
END $$"""
READ_ALL_SINCE = 14
"""The first version with the role ``pg_read_all_data``."""
ON_DDL = "CREATE EVENT TRIGGER {name} ON ddl_command_end EXECUTE PROCEDURE {name}.withdraw()"
RELEASED_WITHIN = 30.0
POLL_INTERVAL = 0.01


def name_of(link: Link) -> str:
    """Return the name of the slot and of the subscription, which is unique on both servers."""
    return f"{link.source.server.name}_{zlib.crc32(link.source.name.encode()):08x}"


def store_password(transfer: Transfer) -> None:
    """Write the password file for this cluster's subscriptions."""
    escaped = transfer.remote.libpq["password"].replace("\\", "\\\\").replace(":", "\\:")
    aside = transfer.directory / "pgpass.new"
    with os.fdopen(os.open(aside, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
        file.write(f"*:*:*:*:{escaped}\n")
    aside.replace(transfer.directory / "pgpass")


def publish(link: Link) -> None:
    """Create the publication, which starts with only the marks."""
    source = link.source
    if source.value("SELECT 1 FROM pg_publication WHERE pubname = %s", source.server.name) is None:
        # PostgreSQL 10 cannot apply TRUNCATE.
        options = sql.SQL(" WITH (publish = 'insert, update, delete')" if link.target.major < 11 else "")
        with source.session.transaction():
            source.run("CREATE PUBLICATION {name} FOR TABLE {name}.marks{options}", options=options)
            _watch_ddl(source)


def _watch_ddl(source: Database) -> None:
    """Withdraw a table in the transaction that takes its key. A user who may not do that relies on :mod:`guard`."""
    source.run("DROP FUNCTION IF EXISTS {name}.withdraw() CASCADE")
    with contextlib.suppress(errors.InsufficientPrivilege), source.session.transaction():
        source.run(WITHDRAW, unidentified=sql.SQL(publishable.UNIDENTIFIED), text=sql.Literal(source.server.name))
        source.run(ON_DDL)


def published(source: Database) -> set[str]:
    name = source.server.name
    return {tables.name_of(*row) for row in source.run(PUBLISHED, name, name).fetchall()}


def add(source: Database, table: Table) -> None:
    """Publish a table. Raises InstanceError if that would break its writes.

    Without the lock, older servers can omit the changes of a transaction that is running.
    """
    adding = sql.SQL("ALTER PUBLICATION {} ADD TABLE ONLY {}")
    adding_it = adding.format(sql.Identifier(source.server.name), table.identifier)
    with tables.locked(source, table):
        for problem in publishable.attempt(source.session, adding_it, [table.oid]):
            raise InstanceError(f"the table {table.name} of {source} {problem.reason}. To fix: {problem.fix}")


def withdraw(source: Database, unwanted: Sequence[Table]) -> None:
    """Stop publishing these tables. The follower empties them at the target and copies them again."""
    present = published(source)
    for table in unwanted:
        if table.name in present:
            source.run("ALTER PUBLICATION {name} DROP TABLE ONLY {table}", table=table.identifier)


def has_slot(link: Link) -> bool:
    """True if the slot exists and still has its WAL."""
    return bool(link.source.value(SLOT, name_of(link)))


def create_slot(link: Link, seconds: int = 0) -> None:
    """Create the slot. This waits for all running write transactions of the server; ``seconds`` limits the wait."""
    link.source.put("subscriber", str(link.target.value("SELECT system_identifier FROM pg_control_system()")))
    drop_slots(link.source)
    with link.source.session.transaction():
        link.source.run("SELECT set_config('lock_timeout', %s, true)", f"{seconds}s")
        link.source.run("SELECT pg_create_logical_replication_slot(%s, 'pgoutput')", name_of(link))


def slots(source: Database) -> list[tuple[str, int | None, int | None]]:
    """Return (name, process, retained bytes) for this transfer's slots in the database."""
    return source.run(SLOTS, source.server.name, source.get("subscriber") or "none").fetchall()


def disconnect(source: Database) -> None:
    """End the WAL senders. Those of a failed subscriber would hold their slots until a timeout."""
    for _, pid, _ in slots(source):
        source.run("SELECT pg_terminate_backend(%s::int)", pid)


def is_of_copy(slot: str) -> bool:
    """True for the slot of one table's initial copy."""
    return "_sync_" in slot


def drop_slots(source: Database, only: str = "") -> None:
    """Drop all slots, or the named one."""
    deadline = time.monotonic() + RELEASED_WITHIN
    while present := [slot for slot in slots(source) if only in ("", slot[0])]:
        for _, pid, _ in present:
            source.run("SELECT pg_terminate_backend(%s::int)", pid)
        try:
            with contextlib.suppress(errors.UndefinedObject):
                source.run("SELECT pg_drop_replication_slot(%s)", present[0][0])
        except errors.ObjectInUse:
            if time.monotonic() > deadline:
                raise
            time.sleep(POLL_INTERVAL)


def unpublish(source: Database) -> None:
    """Drop the slots and the publication."""
    drop_slots(source)
    source.run("DROP PUBLICATION IF EXISTS {name}; DROP FUNCTION IF EXISTS {name}.withdraw() CASCADE")


def subscription(target: Database) -> str:
    """Return the name of the database's subscription; empty if it has none."""
    query = "SELECT subname FROM pg_subscription WHERE strpos(subname, %s) = 1 AND subdbid = {here}"
    return str(target.value(query, target.server.name, here=sql.SQL(HERE)) or "")


def subscribe(transfer: Transfer, link: Link, *, copy: bool) -> None:
    """Create a disabled subscription. This proves that the target reaches the source."""
    name, publisher = name_of(link), sql.Literal(_publisher(transfer, link.source))
    parts = {"it": sql.Identifier(name), "publisher": publisher, "copy": sql.Literal(copy), "slot": sql.Literal(name)}
    link.target.run(SUBSCRIBE, **parts)


def reconnect(transfer: Transfer, link: Link) -> None:
    """Give the subscription the current address and login. Its workers restart only if these have changed."""
    parts = {"it": sql.Identifier(name_of(link)), "publisher": sql.Literal(_publisher(transfer, link.source))}
    with patiently(link.target):
        link.target.run("ALTER SUBSCRIPTION {it} CONNECTION {publisher}", **parts)


def enable(link: Link) -> None:
    query = "SELECT subenabled FROM pg_subscription WHERE subname = %s"
    if link.target.value(query, name_of(link)) is False:
        link.target.run("ALTER SUBSCRIPTION {it} ENABLE", it=sql.Identifier(name_of(link)))


def refresh(link: Link) -> None:
    """Start copying the tables that were published, and forget those that were withdrawn."""
    with patiently(link.target):
        link.target.run("ALTER SUBSCRIPTION {it} REFRESH PUBLICATION", it=sql.Identifier(name_of(link)))


def unsubscribe(target: Database) -> None:
    """Drop the subscription, but not its slot."""
    if name := subscription(target):
        with patiently(target):
            for statement in END:
                target.session.execute(sql.SQL(statement).format(name=sql.Identifier(name)))


def subscribed(link: Link) -> dict[str, bool]:
    """Return each subscribed table, with True once its initial copy is complete."""
    rows = link.target.run(SUBSCRIBED, name_of(link), link.target.server.name).fetchall()
    return {tables.name_of(schema, name): is_ready for schema, name, is_ready in rows}


def apply_worker(link: Link) -> int | None:
    """Return the process that applies changes. It changes with every error."""
    pid: int | None = link.target.value(APPLY_WORKER, name_of(link))
    return pid


def failed_copies(link: Link) -> int:
    """Return the number of errors in initial copies. Servers before 15 do not count them."""
    query = (
        "SELECT max(to_jsonb(s) ->> key) FROM pg_stat_subscription_stats s, unnest(%s::text[]) key WHERE subname = %s"
    )
    columns = ["sync_error_count", "sync_table_error_count"]  # renamed in 19
    return int((link.target.major >= 15 and link.target.value(query, columns, name_of(link))) or 0)


def lag(link: Link) -> int:
    """Return the bytes of the source's WAL that the target has not confirmed."""
    query = "SELECT pg_wal_lsn_diff(pg_current_wal_lsn(), confirmed_flush_lsn) FROM pg_replication_slots"
    return int(link.source.value(query + " WHERE slot_name = %s", name_of(link)) or 0)


def catches_up(link: Link, seconds: float) -> bool:
    """True if every transaction that the source has committed so far is visible at the target within the timeout.

    Changes are applied in commit order, so the arrival of a new mark proves it.
    """
    mark = link.source.value(MARK)
    deadline = time.monotonic() + seconds
    while (link.target.value("SELECT mark FROM {name}.marks") or 0) < mark:
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_INTERVAL)
    return True


@contextlib.contextmanager
def patiently(database: Database) -> Iterator[None]:
    """Wait for locks without a timeout. Use this only where no client can queue behind the lock."""
    database.run("SET lock_timeout = 0")
    try:
        yield
    finally:
        if not database.session.closed:
            database.run("SET lock_timeout = '2s'")


def _publisher(transfer: Transfer, source: Database) -> str:
    """Return the connection string with which the other side subscribes."""
    if not source.server.is_local:
        return source.server.conninfo(source.name, passfile=str(transfer.directory / "pgpass"), application_name="")
    host, _, port = transfer.request.address.rpartition(":")
    login = {"user": source.server.name, "password": _login(source)}
    return make_conninfo(host=host.strip("[]"), port=port, dbname=source.name, connect_timeout="10", **login)


def _login(source: Database) -> str:
    """Create the role with which the other server reads from this cluster, and return its password."""
    known = (database.get("password") for database in source.server.databases())
    password = next(filter(None, known), "") or secrets.token_urlsafe(32)
    source.put("password", password)
    if source.value("SELECT 1 FROM pg_roles WHERE rolname = %s", source.server.name) is None:
        source.run("CREATE ROLE {name} LOGIN REPLICATION BYPASSRLS")
    source.run("ALTER ROLE {name} PASSWORD {password}", password=sql.Literal(password))
    # Only the first copy reads tables. The way back has none, so it also works with older versions.
    if source.major >= READ_ALL_SINCE:
        source.run("GRANT pg_read_all_data TO {name}")
    source.run("GRANT CONNECT ON DATABASE {it} TO {name}", it=sql.Identifier(source.name))
    return password


def revoke_login(database: Database) -> None:
    """Revoke the privileges of the role of :func:`_login` on a database of this cluster."""
    if database.value("SELECT 1 FROM pg_roles WHERE rolname = %s", database.server.name):
        database.run("REVOKE ALL ON DATABASE {it} FROM {name}", it=sql.Identifier(database.name))


def drop_login(local: Server) -> None:
    with local.connect() as session:
        session.execute(sql.SQL("DROP ROLE IF EXISTS {}").format(sql.Identifier(local.name)))
