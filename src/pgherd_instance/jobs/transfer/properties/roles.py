"""Copies roles with their attributes, passwords, memberships, settings and comments, and takes that back.

Roles that the target already has keep their passwords and attributes, because Secrets depend on them. No role becomes a
superuser, a replication role or a member of one. :mod:`differences` reports what the target refuses.

The record of the changes (:mod:`ledger`) must outlive a dropped copy, so it is the comment of a role that
has no other purpose. After the way back, that role is renamed, and the next transfer continues its record.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Sequence

from psycopg import sql

from pgherd_instance.jobs.transfer.decision import Decision
from pgherd_instance.jobs.transfer.properties import ledger, logins, new_database
from pgherd_instance.jobs.transfer.properties.ledger import Ledger, Outcome
from pgherd_instance.jobs.transfer.servers import services
from pgherd_instance.jobs.transfer.servers.sides import Database, Link, Server
from pgherd_instance.replication import properties
from pgherd_instance.replication.properties import Key, Kind, Properties
from pgjobs.transfer import PREFIX, TransferRequest

POWERS = ("SUPERUSER", "REPLICATION")
FLAGS = ("CREATEDB", "CREATEROLE", "BYPASSRLS")
RETURNED_RECORD = f"{PREFIX}returned_roles"
# The creator of a role is a member of it. Another creator could write any change into the record.
RECORDS = """
SELECT rolname::text, coalesce(shobj_description(r.oid, 'pg_authid'), '') FROM pg_roles r WHERE rolname IN (%s, %s)
  AND NOT EXISTS (SELECT FROM pg_auth_members WHERE roleid = r.oid AND pg_get_userbyid(member) <> current_user)
  AND (pg_has_role(r.oid, 'MEMBER') OR current_setting('server_version_num')::int < 160000)
"""
OWNERS = "SELECT DISTINCT pg_get_userbyid(refobjid)::text FROM pg_shdepend WHERE deptype = 'o'"


def read(side: Database) -> Properties:
    """Return the properties of the roles, without the roles of transfers."""
    found = properties.of_roles(side.session)
    return {
        key: value
        for key, value in found.items()
        if not key.role.startswith(PREFIX) and not key.name.startswith(PREFIX)
    }


def names(found: Properties) -> set[str]:
    return {key.role for key in found if key.kind is Kind.ROLE}


def having(found: Properties, *attributes: str) -> set[str]:
    """Return the roles with one of these attributes."""
    return {key.role for key in found if key.kind is Kind.ATTRIBUTE and key.name in attributes}


def of_system(source: Database, found: Properties, request: TransferRequest) -> set[str]:
    """Return the roles that run the source server. Their copies are empty, and exist so that grants can name them."""
    if source.server.is_local:
        system = having(found, *POWERS) - {name for (name,) in source.run(OWNERS).fetchall()} | {"pooler"}
    else:
        system = services.own_roles(source, names(found))
    return (system & names(found)) - {user for _, user, *_ in request.logins}


def created(target: Server) -> set[str]:
    """Return the roles that this transfer has created, or an earlier one that has returned."""
    records = target.rows(RECORDS, _record_of(target), RETURNED_RECORD)
    return {key.role for _, text in records for key in ledger.decode(text) if key.kind is Kind.ROLE}


def without_password(link: Link, request: TransferRequest, databases: Sequence[str]) -> dict[str, list[str]]:
    """Return the flags of each role that will be new at the target, can log in, and has no known password."""
    found = read(link.source)
    known = {login.user for login in logins.of(request, databases)} | of_system(link.source, found, request)
    known |= {name for (name,) in link.target.server.rows("SELECT rolname FROM pg_roles")}
    return {
        role: [
            "NOINHERIT" if Key(Kind.ATTRIBUTE, role, "NOINHERIT") in found else "INHERIT",
            *(flag if Key(Kind.ATTRIBUTE, role, flag) in found else f"NO{flag}" for flag in FLAGS),
        ]
        for role in sorted(having(found, "LOGIN") - known)
        if Key(Kind.PASSWORD, role) not in found
    }


def copy(link: Link, request: TransferRequest) -> None:
    """Copy the roles, and the properties of the database."""
    copy_roles(link, request, [link.source.name])
    new_database.copy_properties(link)


def copy_roles(link: Link, request: TransferRequest, databases: Sequence[str], *, passwords: bool = True) -> Outcome:
    """Make the target's roles like the source's. Any database of the target will do.

    If the source hides a password, that of an application's Secret for one of the ``databases`` is used. The check has
    tried it at the source.
    """
    target = link.target
    found = read(link.source)
    present = read(target)
    record = _ledger(target)
    ours = (names(found) - names(present)) | {key.role for key in record.previous if key.kind is Kind.ROLE}
    system = of_system(link.source, found, request)
    wanted = _wanted(found, present, ours, system, target.session.info.user)
    refusals = record.apply(
        {key: value for key, value in wanted.items() if passwords or not _is_password(key)}, present
    )
    if passwords:
        for login in logins.of(request, databases):
            if login.user in ours and (key := Key(Kind.PASSWORD, login.user)) not in found:
                verifier = target.session.pgconn.encrypt_password(login.password.encode(), b"", b"scram-sha-256")
                if reason := properties.attempt(target.session, properties.statement(key, verifier.decode(), "", 0)):
                    refusals[key] = reason
    return Outcome(found, read(target), refusals, frozenset(record.previous))


def _is_password(key: Key) -> bool:
    return key.kind is Kind.PASSWORD


def _wanted(
    found: Properties, present: Properties, ours: Collection[str], system: Collection[str], user: str
) -> Properties:
    """Return the properties that move. ``user`` is the transfer's own at the target."""
    superusers = having(present, "SUPERUSER")
    powerful = superusers | (having(present, "REPLICATION") - {user})

    def moves(key: Key) -> bool:
        if key.kind is Kind.ROLE:
            return key.role in ours
        if key.role in system or key.role in powerful:
            return False
        if key.kind in (Kind.ATTRIBUTE, Kind.PASSWORD):
            return key.role in ours and key.name not in POWERS
        if key.kind is Kind.MEMBERSHIP:
            # The transfer needs its own memberships to assign owners.
            return key.name not in powerful and not (key.role == user and (key.name in ours or key in present))
        # A setting for all roles would reach the target's other databases.
        return bool(key.role) or key.kind is Kind.PRIVILEGE

    return {key: value for key, value in found.items() if moves(key)}


def _record_of(server: Server) -> str:
    return f"{server.name}_roles"


def _ledger(target: Database) -> Ledger:
    """Return this transfer's record. Its first change takes over the record of a transfer that has returned."""
    name = _record_of(target.server)
    records = dict(target.run(RECORDS, name, RETURNED_RECORD).fetchall())

    def save(text: str) -> None:
        if not target.value("SELECT 1 FROM pg_roles WHERE rolname = %s", name):
            target.run("CREATE ROLE {it}", it=sql.Identifier(name))
        target.run("COMMENT ON ROLE {it} IS {text}", it=sql.Identifier(name), text=sql.Literal(text))
        if RETURNED_RECORD in records:
            target.run("DROP ROLE IF EXISTS {it}", it=sql.Identifier(RETURNED_RECORD))

    return Ledger(
        target, "", ledger.decode(records.get(RETURNED_RECORD, "")) | ledger.decode(records.get(name, "")), save
    )


def before_cleanup(server: Server) -> None:
    """Keep the roles if the writes have moved.

    Call this while the target's databases have their state. After a switch, :func:`remove` takes nothing back.
    """
    for database in server.databases():
        if decision := database.state.decision.get():
            _keep(database, has_returned=decision is Decision.RETURNED)


def _keep(target: Database, *, has_returned: bool) -> None:
    name = _record_of(target.server)
    rename = sql.SQL("ALTER ROLE {} RENAME TO {}").format(sql.Identifier(name), sql.Identifier(RETURNED_RECORD))
    with target.session.transaction():
        if has_returned:
            properties.attempt(target.session, rename)
        # After a confirmation, applications use the roles of an earlier transfer too.
        for record, _ in target.run(RECORDS, name, name if has_returned else RETURNED_RECORD).fetchall():
            target.run("DROP ROLE {it}", it=sql.Identifier(record))


def remove(server: Server) -> None:
    """Take back all recorded changes, after the copies are dropped. A role that another database uses stays."""
    with contextlib.closing(Database(server, "")) as target:
        if target.value("SELECT 1 FROM pg_roles WHERE rolname = %s", _record_of(server)):
            record = _ledger(target)
            record.apply({}, read(target))
            if record.previous:
                _keep(target, has_returned=True)
            else:
                target.run("DROP ROLE {it}", it=sql.Identifier(_record_of(server)))
