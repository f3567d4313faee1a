"""``with_python.py DRIVER URI`` prints the session's role."""

import asyncio
import sys

driver, uri = sys.argv[1:]
QUERY = "SELECT current_user"


async def with_sqlalchemy():
    from sqlalchemy import text
    from sqlalchemy.ext.asyncio import create_async_engine

    engine = create_async_engine(uri, connect_args={"timeout": 5})
    async with engine.connect() as connection:
        role = await connection.scalar(text(QUERY))
    await engine.dispose()
    return role


def with_django():
    import dj_database_url
    from django.conf import settings
    from django.db import connection

    settings.configure(DATABASES={"default": dj_database_url.parse(uri, disable_server_side_cursors=True)})
    with connection.cursor() as cursor:
        return cursor.execute(QUERY).fetchone()[0]


def with_psycopg():
    import psycopg

    with psycopg.connect(uri) as connection:
        return connection.execute(QUERY).fetchone()[0]


clients = {"psycopg": with_psycopg, "django": with_django, "sqlalchemy": lambda: asyncio.run(with_sqlalchemy())}
sys.stdout.write(f"{clients[driver]()}\n")
