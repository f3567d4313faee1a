"""Uses PgBouncer's admin console. The image has no driver, and starting psql every few seconds costs too much."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from typing import BinaryIO

TIMEOUT = 2.0
_PROTOCOL_3 = 196608
_LOGIN = b"user\0pgbouncer\0database\0pgbouncer\0\0"
"""This user needs no password on a Unix socket, if it runs under PgBouncer's own user ID."""
_COLUMN_ATTRIBUTES = 18

Row = dict[str, str]


def show(directory: str, port: str, *subjects: str) -> list[list[Row]]:
    """Return the rows of ``SHOW subject`` for each subject."""
    return run(directory, port, *(f"SHOW {subject}" for subject in subjects))


def run(directory: str, port: str, *commands: str) -> list[list[Row]]:
    """Return the rows of each command. Raises OSError if PgBouncer does not answer or refuses one.

    ``directory`` is ``unix_socket_dir``, where a leading ``@`` means an abstract socket.
    """
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as answers:
        connection.settimeout(TIMEOUT)
        connection.connect(f"{directory}/.s.PGSQL.{port}".replace("@", "\0", directory.startswith("@")))
        connection.sendall(struct.pack("!ii", 8 + len(_LOGIN), _PROTOCOL_3) + _LOGIN)
        list(_rows(answers))
        results = []
        for command in commands:
            query = f"{command}\0".encode()
            connection.sendall(b"Q" + struct.pack("!i", 4 + len(query)) + query)
            results.append(list(_rows(answers)))
        connection.sendall(b"X" + struct.pack("!i", 4))
        return results


def _rows(answers: BinaryIO) -> Iterator[Row]:
    """Yield the rows up to ReadyForQuery."""
    names: list[str] = []
    while len(header := answers.read(5)) == 5 and header[:1] != b"E":
        body = answers.read(int.from_bytes(header[1:]) - 4)
        match header[:1]:
            case b"Z":
                return
            case b"T":
                names = list(_names(body[2:]))
            case b"D":
                yield dict(zip(names, _values(body[2:]), strict=False))
    raise ConnectionError("PgBouncer's console refused the request")


def _names(rest: bytes) -> Iterator[str]:
    while rest:
        name, _, rest = rest.partition(b"\0")
        rest = rest[_COLUMN_ATTRIBUTES:]
        yield name.decode()


def _values(rest: bytes) -> Iterator[str]:
    while rest:
        end = 4 + max(0, int.from_bytes(rest[:4], signed=True))
        yield rest[4:end].decode(errors="replace")
        rest = rest[end:]
