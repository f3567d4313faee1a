"""SCRAM keys for the operator's own logins.

Invariant: libpq always gets keys, so it never hashes a password, whatever the server asks for. If the server is not
known to use SCRAM, the keys are random. Other methods ignore them.

The operator logs in once for each database, so a password is hashed once and its keys are kept. They are as secret as
the password, which is in memory anyway.
"""

from __future__ import annotations

import base64
import secrets
import time
from functools import partial
from typing import NamedTuple, TypeVar

from pgherd.facts.secret import Secret
from pgherd.postgres.challenge import NO_SCRAM, Challenge
from pgherd.postgres.passwords import hashed
from pgjobs.scram import login_keys

K = TypeVar("K")
V = TypeVar("V")

KEPT = 4096
"""Most passwords and servers that are remembered."""
TRUSTED_FOR = 30.0
"""Seconds after a login in which the server is not asked for the salt again. An outdated salt costs a failed login."""


class Login(NamedTuple):
    """A role at a server."""

    host: str
    port: int
    user: str
    password: Secret


class LoginKeys:
    """Remembers keys, and the challenges of recent logins."""

    def __init__(self) -> None:
        self._keys: dict[tuple[Secret, Challenge], tuple[bytes, bytes]] = {}
        self._accepted: dict[Login, tuple[Challenge | None, float]] = {}

    def recent(self, login: Login) -> Challenge | None:
        """Return the challenge of a login that has just succeeded. Call :meth:`accepted` if it succeeds again."""
        challenge, at = self._accepted.pop(login, (None, 0.0))
        return challenge if time.monotonic() - at < TRUSTED_FOR else None

    def accepted(self, login: Login, challenge: Challenge | None) -> None:
        """Record a successful login."""
        _keep(self._accepted, login, (challenge, time.monotonic()))

    async def options(self, login: Login, challenge: Challenge | None) -> dict[str, str]:
        """Return libpq's options for the keys. Raises DatabaseError if the challenge has too many iterations."""
        if challenge is None or challenge == NO_SCRAM:
            keys = secrets.token_bytes(32), secrets.token_bytes(32)
        else:
            compute = partial(login_keys, login.password.reveal(), challenge.salt, challenge.iterations)
            if (known := self._keys.get((login.password, challenge))) is None:
                known = await hashed(login.user, challenge.iterations, compute)
            keys = known
            _keep(self._keys, (login.password, challenge), keys)
        client, server = (base64.b64encode(key).decode() for key in keys)
        return {"scram_client_key": client, "scram_server_key": server}


def _keep(cache: dict[K, V], key: K, value: V) -> None:
    """Store the item as the newest, and drop the oldest if the cache is full."""
    cache.pop(key, None)
    cache[key] = value
    if len(cache) > KEPT:
        del cache[next(iter(cache))]


KEYS = LoginKeys()
