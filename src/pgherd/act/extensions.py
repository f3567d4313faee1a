"""Creating and updating extensions, whose scripts run with the rights of a superuser.

A script finds names in the schema of its extension. Whoever may create there could put a function in the way, and the
script would call it. So an extension that can be moved is created, and updated, in a schema that nobody else can see
before the end of the transaction, and is moved to its place then. For the others, and for the extensions that a script
needs, the places are searched for functions and operators of other people while nobody can add any.
"""

from __future__ import annotations

import secrets

from psycopg import sql

from pgherd.errors import DatabaseError
from pgherd.plan.databases.schema_steps import CreateExtension, ExtensionStep, UpdateExtension
from pgherd.postgres.connection import Connection, fetch

# Of the version that will be there: whether it can be moved, and the schemas of the extensions that it needs.
_VERSION = """
SELECT v.relocatable, ARRAY(SELECT n.nspname::text FROM pg_extension e JOIN pg_namespace n ON n.oid = e.extnamespace
                             WHERE e.extname = ANY (v.requires))
  FROM pg_available_extension_versions() v JOIN pg_available_extensions() a ON a.name = v.name
 WHERE v.name = %s AND v.version = a.default_version
"""

_OF_OTHERS = """
SELECT concat(n.nspname, '.', o.name)
  FROM (SELECT oid, pronamespace AS place, proowner AS owner, proname AS name FROM pg_proc
         UNION ALL SELECT oid, oprnamespace, oprowner, oprname FROM pg_operator) AS o
  JOIN pg_namespace n ON n.oid = o.place
  JOIN pg_roles r ON r.oid = o.owner
 WHERE n.nspname = ANY (%s::text[]) AND NOT r.rolsuper
 LIMIT 1
"""


async def create_extension(conn: Connection, step: CreateExtension) -> None:
    """Nothing happens when it is there already. Raises DatabaseError when its script could run code of others."""
    name, target = sql.Identifier(step.extension), sql.Identifier(step.schema)
    if await fetch(conn, "SELECT FROM pg_extension WHERE extname = %s", step.extension):
        return
    rows = await fetch(conn, _VERSION, step.extension)
    movable, needed = rows[0] if rows else (False, [])  # PostgreSQL says what is wrong with an unknown one.
    async with conn.transaction():
        await _check(conn, step, needed if movable else [*needed, step.schema])
        if not movable:
            await conn.execute(sql.SQL("CREATE EXTENSION {} SCHEMA {}").format(name, target))
            return
        own = await _schema_of_its_own(conn)
        await conn.execute(sql.SQL("CREATE EXTENSION {} SCHEMA {}").format(name, own))
        await conn.execute(sql.SQL("ALTER EXTENSION {} SET SCHEMA {}").format(name, target))
        await conn.execute(sql.SQL("DROP SCHEMA {}").format(own))


async def update_extension(conn: Connection, step: UpdateExtension) -> None:
    """Raises DatabaseError when its script could run code of others."""
    name = sql.Identifier(step.extension)
    update = sql.SQL("ALTER EXTENSION {} UPDATE TO {}").format(name, sql.Literal(step.version))
    text = "SELECT n.nspname, e.extrelocatable FROM pg_extension e JOIN pg_namespace n ON n.oid = e.extnamespace"
    ((schema, movable),) = await fetch(conn, f"{text} WHERE e.extname = %s", step.extension)
    ((_, needed),) = await fetch(conn, _VERSION, step.extension)
    async with conn.transaction():
        await _check(conn, step, needed if movable else [*needed, schema])
        if not movable:
            await conn.execute(update)
            return
        own = await _schema_of_its_own(conn)
        await conn.execute(sql.SQL("ALTER EXTENSION {} SET SCHEMA {}").format(name, own))
        await conn.execute(update)
        await conn.execute(sql.SQL("ALTER EXTENSION {} SET SCHEMA {}").format(name, sql.Identifier(schema)))
        await conn.execute(sql.SQL("DROP SCHEMA {}").format(own))


async def _schema_of_its_own(conn: Connection) -> sql.Identifier:
    """Its name cannot be guessed, so nobody can have taken it."""
    own = sql.Identifier(f"pgherd_{secrets.token_hex(8)}")
    await conn.execute(sql.SQL("CREATE SCHEMA {}").format(own))
    return own


async def _check(conn: Connection, step: ExtensionStep, places: list[str]) -> None:
    if not places:
        return
    await conn.execute("LOCK TABLE pg_proc, pg_operator IN SHARE ROW EXCLUSIVE MODE")
    if found := await fetch(conn, _OF_OTHERS, places):
        raise DatabaseError(
            f"{step.describe()}: its script runs as a superuser and could call {found[0][0]}, which a non-superuser "
            "can change; choose a schema without such functions, or create the extension by hand"
        )
