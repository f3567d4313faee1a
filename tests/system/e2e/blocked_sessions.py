"""Sessions that wait for a lock."""

from __future__ import annotations

import contextlib

from tests.support.platform.clusters import Cluster

APPLICATION = "<b>admin</b> [red]"


def block(cluster: Cluster, stack: contextlib.ExitStack) -> int:
    """Let three sessions wait for an idle transaction, and return its PID."""
    holder, *waiters = (stack.enter_context(contextlib.closing(cluster.connect())) for _ in range(4))
    holder.execute("CREATE TABLE stock AS SELECT 1 AS items")
    holder.execute(f"SET application_name = '{APPLICATION}'")
    holder.execute("BEGIN; UPDATE stock SET items = 0")
    for waiter in waiters:
        waiter.pgconn.send_query(b"UPDATE stock SET items = items + 1")
    return holder.info.backend_pid
