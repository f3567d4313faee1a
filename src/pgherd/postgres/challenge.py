"""Asks a server for the salt and the iteration count of a role, without logging in.

libpq hashes a password as often as the server asks, and cannot be interrupted. It does not tell the number before. So
the first two messages of SCRAM (RFC 5802) are exchanged here, and the connection is closed. PostgreSQL does not log
this as a failed login.

Only the names of the role and the database are sent. The server is therefore not verified: a false answer gives keys
that the real server refuses.
"""

from __future__ import annotations

import asyncio
import base64
import re
import secrets
import ssl
import struct
from dataclasses import dataclass
from functools import cache

_SSL_REQUEST = struct.pack("!ii", 8, 80877103)
_PROTOCOL = struct.pack("!hh", 3, 0)
_ACCEPTED, _SASL, _SASL_CONTINUE = (struct.pack("!i", code) for code in (0, 10, 11))
_TERMINATE = b"X\0\0\0\4"
_LONGEST_MESSAGE = 8192
_SERVER_FIRST = re.compile(rb"r=[^,]*,s=([A-Za-z0-9+/=]+),i=(\d{1,10})")


@dataclass(frozen=True)
class Challenge:
    """The parameters of a role's SCRAM verifier."""

    salt: bytes
    iterations: int


NO_SCRAM = Challenge(b"", 0)
"""The server uses another method, such as md5 or trust."""


async def ask_challenge(host: str, port: int, user: str, database: str | None, *, tls: bool) -> Challenge | None:
    """Return None if the server cannot be reached or refuses the connection. A real login then tells the reason.

    Without a ``database``, this asks as a standby does.
    """
    target = "replication\0true" if database is None else f"database\0{database}"
    try:
        reader, writer = await asyncio.open_connection(host, port)
    except (OSError, ValueError):
        return None
    try:
        if tls:
            writer.write(_SSL_REQUEST)
            if await reader.readexactly(1) != b"S":
                return None
            await writer.start_tls(_unverified())
        writer.write(_sized(_PROTOCOL + f"user\0{user}\0{target}\0application_name\0pgherd\0\0".encode()))
        return await _exchange(reader, writer)
    except (OSError, EOFError, ValueError):
        return None
    finally:
        writer.close()


async def _exchange(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> Challenge:
    request = await _request(reader)
    if request == _ACCEPTED:
        writer.write(_TERMINATE)
    if not request.startswith(_SASL):
        return NO_SCRAM
    first = b"n,,n=,r=" + base64.b64encode(secrets.token_bytes(18))
    writer.write(b"p" + _sized(b"SCRAM-SHA-256\0" + struct.pack("!i", len(first)) + first))
    answer = _SERVER_FIRST.fullmatch((await _request(reader)).removeprefix(_SASL_CONTINUE))
    if answer is None or not int(answer[2]):
        raise ValueError("not a SCRAM challenge")
    return Challenge(base64.b64decode(answer[1]), int(answer[2]))


async def _request(reader: asyncio.StreamReader) -> bytes:
    """Read an authentication request. Raises ValueError for any other message, such as an error."""
    kind, length = struct.unpack("!ci", await reader.readexactly(5))
    if kind != b"R" or not 8 <= length <= _LONGEST_MESSAGE:
        raise ValueError("not an authentication request")
    return await reader.readexactly(length - 4)


def _sized(body: bytes) -> bytes:
    return struct.pack("!i", len(body) + 4) + body


@cache
def _unverified() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context
