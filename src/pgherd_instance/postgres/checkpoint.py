"""``checkpoint``: writes a primary's changed pages before it shuts down."""

from __future__ import annotations

from collections.abc import Sequence

import psycopg

from pgherd_instance.postgres import sessions
from pgherd_instance.system.errors import InstanceError


def main(_arguments: Sequence[str]) -> int:
    """Return once the checkpoint is complete."""
    try:
        with sessions.connect(sessions.local()) as server:
            server.execute("CHECKPOINT")
    except psycopg.Error as error:
        raise InstanceError(f"no checkpoint before the shutdown: {error}") from None
    return 0
