"""Logical replication of one database: a publication and a slot at the source, a subscription at the target.

This cluster's subscriptions read the password from a file in the pod. So it is in no catalog, backup or log, and a
clone of this cluster cannot consume the slot's changes.
"""

from __future__ import annotations

import contextlib
import hashlib
import logging
import re
import secrets
import zlib
from collections.abc import Iterator, Sequence

import psycopg
from psycopg import errors, sql
from psycopg.conninfo import make_conninfo

from pgarchive.system.waiting import within
from pgherd_instance.jobs.transfer.rows import subscription_limit
from pgherd_instance.jobs.transfer.schema import triggers
from pgherd_instance.jobs.transfer.servers import tables
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Server, Transfer, first_line
from pgherd_instance.jobs.transfer.servers.tables import Table
from pgherd_instance.replication import event_triggers, limits, publishable, subscriptions
from pgherd_instance.replication.slots import Slots, create_slot
from pgherd_instance.system import whole_files
from pgherd_instance.system.errors import FixableError
from pgjobs.session_options import NO_SESSION_TIMEOUTS

logger = logging.getLogger(__name__)

# Older servers do not let every user read the OID in pg_subscription.
SUBSCRIBED = """
SELECT n.nspname, c.relname, r.srsubstate = 'r' FROM pg_subscription_rel r JOIN pg_class c ON c.oid = r.srrelid
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE r.srsubid IN (SELECT subid FROM pg_stat_subscription WHERE subname = %s) AND n.nspname <> %s
"""
COPYING = """
SELECT 1 FROM pg_subscription_rel WHERE srsubstate NOT IN ('s', 'r')
  AND srsubid IN (SELECT subid FROM pg_stat_subscription WHERE subname = %s) LIMIT 1
"""
PUBLISHED = """
SELECT n.nspname, c.relname FROM pg_publication p JOIN pg_publication_rel r ON r.prpubid = p.oid
JOIN pg_class c ON c.oid = r.prrelid JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE p.pubname = %s AND n.nspname <> %s
"""
APPLY_WORKER = "SELECT max(pid) FROM pg_stat_subscription WHERE subname = %s AND relid IS NULL"
# A server without the slot has replaced the source, and its positions mean something else.
POSITION = "SELECT pg_current_wal_insert_lsn()::text FROM pg_replication_slots WHERE slot_name = %s"
# A keepalive reports the end of what was sent. A change is reported before it is applied, so it must be a later one.
ARRIVED = """
SELECT bool_or(latest_end_lsn >= %s::pg_lsn OR received_lsn > %s::pg_lsn) FROM pg_stat_subscription
WHERE subname = %s AND relid IS NULL
"""
# This changes only the catalog. So the commit is flushed at once, and no consumer of changes or event trigger sees it.
FLUSH = "SELECT lo_unlink(lo_create(0))"
IS_FLUSHED = "SELECT pg_current_wal_flush_lsn() >= %s::pg_lsn"
UNUSED_POSITION = POSITION + " AND NOT active AND pg_current_wal_lsn() - confirmed_flush_lsn <= %s"
CONFIRMED = "SELECT confirmed_flush_lsn::text FROM pg_replication_slots WHERE slot_name = %s AND NOT active"
# Before version 15, a transaction without changes yields a Begin and a Commit message.
PEEK = """
SELECT count(*), count(*) FILTER (WHERE chr(get_byte(data, 0)) NOT IN ('B', 'C'))
FROM pg_logical_slot_peek_binary_changes(
  %s, %s::pg_lsn, %s::int, 'proto_version', '1', 'publication_names', quote_ident(%s))
"""
MAX_PEEKED_MESSAGES = 200
MAX_PEEKED_WAL = 64 * 2**20
"""Bytes. The source would write a large transaction to a temporary file, only to show that it exists."""
FLUSHED_WITHIN = 1.0
SYSTEM_IDENTIFIER = "SELECT system_identifier FROM pg_control_system()"
# Dropping a table, which is frequent for temporary ones, leaves the keys of the others alone.
WITHDRAW = """
CREATE FUNCTION {name}.withdraw() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  lost regclass;
  suspects oid[];
BEGIN
  IF tg_tag = 'ALTER TABLE' THEN
    suspects := ARRAY(
      WITH RECURSIVE altered (id) AS (
        SELECT objid FROM pg_event_trigger_ddl_commands()
        UNION SELECT inhrelid FROM pg_inherits JOIN altered ON inhparent = id)
      SELECT id FROM altered);
  ELSIF tg_tag ~ '^DROP (?!TABLE)' THEN
    suspects := ARRAY(SELECT prrelid FROM pg_publication_rel);
  ELSE
    RETURN;
  END IF;
  FOR lost IN SELECT u.oid FROM ({unidentified}) u JOIN pg_publication_rel r ON r.prrelid = u.oid
              JOIN pg_publication p ON p.oid = r.prpubid WHERE p.pubname = {text} AND u.oid = ANY (suspects) LOOP
    EXECUTE 'ALTER PUBLICATION {name} DROP TABLE ONLY ' || lost;
  END LOOP;
END $$"""
MAX_BATCH = 100
"""Tables that one transaction publishes. Each takes an entry of the server's lock table."""
READ_ALL_SINCE = 14
"""The first version with the role ``pg_read_all_data``."""
ON_DDL = "CREATE EVENT TRIGGER {name} ON ddl_command_end EXECUTE PROCEDURE {name}.withdraw()"
POLL_INTERVAL = 0.01


def name_of(link: Link) -> str:
    """Return the name of the slot and of the subscription, which is unique on both servers."""
    return f"{link.source.server.name}_{zlib.crc32(link.source.name.encode()):08x}"


def store_password(transfer: Transfer) -> None:
    """Write the password file for this cluster's subscriptions."""
    escaped = transfer.remote.libpq["password"].replace("\\", "\\\\").replace(":", "\\:")
    whole_files.write(transfer.directory / "pgpass", f"*:*:*:*:{escaped}\n", 0o600)


def publish(link: Link) -> None:
    """Create the publication, which starts without tables."""
    source = link.source
    if source.value("SELECT 1 FROM pg_publication WHERE pubname = %s", source.server.name) is None:
        # PostgreSQL 10 cannot apply TRUNCATE.
        options = sql.SQL(" WITH (publish = 'insert, update, delete')" if link.target.major < 11 else "")
        with source.session.transaction():
            source.run("CREATE PUBLICATION {name}{options}", options=options)
            _watch_ddl(source)


def _watch_ddl(source: Database) -> None:
    """Withdraw a table in the transaction that takes its key. Without that right, rely on :mod:`publisher_guard`."""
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
            raise FixableError(f"the table {table.name} of {source} {problem.reason}", problem.fix)


def add_all(source: Database, wanted: Sequence[Table]) -> list[Table]:
    """Publish the tables that can be published at once, and return them. No writer waits.

    Call this only before the slot is created, which waits for the running transactions. :func:`add` explains a refusal.
    """
    added: list[Table] = []
    for start in range(0, len(wanted), MAX_BATCH):
        batch = wanted[start : start + MAX_BATCH]
        with source.with_new_session() as own:  # a session caches all tables that it has used
            added += batch if _add_at_once(own, batch) else [table for table in batch if _add_at_once(own, [table])]
    return added


def _add_at_once(source: Database, batch: Sequence[Table]) -> bool:
    """Publish all of these tables or none, and return True for all.

    It waits for no lock, because waiting with some of them could deadlock a client.
    """
    listed = sql.SQL(", ").join(sql.SQL("ONLY {}").format(table.identifier) for table in batch)
    adding = sql.SQL("ALTER PUBLICATION {} ADD TABLE {}").format(sql.Identifier(source.server.name), listed)
    with contextlib.suppress(errors.LockNotAvailable, errors.UndefinedTable), source.session.transaction():
        source.run("LOCK TABLE {listed} IN SHARE UPDATE EXCLUSIVE MODE NOWAIT", listed=listed)
        if publishable.attempt(source.session, adding, [table.oid for table in batch]):
            raise psycopg.Rollback
        return True
    return False


def withdraw(source: Database, unwanted: Sequence[Table]) -> None:
    """Stop publishing these tables. The follower empties them at the target and copies them again."""
    present = published(source) if unwanted else set()
    for table in unwanted:
        if table.name in present:
            source.run("ALTER PUBLICATION {name} DROP TABLE ONLY {table}", table=table.identifier)


def has_slot(link: Link) -> bool:
    """True if the slot exists and still has its WAL."""
    return any(slot.restart for slot in named_slot(link.source, name_of(link)).read())


def replace_slot(link: Link, seconds: int = 0) -> None:
    """Create a new slot. This waits for all running write transactions of the server; ``seconds`` limits the wait."""
    _drop_slots(link)
    with link.source.session.transaction():
        link.source.run("SELECT set_config('lock_timeout', %s, true)", f"{seconds}s")
        create_slot(link.source.session, name_of(link))


@contextlib.contextmanager
def new_slot(link: Link) -> Iterator[str]:
    """Create a new slot, and yield the name of the snapshot in which exactly the earlier commits are visible."""
    _drop_slots(link)
    server = link.source.server
    conninfo = server.conninfo(link.source.name, replication="database")
    with psycopg.connect(conninfo, password=server.libpq.get("password"), autocommit=True) as sender:
        # Early minor versions refuse several statements in one message on a replication connection.
        for statement in ("SET lock_timeout = 0", "SET statement_timeout = 0", NO_SESSION_TIMEOUTS):
            sender.execute(statement)
        create = sql.SQL("CREATE_REPLICATION_SLOT {} LOGICAL pgoutput EXPORT_SNAPSHOT")
        snapshot = sender.execute(create.format(sql.Identifier(name_of(link)))).fetchall()[0][2]
        yield snapshot.decode() if isinstance(snapshot, bytes) else snapshot


def _drop_slots(link: Link) -> None:
    link.source.state.subscriber_id.set(link.target.or_connected.value(SYSTEM_IDENTIFIER))
    slots(link.source).drop()


def slots(source: Database) -> Slots:
    """Return this transfer's slots in the database.

    Each table that is being copied has one too, named after the subscriber's system identifier.
    """
    of_copies = rf"pg_\d+_sync_\d+_{source.state.subscriber_id.get() or 'none'}$"
    return Slots(source.session, f"^({re.escape(source.server.name)}|{of_copies})", of_database=True)


def named_slot(source: Database, name: str) -> Slots:
    return Slots(source.session, f"^{re.escape(name)}$")


def is_of_copy(slot: str) -> bool:
    """True for the slot of one table's initial copy."""
    return "_sync_" in slot


def unpublish(source: Database) -> None:
    """Drop the slots and the publication."""
    slots(source).drop()
    drop_publication(source)


def drop_publication(source: Database) -> None:
    source.run("DROP PUBLICATION IF EXISTS {name}; DROP FUNCTION IF EXISTS {name}.withdraw() CASCADE")


def subscription(target: Database) -> str:
    """Return the name of the database's subscription; empty if it has none."""
    return next((name for name in subscriptions.of_database(target.session) if name.startswith(target.server.name)), "")


def subscribe(transfer: Transfer, link: Link, *, copy: bool) -> None:
    """Create a disabled subscription. This proves that the target reaches the source."""
    name = name_of(link)
    publisher = _publisher(transfer, link.source)
    subscriptions.create(link.target.session, name, publisher, link.target.server.name, slot_name=name, copy_data=copy)


def bypass_row_security(link: Link, replicated: Sequence[Table]) -> None:
    """Apply the changes as the subscription's owner if row security binds the owner of a table.

    Otherwise each table's owner applies them, who has fewer rights. Older versions always use the subscription's.
    """
    if link.target.major < limits.APPLIES_AS_TABLE_OWNER_SINCE or not any(table.hides_rows for table in replicated):
        return
    if not link.target.value("SELECT subrunasowner FROM pg_subscription WHERE subname = %s", name_of(link)):
        with without_lock_timeout(link.target):
            link.target.run("ALTER SUBSCRIPTION {it} SET (run_as_owner = true)", it=sql.Identifier(name_of(link)))


def reconnect(transfer: Transfer, link: Link) -> None:
    """Give the subscription the current address and login. Its workers restart only if these have changed."""
    parts = {"it": sql.Identifier(name_of(link)), "publisher": sql.Literal(_publisher(transfer, link.source))}
    with without_lock_timeout(link.target):
        link.target.run("ALTER SUBSCRIPTION {it} CONNECTION {publisher}", **parts)


def enable(link: Link) -> None:
    """Enable the subscription, if it exists and need not wait for its turn."""
    with subscription_limit.TURN_LOCK:
        subscription_limit.take_if_free(link, name_of(link))


def take_turn(link: Link) -> bool:
    """Make the subscription run. Return True if it has just started."""
    return subscription_limit.take(link, name_of(link))


def refresh(link: Link) -> None:
    """Start copying the tables that were published, and stop applying those that were withdrawn."""
    with subscription_limit.TURN_LOCK, without_lock_timeout(link.target), triggers.suspended(link.target):
        take_turn(link)
        link.target.run("ALTER SUBSCRIPTION {it} REFRESH PUBLICATION", it=sql.Identifier(name_of(link)))


def unsubscribe(target: Database) -> None:
    """Drop the subscription, but not its slot."""
    if name := subscription(target):
        with subscription_limit.TURN_LOCK, without_lock_timeout(target):
            subscriptions.drop(target.session, name)


def subscribed(link: Link) -> dict[str, bool]:
    """Return each subscribed table, with True once its initial copy is complete."""
    rows = link.target.run(SUBSCRIBED, name_of(link), link.target.server.name).fetchall()
    return {tables.name_of(schema, name): is_ready for schema, name, is_ready in rows}


def is_copying(link: Link) -> bool:
    """True if the subscription has a table whose rows have not all arrived."""
    return link.target.value(COPYING, name_of(link)) is not None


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
    return sum(named_slot(link.source, name_of(link)).lag().values())


def catches_up(link: Link, seconds: float) -> bool:
    """True if every transaction that the source has committed so far is visible at the target within the timeout.

    Changes are applied in commit order, so the arrival of a later position in the source's WAL proves it.
    """
    position = link.source.value(POSITION, name_of(link))
    if position is None:
        return False

    def has_arrived() -> bool:
        return bool(link.target.value(ARRIVED, position, position, name_of(link)))

    with subscription_limit.reserved(name_of(link)):
        take_turn(link)
        if has_arrived():
            return True
        _send_later_position(link.source)
        return within(seconds, has_arrived)


def has_nothing_to_deliver(link: Link) -> bool:
    """True if the target has confirmed every change that the source has committed so far. False means unknown.

    This is for a subscription that waits for its turn. The source decodes the slot as it would for the subscription,
    and consumes nothing. That costs a fraction of a turn.
    """
    source = link.source
    name = name_of(link)
    with subscription_limit.reserved(name):
        if subscriptions.of_database(link.target.session).get(name) is not False:
            return False
        position = source.value(UNUSED_POSITION, name, MAX_PEEKED_WAL)
        return position is not None and _flush(source, position) and _is_empty(link, until=None)


def skip_confirmed_wal(link: Link) -> None:
    """Let the slot of a waiting subscription start at a recent position, so that its next reader decodes less.

    PostgreSQL moves the start only while it decodes WAL that is confirmed already. So after a short turn, the next
    reader would decode all the server's WAL since the turn before it.
    """
    name = name_of(link)
    with subscription_limit.reserved(name):
        is_waiting = name not in subscription_limit.active(link.target.or_connected)
        if is_waiting and (confirmed := link.source.value(CONFIRMED, name)):
            _is_empty(link, until=confirmed)


def _is_empty(link: Link, until: str | None) -> bool:
    """True if the slot has no change before a position, or in all flushed WAL. False also if it cannot be read."""
    source = link.source
    try:
        ((messages, changes),) = source.run(PEEK, name_of(link), until, MAX_PEEKED_MESSAGES, source.server.name)
    except psycopg.Error as error:
        logger.info("cannot read the slot of %s: %s", source, first_line(error))
        source.close()  # older servers keep invalid caches of the decoder after an error
        return False
    return bool(messages < MAX_PEEKED_MESSAGES and not changes)


def _flush(source: Database, position: str) -> bool:
    """True once the WAL is flushed up to the position. Decoding ends there, and an asynchronous commit can be later."""
    if source.value(IS_FLUSHED, position):
        return True
    _send_later_position(source)
    return within(FLUSHED_WITHIN, lambda: source.value(IS_FLUSHED, position))


def _send_later_position(source: Database) -> None:
    try:
        source.run(FLUSH)
    except errors.InsufficientPrivilege:
        source.run("SELECT txid_current()")  # the WAL writer flushes this commit within a second


@contextlib.contextmanager
def without_lock_timeout(database: Database) -> Iterator[None]:
    """Wait for locks without a timeout. Use this only where no client can queue behind the lock."""
    with database.kept() as session:
        session.execute("SET lock_timeout = 0")
        try:
            yield
        finally:
            if not session.closed:
                session.execute("SET lock_timeout = '2s'")


def _publisher(transfer: Transfer, source: Database) -> str:
    """Return the connection string with which the other side subscribes."""
    if not source.server.is_local:
        return source.server.conninfo(source.name, passfile=str(transfer.directory / "pgpass"), application_name="")
    host, _, port = transfer.request.address.rpartition(":")
    login = {"user": source.server.name, "password": _login(source)}
    if source.major >= event_triggers.LOGIN_TRIGGERS_SINCE:
        login["options"] = "-c event_triggers=off"
    return make_conninfo(host=host.strip("[]"), port=port, dbname=source.name, connect_timeout="10", **login)


def _login(source: Database) -> str:
    """Create the role with which the other server reads from this cluster, and return its password."""
    password = _password(source)
    if source.value("SELECT 1 FROM pg_roles WHERE rolname = %s", source.server.name) is None:
        source.run("CREATE ROLE {name} LOGIN REPLICATION BYPASSRLS")
    source.run("ALTER ROLE {name} PASSWORD {password}", password=sql.Literal(password))
    # Only the first copy reads tables. The way back has none, so it also works with older versions.
    if source.major >= READ_ALL_SINCE:
        source.run("GRANT pg_read_all_data TO {name}")
    if source.major >= event_triggers.LOGIN_TRIGGERS_SINCE:
        source.run("GRANT SET ON PARAMETER event_triggers TO {name}")
    source.run("GRANT CONNECT ON DATABASE {it} TO {name}", it=sql.Identifier(source.name))
    return password


def _password(source: Database) -> str:
    """Derive the password from the random verifier of a role that cannot log in.

    Every user can read the state. Only a superuser can read a verifier, and a promoted replica has the same one.
    """
    query = "SELECT rolpassword FROM pg_authid WHERE rolname = %s"
    key = _key_role(source.server)
    if source.value(query, key) is None:
        parts = {"it": sql.Identifier(key), "secret": sql.Literal(secrets.token_urlsafe(32))}
        source.run("CREATE ROLE {it} PASSWORD {secret}", **parts)
    return hashlib.sha256(source.value(query, key).encode()).hexdigest()


def _key_role(local: Server) -> str:
    return f"{local.name}_key"


def revoke_login(database: Database) -> None:
    """Revoke the privileges of the role of :func:`_login` on a database of this cluster."""
    if database.value("SELECT 1 FROM pg_roles WHERE rolname = %s", database.server.name):
        database.run("REVOKE ALL ON DATABASE {it} FROM {name}", it=sql.Identifier(database.name))


def drop_login(local: Server) -> None:
    with contextlib.closing(Database(local, "postgres")) as database:
        exists = database.value("SELECT 1 FROM pg_roles WHERE rolname = %s", local.name)
        if exists and database.major >= event_triggers.LOGIN_TRIGGERS_SINCE:
            database.run("REVOKE ALL ON PARAMETER event_triggers FROM {name}")
        database.run("DROP ROLE IF EXISTS {name}, {key}", key=sql.Identifier(_key_role(local)))
