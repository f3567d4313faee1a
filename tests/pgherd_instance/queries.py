"""Queries as the superuser of a server that runs without a pod."""

from __future__ import annotations

import psycopg
from psycopg.conninfo import make_conninfo

from tests.support.servers.postgresql_server import Server

PEOPLE = "our 'people\" {0}"


def conninfo(server: Server, database: str = "postgres") -> str:
    address = server.address(database)
    return make_conninfo(
        host=address.host, port=address.port, user=address.user, password=address.password.reveal(), dbname=database
    )


def rows(server: Server, query: str, database: str = "postgres") -> list[tuple[object, ...]]:
    with psycopg.connect(conninfo(server, database), autocommit=True) as connection:
        cursor = connection.execute(query.encode())
        return cursor.fetchall() if cursor.description else []
