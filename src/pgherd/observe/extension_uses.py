"""Asks the leader if it still uses the entries that were removed from ``spec.extensions``.

Invariant: an entry counts as unused only after every database has answered. A failover therefore cannot let a refused
removal through.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from pgherd.api.manifest.extensions import Extension
from pgherd.errors import DatabaseError, Unreachable
from pgherd.postgres.connection import Address
from pgherd.postgres.extension_uses import read_uses
from pgjobs.declared import NOTHING, Declared

SHOWN = 3


async def used_extensions(
    removed: Sequence[Extension], addresses: Sequence[Address], libraries: str, declared: Declared = NOTHING
) -> Mapping[str, str]:
    """Return entry name → why it must stay. The superuser's ``addresses`` are tried in order."""
    reason = "the cluster has no leader"
    for address in addresses:
        try:
            uses = await read_uses(address, removed, libraries, declared)
        except (DatabaseError, Unreachable) as error:
            reason = str(error)
        else:
            return {name: _described(found) for name, found in uses.items()}
    return {one.name: f"the databases cannot be checked for uses: {reason}" for one in removed}


def _described(uses: Sequence[str]) -> str:
    more = f", and {len(uses) - SHOWN} more" if len(uses) > SHOWN else ""
    return f"{', '.join(uses[:SHOWN])}{more}. To fix: drop what uses it, such as with DROP EXTENSION, or add it again"
