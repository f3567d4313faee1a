"""The check that this process is still the leader.

Invariant: the Lease guard holds only until the deadline of the last renewal, which is earlier than any other candidate
may take the Lease. An action that passes the check therefore starts while there is no other leader. The deadline counts
from before the renewal was sent. Each process uses its own monotonic clock; clocks of different machines are never
compared.
"""

from __future__ import annotations

import asyncio

from pgherd.errors import NotLeading


class LeaseGuard:
    """Starts closed. Each renewal of the Lease opens it until a new deadline."""

    def __init__(self) -> None:
        self._until = float("-inf")
        self._closed = False

    @property
    def holds(self) -> bool:
        """True if this process may act now."""
        return not self._closed and asyncio.get_running_loop().time() < self._until

    def check(self) -> None:
        """Raise :class:`~pgherd.errors.NotLeading` unless this process may act now."""
        if not self.holds:
            raise NotLeading("this process may no longer be the leader; nothing was written")

    def open_until(self, deadline: float) -> None:
        """Allow actions until ``deadline`` on the event loop's clock."""
        self._until = deadline

    def close(self) -> None:
        """Close the Lease guard permanently."""
        self._closed = True
