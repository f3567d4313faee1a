"""Composition of every statement that changes a role or a database.

Names and values come from people, so they are quoted by psycopg and never pasted; keywords come from a fixed table.
Passwords leave this program as verifiers only (:mod:`pgherd.postgres.passwords`), so no server log has the clear text.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from psycopg import sql

from pgherd.desired.databases import pooler_lookup
from pgherd.desired.databases.roles import COPIED_LIMITS
from pgherd.desired.databases.search_paths import OWN_PATH
from pgherd.desired.databases.teams import LEFT
from pgherd.desired.streams.replication import PUBLISHED
from pgherd.facts.databases.catalogs import (
    DONE,
    INITIALIZATION,
    PENDING,
    ROLE_FLAGS,
    SEARCH_PATH,
    DatabaseLocale,
    setting_values,
)
from pgherd.facts.secret import Secret
from pgherd.plan.databases.sql_steps import CopyLimits, GiveLogin
from pgjobs.guests import GUESTS, encode_guests

_PUBLISHED = ", ".join(sorted(PUBLISHED))
_FLAGS = {flag: sql.SQL(flag) for name in ROLE_FLAGS for flag in (name, f"NO{name}")}


def create_role(name: str, flags: Iterable[str], verifier: Secret | None) -> sql.Composed:
    """``CREATE ROLE``; ``flags`` as in spec api 4.4, without ``verifier`` no password lets the role in."""
    return sql.SQL("CREATE ROLE {}").format(sql.Identifier(name)) + _attributes(flags, verifier)


def alter_role(name: str, flags: Iterable[str], verifier: Secret | None) -> sql.Composed:
    """``ALTER ROLE`` with only what is given; without ``verifier`` the password stays."""
    return sql.SQL("ALTER ROLE {}").format(sql.Identifier(name)) + _attributes(flags, verifier)


def _attributes(flags: Iterable[str], verifier: Secret | None) -> sql.Composed:
    parts: list[sql.Composable] = [_FLAGS[flag] for flag in sorted(flags)]
    if verifier is not None:
        parts.append(sql.SQL("PASSWORD {}").format(sql.Literal(verifier.reveal())))
    return sql.Composed([sql.SQL(" "), sql.SQL(" ").join(parts)])


def drop_password(name: str) -> sql.Composed:
    return sql.SQL("ALTER ROLE {} PASSWORD NULL").format(sql.Identifier(name))


def grant_membership(group: str, member: str, *, admin: bool = False) -> sql.Composed:
    """Make ``member`` a member of ``group``."""
    grant = sql.SQL("GRANT {} TO {}").format(sql.Identifier(group), sql.Identifier(member))
    return grant + sql.SQL(" WITH ADMIN OPTION") if admin else grant


def revoke_membership(group: str, member: str) -> sql.Composed:
    """End the membership of ``member`` in ``group``."""
    return sql.SQL("REVOKE {} FROM {}").format(sql.Identifier(group), sql.Identifier(member))


def revoke_grant(group: str, member: str, grantor: str, *, admin: bool) -> sql.Composed:
    """Revoke the membership that one role has granted, or with ``admin`` only its admin option."""
    part = sql.SQL("ADMIN OPTION FOR " if admin else "")
    return sql.SQL("REVOKE {}{} FROM {} GRANTED BY {}").format(part, *map(sql.Identifier, (group, member, grantor)))


def set_inheritance(group: str, member: str, grantor: str, *, inherits: bool) -> sql.Composed:
    """Set the INHERIT option of the membership that one role has granted. Needs PostgreSQL 16."""
    grant, revoke = sql.SQL("GRANT {} TO {} WITH INHERIT TRUE"), sql.SQL("REVOKE INHERIT OPTION FOR {} FROM {}")
    change = (grant if inherits else revoke).format(sql.Identifier(group), sql.Identifier(member))
    return change + sql.SQL(" GRANTED BY {}").format(sql.Identifier(grantor))


def reset_role_setting(role: str, setting: str, database: str = "") -> sql.Composed:
    """``ALTER ROLE … RESET`` for one database, or for all."""
    return _alter_role_in(role, database) + sql.SQL(" RESET {}").format(sql.Identifier(setting))


def set_role_setting(role: str, setting: str, value: str, database: str = "") -> sql.Composed:
    """``ALTER ROLE … SET`` for one database, or for all; a list setting gets its items one by one."""
    values = sql.SQL(", ").join(sql.Literal(item) for item in setting_values(setting, value))
    return _alter_role_in(role, database) + sql.SQL(" SET {} TO {}").format(sql.Identifier(setting), values)


def set_search_path(role: str, database: str, path: str) -> Iterator[sql.Composed]:
    """Set a role's search path in one database with its record, or reset both. Run in one transaction."""
    for setting in (SEARCH_PATH, OWN_PATH):
        yield set_role_setting(role, setting, path, database) if path else reset_role_setting(role, setting, database)


def copy_limits(step: CopyLimits) -> Iterator[sql.Composed]:
    """Set a login's limits with their record. Run in one transaction."""
    role = sql.Identifier(step.role)
    if step.connection_limit is not None:
        yield sql.SQL("ALTER ROLE {} CONNECTION LIMIT {}").format(role, step.connection_limit)
    if step.valid_until is not None:
        yield sql.SQL("ALTER ROLE {} VALID UNTIL {}").format(role, step.valid_until)
    yield set_role_setting(step.role, COPIED_LIMITS, step.record)


def _alter_role_in(role: str, database: str) -> sql.Composed:
    start = sql.SQL("ALTER ROLE {}").format(sql.Identifier(role))
    return start + sql.SQL(" IN DATABASE {}").format(sql.Identifier(database)) if database else start


def give_login(step: GiveLogin, *, exists: bool) -> Iterator[sql.Composed]:
    """Create or update a personal login. Run in one transaction."""
    role = sql.Identifier(step.role)
    yield sql.SQL("{} ROLE {} LOGIN INHERIT {} PASSWORD {} VALID UNTIL {}").format(
        sql.SQL("ALTER" if exists else "CREATE"),
        role,
        sql.SQL("SUPERUSER" if step.superuser else "NOSUPERUSER"),
        sql.Literal(step.verifier.reveal()),
        sql.Literal(step.until),
    )
    if step.taken:
        yield revoke_membership(step.taken, step.role)
    if step.group:
        yield grant_membership(step.group, step.role)
    for name, value in step.settings:
        yield set_role_setting(step.role, name, value)


def retire_login(role: str, left_at: str) -> tuple[sql.Composed, ...]:
    """Disable the login and record the time in a setting. Run in one transaction."""
    return alter_role(role, ("NOLOGIN", "NOSUPERUSER"), None), set_role_setting(role, LEFT, left_at)


def rename_role(role: str, name: str) -> sql.Composed:
    """``ALTER ROLE … RENAME``."""
    return sql.SQL("ALTER ROLE {} RENAME TO {}").format(sql.Identifier(role), sql.Identifier(name))


def restore_login(present: str, role: str) -> tuple[sql.Composed, ...]:
    """Undo :func:`retire_login`, and the renaming that followed it."""
    return (
        rename_role(present, role),
        alter_role(role, ("LOGIN",), None),
        reset_role_setting(role, LEFT),
    )


def reassign_owned(role: str, heir: str) -> sql.Composed:
    """``REASSIGN OWNED`` for the current database and for shared objects."""
    return sql.SQL("REASSIGN OWNED BY {} TO {}").format(sql.Identifier(role), sql.Identifier(heir))


def drop_role(name: str) -> sql.Composed:
    """``DROP ROLE``; nothing is wrong when it is gone already."""
    return sql.SQL("DROP ROLE IF EXISTS {}").format(sql.Identifier(name))


def create_database(name: str, owner: str) -> sql.Composed:
    """``CREATE DATABASE`` with an owner; it cannot run inside a transaction."""
    return sql.SQL("CREATE DATABASE {} OWNER {}").format(sql.Identifier(name), sql.Identifier(owner))


def create_draft_database(name: str, locale: DatabaseLocale, major: int, tenant: str = "") -> sql.Composed:
    """``CREATE DATABASE`` that no client can enter. Only ``template0`` can be copied with another locale.

    A ``tenant`` owns it from the start, and gets nothing that users have put into ``template1``.
    """
    provider = "icu" if locale.icu else "builtin" if locale.builtin else "libc" if locale.collate else ""
    options = {
        "OWNER": tenant,
        "TEMPLATE": "template0" if locale or tenant else "",
        "ENCODING": locale.encoding,
        "LC_COLLATE": locale.collate,
        "LC_CTYPE": locale.ctype,
        "LOCALE_PROVIDER": provider if major >= 15 else "",
        "ICU_LOCALE": locale.icu,
        "BUILTIN_LOCALE": locale.builtin,
    }
    parts = [sql.SQL("CREATE DATABASE {} ALLOW_CONNECTIONS false").format(sql.Identifier(name))]
    parts += (sql.SQL("{} {}").format(sql.SQL(key), sql.Literal(value)) for key, value in options.items() if value)
    return sql.SQL(" ").join(parts)


def drop_draft_database(name: str) -> sql.Composed:
    return sql.SQL("DROP DATABASE IF EXISTS {}").format(sql.Identifier(name))


def name_draft_database(draft: str, name: str) -> tuple[sql.Composed, ...]:
    """Give the database its name, and record that it awaits its initialization. Run in one transaction."""
    database = sql.Identifier(name)
    return (
        sql.SQL("ALTER DATABASE {} RENAME TO {}").format(sql.Identifier(draft), database),
        sql.SQL("ALTER DATABASE {} ALLOW_CONNECTIONS true CONNECTION LIMIT 0").format(database),
        _record_initialization(name, PENDING),
    )


def release_draft_database(draft: str, name: str, owner: str) -> tuple[sql.Composed, ...]:
    """Give a database that needs no initialization its name, its owner and its clients. Run in one transaction."""
    database = sql.Identifier(name)
    return (
        sql.SQL("ALTER DATABASE {} RENAME TO {}").format(sql.Identifier(draft), database),
        sql.SQL("ALTER DATABASE {} ALLOW_CONNECTIONS true").format(database),
        alter_database_owner(name, owner),
    )


def close_to_public(name: str) -> sql.Composed:
    """Revoke CONNECT. TEMPORARY stays, because it serves only the roles that may connect."""
    return sql.SQL("REVOKE CONNECT ON DATABASE {} FROM PUBLIC").format(sql.Identifier(name))


def admit_guests(
    name: str, granted: Collection[str], revoked: Collection[str], recorded: Iterable[str]
) -> Iterator[sql.Composed]:
    """Change CONNECT with its record. Run in one transaction."""
    database = sql.Identifier(name)
    grant, revoke = sql.SQL("GRANT CONNECT ON DATABASE {} TO {}"), sql.SQL("REVOKE CONNECT ON DATABASE {} FROM {}")
    for change, roles in ((grant, granted), (revoke, revoked)):
        if roles:
            yield change.format(database, sql.SQL(", ").join(map(sql.Identifier, sorted(roles))))
    yield sql.SQL("ALTER DATABASE {} SET {} TO {}").format(database, sql.Identifier(GUESTS), encode_guests(recorded))


def open_database(name: str, owner: str, *, with_sql: bool) -> tuple[sql.Composed, ...]:
    """Hand the database to its owner and its clients. Run in the transaction of its first SQL."""
    database = sql.Identifier(name)
    reset = sql.SQL("ALTER DATABASE {} RESET {}").format(database, sql.Identifier(INITIALIZATION))
    return (
        _record_initialization(name, DONE) if with_sql else reset,
        sql.SQL("ALTER DATABASE {} CONNECTION LIMIT -1").format(database),
        alter_database_owner(name, owner),
    )


def _record_initialization(name: str, state: str) -> sql.Composed:
    return sql.SQL("ALTER DATABASE {} SET {} TO {}").format(sql.Identifier(name), sql.Identifier(INITIALIZATION), state)


def alter_database_owner(name: str, owner: str) -> sql.Composed:
    """``ALTER DATABASE … OWNER TO``."""
    return sql.SQL("ALTER DATABASE {} OWNER TO {}").format(sql.Identifier(name), sql.Identifier(owner))


def close_schema(schema: str, intruders: Iterable[str]) -> Iterator[sql.Composed]:
    """Take a schema from roles that own it or may create in it, because they could replace its objects."""
    for number, intruder in enumerate(intruders):
        if not number:
            yield sql.SQL("ALTER SCHEMA {} OWNER TO CURRENT_USER").format(sql.Identifier(schema))
        yield sql.SQL("REVOKE ALL ON SCHEMA {} FROM {}").format(sql.Identifier(schema), sql.Identifier(intruder))


def install_lookup(schema: str, role: str, source: str, *, recreate: bool) -> tuple[sql.Composed, ...]:
    """Install the poolers' lookup function. Idempotent.

    Run in one transaction, because PUBLIC may call a new function until that is revoked.
    """
    names = {
        "schema": sql.Identifier(schema),
        "function": sql.Identifier(schema, pooler_lookup.FUNCTION),
        "role": sql.Identifier(role),
        "language": sql.Identifier(pooler_lookup.LANGUAGE),
        "source": sql.Literal(source),
    }
    texts = [
        sql.SQL("CREATE SCHEMA IF NOT EXISTS {schema}"),
        *([sql.SQL("DROP ROUTINE IF EXISTS {function}(text)")] if recreate else []),
        sql.SQL(
            "CREATE OR REPLACE FUNCTION {function}(i_username text, OUT uname text, OUT phash text) RETURNS record "
            "LANGUAGE {language} SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS {source}"
        ),
        sql.SQL("REVOKE ALL ON FUNCTION {function}(text) FROM PUBLIC"),
        sql.SQL("GRANT EXECUTE ON FUNCTION {function}(text) TO {role}"),
        sql.SQL("GRANT USAGE ON SCHEMA {schema} TO {role}"),
    ]
    return tuple(text.format(**names) for text in texts)


def create_publication(name: str, tables: Iterable[tuple[str, str]]) -> sql.Composed:
    """``CREATE PUBLICATION`` of inserts and updates of these tables, given as (schema, table)."""
    text = sql.SQL("CREATE PUBLICATION {} FOR TABLE {} WITH (publish = {})")
    return text.format(sql.Identifier(name), _tables(tables), sql.Literal(_PUBLISHED))


def alter_publication(name: str, tables: Iterable[tuple[str, str]]) -> tuple[sql.Composed, ...]:
    """Set the tables and the published operations. Run in one transaction."""
    publication = sql.Identifier(name)
    return (
        sql.SQL("ALTER PUBLICATION {} SET TABLE {}").format(publication, _tables(tables)),
        sql.SQL("ALTER PUBLICATION {} SET (publish = {})").format(publication, sql.Literal(_PUBLISHED)),
    )


def drop_publication(name: str) -> sql.Composed:
    """``DROP PUBLICATION``; nothing is wrong when it is gone already."""
    return sql.SQL("DROP PUBLICATION IF EXISTS {}").format(sql.Identifier(name))


def _tables(tables: Iterable[tuple[str, str]]) -> sql.Composed:
    return sql.SQL(", ").join(sql.Identifier(*table) for table in tables)
