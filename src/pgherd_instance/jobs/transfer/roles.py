"""Copies roles, memberships, settings and the privileges on the databases.

Roles that the target already has keep their passwords and attributes, because Secrets depend on them. No role becomes a
superuser, a replication role or a member of one. A statement that the target refuses is logged and skipped.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

import psycopg
from psycopg import errors, sql

from pgherd_instance.jobs.transfer import logins
from pgherd_instance.jobs.transfer.request import PREFIX, Request
from pgherd_instance.jobs.transfer.services import SERVICE_ROLE
from pgherd_instance.jobs.transfer.sides import Database, Link, first_line

logger = logging.getLogger(__name__)

ROLES = """
SELECT rolname, rolcanlogin, rolsuper OR rolreplication, rolinherit, rolcreatedb, rolcreaterole, rolbypassrls,
       rolconnlimit, coalesce(rolvaliduntil::text, 'infinity')
FROM pg_roles WHERE rolname !~ '^pg_' AND strpos(rolname, %s) <> 1 ORDER BY 1
"""
MEMBERS = """
SELECT r.rolname, m.rolname, bool_or(admin_option) FROM pg_auth_members a
JOIN pg_roles r ON r.oid = roleid JOIN pg_roles m ON m.oid = member
WHERE coalesce((to_jsonb(a) ->> 'set_option')::bool OR (to_jsonb(a) ->> 'inherit_option')::bool, true) GROUP BY 1, 2
"""
POWERFUL = "SELECT rolname FROM pg_roles WHERE rolsuper OR rolreplication AND rolname <> current_user"
SETTINGS = """
SELECT r.rolname, s.setdatabase <> 0, unnest(s.setconfig) FROM pg_db_role_setting s
LEFT JOIN pg_roles r ON r.oid = s.setrole LEFT JOIN pg_database d ON d.oid = s.setdatabase
WHERE d.datname = current_database() OR s.setdatabase = 0 AND s.setrole <> 0
"""
GRANTS = """
SELECT r.rolname, a.privilege_type FROM pg_database d, aclexplode(d.datacl) a LEFT JOIN pg_roles r ON r.oid = a.grantee
WHERE d.datname = current_database()
"""
OWNER = "SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = current_database()"
FLAGS = ("INHERIT", "CREATEDB", "CREATEROLE", "BYPASSRLS")


@dataclass(frozen=True)
class Role:
    """``password`` is the stored hash, if the source shows it."""

    name: str
    can_login: bool
    flags: tuple[str, ...]
    connections: int
    valid_until: str
    password: str | None = field(repr=False)


def read(source: Database) -> list[Role]:
    passwords = {}
    if source.value("SELECT has_table_privilege('pg_authid', 'SELECT')"):
        passwords = dict(source.run("SELECT rolname, rolpassword FROM pg_authid").fetchall())
    roles = []
    for name, can_login, is_powerful, *flags, connections, until in source.run(ROLES, PREFIX).fetchall():
        is_system = bool(SERVICE_ROLE.fullmatch(name)) or (source.server.is_local and (is_powerful or name == "pooler"))
        words = () if is_system else tuple(word if on else f"NO{word}" for word, on in zip(FLAGS, flags, strict=True))
        password = None if is_system else passwords.get(name)
        roles.append(Role(name, can_login and not is_system, words, connections, until, password))
    return roles


def copy(link: Link, request: Request) -> None:
    """Create the missing roles, and update those that this transfer has created.

    If the source hides a password, that of an application's Secret is used. The check has tried it at the source.
    """
    known = {login.user: login.password for login in logins.of(request, [link.source.name])}
    source, target = link.source, link.target
    present = {name for (name,) in target.run("SELECT rolname FROM pg_roles").fetchall()}
    is_superuser = target.value("SHOW is_superuser") == "on"
    for role in read(source):
        it = sql.Identifier(role.name)
        with _tolerated(target, f"role {role.name}"):
            if role.name not in present:
                target.run("CREATE ROLE {it}", it=it)
                target.put(logins.CREATED + role.name, "true")
                if not is_superuser:  # only a member of a role can give it objects
                    target.run("GRANT {it} TO CURRENT_USER", it=it)
        if target.get(logins.CREATED + role.name):
            _update(target, role)
        if (
            role.name in known
            and role.can_login
            and not role.password
            and role.name in logins.created_roles(target.server)
        ):
            verifier = target.session.pgconn.encrypt_password(known[role.name].encode(), b"", b"scram-sha-256")
            _update(target, replace(role, password=verifier.decode()))
    powerful = {name for (name,) in target.run(POWERFUL).fetchall()}
    for group, member, is_admin in source.run(MEMBERS).fetchall():
        is_system = member.startswith(("pg_", PREFIX)) or SERVICE_ROLE.fullmatch(member)
        if not is_system and powerful.isdisjoint((group, member)):
            with _tolerated(target, f"the membership of {member} in {group}"):
                parts = {"group": sql.Identifier(group), "member": sql.Identifier(member)}
                target.run("GRANT {group} TO {member}" + (" WITH ADMIN OPTION" if is_admin else ""), **parts)
    _copy_settings(link, powerful)
    _copy_database_privileges(link)


def _update(target: Database, role: Role) -> None:
    it = sql.Identifier(role.name)
    limits = sql.SQL("CONNECTION LIMIT {} VALID UNTIL {}").format(role.connections, role.valid_until)
    changes = [sql.SQL("LOGIN" if role.can_login else "NOLOGIN") + sql.SQL(" ") + limits]
    changes += [
        sql.Composed([sql.SQL(flag)]) for flag in role.flags if not flag.startswith("NO") or flag == "NOINHERIT"
    ]
    if role.password:
        changes.append(sql.SQL("PASSWORD {}").format(role.password))
    for change in changes:
        with _tolerated(target, f"an attribute of role {role.name}"):
            target.run("ALTER ROLE {it} {change}", it=it, change=change)


def _copy_settings(link: Link, powerful: set[str]) -> None:
    target = link.target
    database = sql.Identifier(target.name)
    for role, in_database, entry in link.source.run(SETTINGS).fetchall():
        setting, _, value = entry.partition("=")
        is_fence = setting == "default_transaction_read_only" and role is None
        if is_fence or role in powerful or SERVICE_ROLE.fullmatch(role or ""):
            continue
        subject = sql.SQL("DATABASE {}").format(database)
        if role is not None:
            template = sql.SQL("ROLE {0} IN DATABASE {1}" if in_database else "ROLE {0}")
            subject = template.format(sql.Identifier(role), database)
        # A literal would turn a list such as search_path into one element. FROM CURRENT keeps it.
        is_list = setting.lower() in ("search_path", "temp_tablespaces") or setting.endswith("_libraries")
        how = sql.SQL("FROM CURRENT") if is_list else sql.SQL("TO {}").format(value)
        with _tolerated(target, f"the setting {setting}"):
            if is_list:
                target.run("SELECT pg_catalog.set_config(%s, %s, true)", setting, value)
            target.run("ALTER {subject} SET {it} {how}", subject=subject, it=sql.Identifier(setting), how=how)


def _copy_database_privileges(link: Link) -> None:
    target, it = link.target, sql.Identifier(link.target.name)
    if target.get("created"):
        with _tolerated(target, "the owner of the database"):
            target.run("ALTER DATABASE {it} OWNER TO {owner}", it=it, owner=sql.Identifier(link.source.value(OWNER)))
    if grants := link.source.run(GRANTS).fetchall():
        with _tolerated(target, "the privileges on the database"):
            target.run("REVOKE ALL ON DATABASE {it} FROM PUBLIC", it=it)
            target.run("GRANT CONNECT ON DATABASE {it} TO CURRENT_USER", it=it)
            for role, privilege in grants:
                if not (role or "").startswith(PREFIX):
                    parts = {"what": sql.SQL(privilege), "role": sql.Identifier(role) if role else sql.SQL("PUBLIC")}
                    target.run("GRANT {what} ON DATABASE {it} TO {role}", it=it, **parts)


@contextlib.contextmanager
def _tolerated(target: Database, what: str) -> Iterator[None]:
    """Run a transaction that the target may refuse. A lost connection and conflicts with other sessions propagate."""
    try:
        with target.session.transaction():
            yield
    except (psycopg.ProgrammingError, psycopg.DataError, psycopg.NotSupportedError, errors.InvalidGrantOperation) as e:
        logger.warning("%s is not copied to %s: %s", what, target, first_line(e))
