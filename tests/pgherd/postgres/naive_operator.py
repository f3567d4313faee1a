"""An operator that trusts the databases that it logs in to. Each attack in the tests must succeed against it.

It is a superuser with the database's settings and search path. It pastes names into statements, keeps notes in a table,
and reassigns leftover objects to itself. It ignores errors, statement by statement.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

import psycopg

from tests.support.servers.postgresql_server import Server


@dataclass(frozen=True)
class Names:
    """The names and the text that the author of a manifest controls."""

    schema: str = "data"
    extension: str = "sloppy"
    extension_schema: str = "data"
    pooler_schema: str = "pooler"
    table: str = "orders"
    owner: str = "tenant"
    database: str = "shop"
    application: str = "shop"


async def reconcile(server: Server, names: Names) -> None:
    """Do everything once, in the database ``shop``."""
    address = server.address()
    login = {"host": server.host, "port": server.port, "user": "postgres", "password": address.password.reveal()}
    async with await psycopg.AsyncConnection.connect(**login, dbname="shop", autocommit=True) as session:
        noted = []
        for text in statements(names):
            with suppress(psycopg.Error):
                cursor = await session.execute(text.encode())
                if text.startswith("SELECT name"):
                    noted = [name for (name,) in await cursor.fetchall()]
        for role in noted:
            if role != names.schema:
                await session.execute(f'ALTER ROLE "{role}" NOLOGIN'.encode())


def statements(names: Names) -> list[str]:
    """Return the statements in order."""
    lookup = f"{names.pooler_schema}.user_lookup"
    quoted = names.application.replace("'", "''")
    return [
        # Read the current state.
        "SELECT lower(nspname), quote_ident(nspname::text) FROM pg_namespace WHERE nspname = 'public'",
        "SELECT datname::text FROM pg_database",
        # Record the managed objects, and find those that left the manifest.
        "CREATE TABLE IF NOT EXISTS managed (name text)",
        f"INSERT INTO managed (name) VALUES ('{names.schema}')",
        "SELECT name FROM managed",
        # Schemas, privileges and extensions.
        f'CREATE SCHEMA IF NOT EXISTS "{names.schema}"',
        f'ALTER DATABASE shop OWNER TO "{names.owner}"',
        f'GRANT "{names.database}_owner" TO admin',
        f'GRANT SELECT ON ALL TABLES IN SCHEMA "{names.schema}" TO shop_reader',
        f'GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA "{names.schema}" TO shop_reader',
        f'GRANT SELECT ON "{names.table}" TO shop_reader',
        f'CREATE EXTENSION IF NOT EXISTS "{names.extension}" SCHEMA "{names.extension_schema}"',
        f'ALTER EXTENSION "{names.extension}" UPDATE',
        f"""ALTER ROLE shop_reader SET search_path TO "$user", "{names.schema}" """,
        f"ALTER ROLE shop_reader SET application_name TO '{quoted}'",
        # The function of the connection pooler.
        f"CREATE SCHEMA IF NOT EXISTS {names.pooler_schema}",
        f"CREATE OR REPLACE FUNCTION {lookup}(i_username text, OUT uname text, OUT phash text) RETURNS record AS $$ "
        "BEGIN SELECT usename, passwd FROM pg_catalog.pg_shadow WHERE usename = i_username INTO uname, phash; "
        "RETURN; END; $$ LANGUAGE plpgsql SECURITY DEFINER",
        f"REVOKE ALL ON FUNCTION {lookup}(text) FROM PUBLIC",
        f"GRANT EXECUTE ON FUNCTION {lookup}(text) TO pooler",
        f"GRANT USAGE ON SCHEMA {names.pooler_schema} TO pooler",
        # Reassign the objects of a removed role.
        "REASSIGN OWNED BY leaver TO postgres",
    ]
