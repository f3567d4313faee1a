"""The record on a database that the operator has created closed to ``PUBLIC``.

It is a setting of the database, so it travels with the data and only a superuser can change it.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

GUESTS = "pgherd.guests"
"""Its value lists the roles to which the operator has granted CONNECT. No other grant is ever revoked."""


def encode_guests(roles: Iterable[str]) -> str:
    return msgspec.json.encode(sorted(roles)).decode()


def decode_guests(text: str) -> frozenset[str]:
    """Return the recorded roles; none if the text is invalid."""
    try:
        return msgspec.json.decode(text, type=frozenset[str])
    except msgspec.DecodeError:
        return frozenset()
