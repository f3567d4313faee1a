"""The size and the load that a member reports in the Patroni tag ``usage``. Only pgherd's image reports them.

Invariant: no plan depends on this tag. Only the first size and the first memory wake the operator, for the audit.
"""

from __future__ import annotations

from dataclasses import dataclass

import msgspec

from pgherd.facts.members import Member

TAG = "usage"


@dataclass(frozen=True)
class Usage:
    """``load`` is the number of busy or waiting clients, averaged over five minutes, and correct to about a quarter.

    ``size`` is the bytes of all databases, and ``cpus`` is the number that the member may use. ``memory`` is the
    bytes that the kernel cannot reclaim from its container, also averaged. Each is 0 if unknown.
    """

    load: float
    size: float = 0
    cpus: float = 0
    memory: float = 0


def usage(member: Member | None) -> Usage | None:
    """Return what the member reports, or None if it has no working sampler that reports this."""
    try:
        return msgspec.convert(member.tags.get(TAG), Usage) if member is not None else None
    except msgspec.ValidationError:
        return None
