"""Asks the leader what its data needs from the image."""

from __future__ import annotations

from collections.abc import Sequence

from pgherd.errors import DatabaseError, Unreachable
from pgherd.facts.unknown import Unknown
from pgherd.postgres.connection import Address
from pgherd.postgres.needs import read_needs
from pgjobs.image_needs import Needs


async def observe_needs(addresses: Sequence[Address]) -> Needs | Unknown:
    """Try the superuser's ``addresses`` in order."""
    reason = "the cluster has no leader"
    for address in addresses:
        try:
            return await read_needs(address)
        except (DatabaseError, Unreachable) as error:
            reason = str(error)
    return Unknown(reason)
