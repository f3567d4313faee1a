"""Repairs the indexes that another sort order has left out of order.

B-trees are checked first. One that is out of order is rebuilt under a lock, because a write in the meantime could add a
duplicate and make the repair impossible. If a unique one cannot be rebuilt, its table refuses new rows
until a later repair succeeds. Other indexes cannot be checked, so they are rebuilt concurrently.
A table with rows in the wrong partitions does so too. Moving them would fire its triggers, so the user does that.
Closed databases come last. The record lists them until then, and the operator opens none that it lists.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial

import psycopg
from psycopg import errors

from pgherd_instance.postgres import closed_databases, collations, order_record, sessions, statistics, text_partitions
from pgherd_instance.postgres.collations import Index
from pgherd_instance.postgres.sessions import Session
from pgherd_instance.replication.event_triggers import QuietSession, login_options
from pgjobs.sort_order import skipped_key

logger = logging.getLogger(__name__)

PAUSES = (1.0, 10.0, 60.0)
"""Seconds before each further attempt after a conflict with another session."""
_CONFLICTS = (errors.DeadlockDetected, errors.QueryCanceled)
_OPTIONS = (
    "-c search_path=pg_catalog -c statement_timeout=0 -c lock_timeout=0 -c role=none -c jit=off"
    " -c default_transaction_read_only=off -c session_replication_role=replica -c timescaledb.disable_load=on"
    " -c synchronous_commit=local"
)
_WITHOUT_CLIENTS = "SET lock_timeout = '2s'"
"""Autovacuum gives way after one second. A prepared transaction would hold its lock forever."""
_LOCKED = "its table is locked; end any prepared transaction in pg_prepared_xacts"
_NO_LOCALE = "setlocale()"
"""Part of the error of a database that no client can enter either."""

Problems = dict[str, list[str]]


class Repair:
    """One run through all databases, whose creation only reads. It raises psycopg.Error only if the server is gone.

    It covers the collations that have a new version, or for whose order the record does not vouch. With ``checks_all``,
    or after an incomplete run, it covers all. ``at_risk`` names the unique indexes that no client may reach yet.
    """

    def __init__(self, conninfo: str, *, is_foreign: bool, checks_all: bool = False) -> None:
        self.conninfo = conninfo
        self.rebuilt = 0
        self.misordered: Problems = {}
        self.unchecked: Problems = {}
        self.at_risk: Problems = {}
        self._unproven: dict[str, list[str]] = {}
        self._done: set[tuple[str, Index]] = set()
        self._refusing: set[tuple[str, str]] = set()
        self._searched: set[tuple[str, str]] = set()
        self._found_disorder = False
        self._is_complete = False
        with self._connect() as server:
            self._comparison = order_record.Comparison(server, is_foreign=is_foreign)
            databases, closed = closed_databases.names(server), closed_databases.closed(server)
        recorded = self._comparison.recorded
        self._was_complete = recorded is None or recorded.is_complete
        self._checks_all = checks_all or not self._was_complete
        self._is_check_due = recorded is not None and order_record.UNCHECKED in recorded.digests
        listed = [oid for oid in databases if recorded is not None and skipped_key(oid) in recorded.digests]
        self._left_behind = {databases[oid] for oid in listed}
        is_covered = self._comparison.has_same_libraries and self._was_complete
        self._skipped = {*listed, *(() if is_covered else closed)}
        self._in_each_database(self._compare)
        if not self._comparison.has_same_libraries:
            self.at_risk |= {name: why for name, why in self.unchecked.items() if _NO_LOCALE not in why[0]}

    @property
    def succeeded(self) -> bool:
        return not (self.misordered or self.unchecked or self.at_risk)

    def guard(self) -> None:
        """Make each unique index safe for writes, while no client is connected. ``at_risk`` keeps the failures."""
        if self.at_risk:
            self._write(order_record.MIXED)
            self._in_each_database(self._guard)

    def b_trees(self) -> None:
        """Rebuild the B-trees that are out of order, while clients are connected."""
        self.at_risk.clear()
        self._record(is_complete=not (self._checks_all or any(self._unproven.values())))
        self._in_each_database(self._repair_b_trees)
        if self._is_check_due and (self._found_disorder or not self.succeeded):
            self._checks_all = True
            self._record(is_complete=False)
        self._is_check_due = False

    def finish(self) -> None:
        """Rebuild the other indexes, and record the new versions in each database that has no problem."""
        self._in_each_database(self._rebuild_others)
        for oid in () if self.at_risk else sorted(self._skipped):
            self._repair_skipped(oid)
        if self.succeeded:
            self._record(is_complete=True)

    def postpone(self) -> bool:
        """Leave the check of the B-trees to the primary, and return True, if the record vouches for their order."""
        is_same_order = self._comparison.has_same_libraries and not any(self._unproven.values())
        self._is_check_due = is_same_order and self._was_complete and self.succeeded
        if self._is_check_due:
            self._record(is_complete=True)
        return self._is_check_due

    def before_clients(self) -> None:
        """Repair the B-trees of a private server. If any was out of order, the record asks its primary to continue."""
        self._is_check_due = False
        self.guard()
        self._in_each_database(lambda server: server.execute(_WITHOUT_CLIENTS), self._repair_b_trees)
        is_other_order = self._comparison.recorded is not None and any(self._unproven.values())
        self._record(is_complete=self._was_complete and self.succeeded and not (self._found_disorder or is_other_order))

    def _repair_skipped(self, oid: int) -> None:
        """Repair a database that was closed, and take it off the record's list if clients may write to it."""
        with self._connect() as server:
            name = closed_databases.names(server).get(oid)
            if name is not None and (name not in self._unproven or oid in closed_databases.closed(server)):
                try:
                    with closed_databases.enter(server, oid, partial(self._log_in, name, _options(server))) as session:
                        self._find_unproven(session)
                        self._repair_b_trees(session)
                        self._rebuild_others(session)
                except psycopg.Error as error:
                    if oid in closed_databases.names(server):
                        self.unchecked.setdefault(name, [sessions.message(error)])
        if name not in self.unchecked and name not in self.at_risk:
            self._skipped.remove(oid)
            self._record(is_complete=self._is_complete)

    def _find_unproven(self, server: Session) -> None:
        """Record the collations of this database whose order may have changed.

        The record's digests say nothing about a database that an earlier run has skipped.
        """
        database = server.info.dbname
        try:
            unproven = self._comparison.unproven(server)
        except psycopg.Error as error:
            logger.warning("database %s: cannot compare the sort order: %s", database, sessions.message(error))
            unproven = collations.names(server)
        self._unproven[database] = collations.names(server) if database in self._left_behind else unproven

    def _compare(self, server: Session) -> None:
        database = server.info.dbname
        self._find_unproven(server)
        if unique := collations.unique_indexes(server, self._unproven[database]):
            self.at_risk[database] = [f"index {index.name}: not checked" for index in unique]
        for table in collations.partitioned_tables(server, self._unproven[database]):
            self.at_risk.setdefault(database, []).append(f"table {table}: not checked")

    def _guard(self, server: Session) -> None:
        database = server.info.dbname
        server.execute(_WITHOUT_CLIENTS)
        if database not in self._unproven:
            self._compare(server)
        remaining: Problems = {}
        for index in collations.unique_indexes(server, self._unproven[database]):
            if not index.is_b_tree or _attempt(self._check, server, index):
                self._rebuild_or_protect(server, index, remaining)
            self._done.add((database, index))
        self._search_partitions(server, self._unproven[database], remaining, must_prove=True)
        self.at_risk.pop(database, None)
        self.at_risk |= remaining

    def _search_partitions(
        self, server: Session, doubted: list[str], unprotected: Problems, *, must_prove: bool = False
    ) -> None:
        """With ``must_prove``, a table that cannot be read refuses new rows, like one with misplaced rows."""
        database = server.info.dbname
        for table in collations.partitioned_tables(server, doubted):
            try:
                if (database, table) not in self._searched and text_partitions.has_misplaced_rows(server, table):
                    self._found_disorder = True
                    self._protect_partitions(server, table, "it has rows in the wrong partitions", unprotected)
            except psycopg.Error as error:
                if server.broken:
                    raise
                self.unchecked.setdefault(database, []).append(f"table {table}: {_reason(error)}")
                if must_prove:
                    self._protect_partitions(server, table, "its partitions cannot be read", unprotected)
            self._searched.add((database, table))

    def _protect_partitions(self, server: Session, table: str, reason: str, unprotected: Problems) -> None:
        database, problem = server.info.dbname, f"table {table}: {reason}"
        leaves = text_partitions.leaves(server, table)
        self._refusing |= {(database, leaf) for leaf in leaves}
        try:
            for leaf in leaves:
                collations.refuse_new_rows(server, leaf)
            problem += ", so it refuses new rows"
        except psycopg.Error as error:
            unprotected.setdefault(database, []).append(f"{problem}, and {_reason(error)}")
        self.misordered.setdefault(database, []).append(problem)

    def _repair_b_trees(self, server: Session) -> None:
        self._search_partitions(server, self._doubted(server), self.at_risk)
        for index in self._suspects(server):
            if not index.is_b_tree:
                continue
            error = _attempt(self._check, server, index)
            if isinstance(error, errors.IndexCorrupted):
                self._rebuild_or_protect(server, index, self.at_risk)
            elif error:
                _note(self.unchecked, server, index, _reason(error))

    def _rebuild_or_protect(self, server: Session, index: Index, unprotected: Problems) -> None:
        if not (error := _attempt(self._rebuild, server, index)):
            return
        reason = _reason(error)
        if index.guarded_table:
            self._refusing.add((server.info.dbname, index.guarded_table))
            if _attempt(_refuse_new_rows, server, index):
                _note(unprotected, server, index, reason)
            else:
                reason += ", so it refuses new rows"
        _note(self.misordered, server, index, reason)

    def _rebuild_others(self, server: Session) -> None:
        database = server.info.dbname
        for index in self._suspects(server):
            if not index.is_b_tree:
                with sessions.exclusively(self.conninfo, statistics.LOCK):
                    if error := _attempt(self._rebuild, server, index):
                        _note(self.unchecked, server, index, _reason(error))
        if database in self.unchecked:
            return
        for table in collations.refusing_tables(server):
            if (database, table) not in self._refusing:
                collations.accept_new_rows(server, table)
        if database not in self.misordered:
            for statement in collations.outdated(server).values():
                server.execute(statement.encode())

    def _doubted(self, server: Session) -> list[str]:
        # The constraint outlives the record in an upgrade.
        checks_all = self._checks_all or self._is_check_due or collations.refusing_tables(server)
        return collations.names(server) if checks_all else self._unproven.get(server.info.dbname, [])

    def _suspects(self, server: Session) -> list[Index]:
        suspects = collations.suspects(server, self._doubted(server))
        return [index for index in suspects if (server.info.dbname, index) not in self._done]

    def _check(self, server: Session, index: Index) -> None:
        try:
            collations.check(server, index)
        except errors.IndexCorrupted as error:
            logger.warning("%s", sessions.message(error))
            self._found_disorder = True
            raise

    def _rebuild(self, server: Session, index: Index) -> None:
        # PostgreSQL cannot rebuild the index of an exclusion constraint concurrently.
        collations.rebuild(server, index, concurrently=not (index.is_b_tree or index.guarded_table))
        self.rebuilt += 1

    def _record(self, *, is_complete: bool) -> None:
        own, self._is_complete = self._comparison.own, is_complete
        digests = {**own.digests, **dict.fromkeys(map(skipped_key, self._skipped), "")}
        if self._is_check_due:
            digests[order_record.UNCHECKED] = "yes"
        self._write(order_record.MIXED if self.at_risk else replace(own, digests=digests, is_complete=is_complete))

    def _write(self, record: order_record.Record) -> None:
        with self._connect() as server:
            closed_databases.close_visited(server)
            order_record.write(server, record)

    def _connect(self) -> Session:
        return sessions.connect(self.conninfo, options=_OPTIONS)

    def _log_in(self, database: str, options: str) -> Session:
        return QuietSession.connect(
            self.conninfo, dbname=database, options=options, client_encoding="UTF8", autocommit=True
        )

    def _in_each_database(self, *steps: Callable[[Session], object]) -> None:
        with self._connect() as server:
            databases = sessions.databases(server)
            options = _options(server)
        for name in databases:
            try:
                with self._log_in(name, options) as session:
                    for step in steps:
                        step(session)
            except psycopg.Error as error:
                with self._connect() as server:
                    if name in sessions.databases(server):
                        self.unchecked.setdefault(name, [sessions.message(error)])


def _options(server: Session) -> str:
    return f"{_OPTIONS} {login_options(server, always=True)}"


def _refuse_new_rows(server: Session, index: Index) -> None:
    collations.refuse_new_rows(server, index.guarded_table)


def _attempt(step: Callable[[Session, Index], None], server: Session, index: Index) -> psycopg.Error | None:
    """Run the step, and again after a conflict. Return its error, or raise it if the session has ended."""
    try:
        for pause in PAUSES:
            with contextlib.suppress(*_CONFLICTS):
                step(server, index)
                return None
            time.sleep(pause)
        step(server, index)
    except psycopg.Error as error:
        if server.broken:
            raise
        if collations.exists(server, index):
            return error
        logger.info("the index %s was dropped meanwhile", index.name)
    return None


def _reason(error: psycopg.Error) -> str:
    if isinstance(error, errors.UniqueViolation):
        return "its table has duplicates"
    return _LOCKED if isinstance(error, errors.LockNotAvailable) else sessions.message(error)


def _note(problems: Problems, server: Session, index: Index, reason: str) -> None:
    problems.setdefault(server.info.dbname, []).append(f"index {index.name}: {reason}")
