"""Removes what a transfer has created. Each database is cleaned up by its own state, so any step can be the last.

Invariant: a database is dropped only if it is a target that has never been open.
"""

from __future__ import annotations

import contextlib

import psycopg
from psycopg import errors, sql

from pgherd_instance.jobs.transfer.decision import Disposal, disposal
from pgherd_instance.jobs.transfer.properties import roles
from pgherd_instance.jobs.transfer.rows import replication
from pgherd_instance.jobs.transfer.servers import fence
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Server, Transfer

SESSIONS = "SELECT pid FROM pg_stat_activity WHERE datname = %s AND usesysid IS NOT NULL"


def discard(link: Link) -> None:
    """Drop an unfinished copy, and free the source of its slots."""
    if link.target.has_state():
        link.target.state.is_discarded.set(True)
        replication.unsubscribe(link.target)
    replication.unpublish(link.source)
    if link.target.has_state():
        _drop(link.target)


def clean_both(transfer: Transfer) -> None:
    """Clean up both servers. The target comes last, because its state holds the decision."""
    _stop_subscriptions(transfer.target)
    _stop_subscriptions(transfer.source)
    roles.before_cleanup(transfer.target)
    clean(transfer.source)
    clean(transfer.target)
    roles.remove(transfer.target)


def clean_alone(local: Server) -> None:
    """Clean up only this cluster."""
    roles.before_cleanup(local)
    clean(local)
    roles.remove(local)


def _stop_subscriptions(server: Server) -> None:
    """Drop the server's subscriptions. A subscription must end before its slots are dropped, or it creates new ones."""
    for database in server.databases():
        if _disposal_of(database) is Disposal.DROP:
            database.state.is_discarded.set(True)
        replication.unsubscribe(database)


def clean(server: Server) -> None:
    """Clean up each database of the server. A decision must have been settled."""
    for database in server.databases():
        replication.unsubscribe(database)
        replication.unpublish(database)
        if server.is_local:
            replication.revoke_login(database)
        match _disposal_of(database):
            case Disposal.DROP:
                _drop(database)
            case Disposal.KEEP_CLOSED:
                database.drop_state()
            case Disposal.OPEN:
                fence.open_(database)
                fence.remove(database)
                drop_schema(database)
    if server.is_local:
        replication.drop_login(server)


def drop_schema(database: Database) -> None:
    database.run("DROP SCHEMA {name} CASCADE")


def abandon(transfer: Transfer) -> None:
    """Free the other server, because this cluster is being deleted. No database is dropped, and no decision changes.

    Raises psycopg.Error if the other server is unreachable. This cluster's server may be down.
    """
    is_undecided = False
    with contextlib.suppress(psycopg.Error):
        for database in transfer.local.databases():
            replication.unsubscribe(database)
        is_undecided = not any(database.state.decision.get() for database in transfer.local.databases())
    for database in transfer.remote.databases():
        replication.unsubscribe(database)
        replication.unpublish(database)
    if is_undecided and not transfer.request.is_export:
        clean(transfer.remote)


def _disposal_of(database: Database) -> Disposal:
    return disposal(database.state.for_decision(), is_target=database.state.source_name.is_set())


def _drop(target: Database) -> None:
    assert not target.state.decision.get(), "a database that has been open is never dropped"
    target.close()
    with target.server.connect() as session:
        for (pid,) in session.execute(SESSIONS, (target.name,)).fetchall():
            with contextlib.suppress(errors.InsufficientPrivilege):
                session.execute("SELECT pg_terminate_backend(%s::int)", (pid,))
        session.execute(sql.SQL("DROP DATABASE {}").format(sql.Identifier(target.name)))
