"""Removes two delays from the start of a member.

Patroni's HTTP server looks up a name for its address, and never uses it. That takes seconds if DNS is slow.

Patroni starts PostgreSQL through a new interpreter, so that the postmaster is not its child. That interpreter
imports all of Patroni for one function, which keeps the database down for half a second. Our replacement is in this
module, which imports almost nothing.
"""

from __future__ import annotations

import functools
import logging
import os
import subprocess
from collections.abc import Mapping, Sequence
from multiprocessing.connection import Connection
from socketserver import TCPServer

logger = logging.getLogger(__name__)

OOM_SCORE = "/proc/self/oom_score_adj"
OOM_MARGIN = 200
"""Added to the score of the postmaster's children. The maximum would make them the first victims of the whole node."""


def install() -> None:
    from pgherd_instance.system.patching import replace

    replace("patroni.api.RestApiServer.server_bind", TCPServer.server_bind)
    replace("patroni.postgresql.postmaster.pg_ctl_start", LAUNCH)


def start_postmaster(
    answer: Connection,
    command: Sequence[str],
    environment: Mapping[str, str],
    *,
    complaints: Connection | None = None,
) -> None:
    """Start the postmaster from a short-lived interpreter, and send its PID, or None, to ``answer``.

    ``complaints`` becomes its standard error. A running Patroni of an older version may call this: keep the signature.
    """
    os.setsid()
    try:
        stderr = None if complaints is None else complaints.fileno()
        postmaster = subprocess.Popen(command, env={**_sessions_die_first(), **environment}, stderr=stderr)
    except Exception:  # without an answer, Patroni would wait forever
        logger.exception("cannot start %s", command[0])
        answer.send(None)
    else:
        answer.send(postmaster.pid)
    answer.close()


LAUNCH = functools.partial(start_postmaster)
"""Patroni sends this to the new interpreter, with the keywords that it has at that time."""


def _sessions_die_first() -> dict[str, str]:
    """Return the variables by which the kernel's OOM killer prefers a session to the postmaster and Patroni.

    A process may raise its score but not lower it (PostgreSQL documentation, "Linux Memory Overcommit").
    """
    try:
        with open(OOM_SCORE) as file:
            own = int(file.read())
    except OSError:
        return {}
    return {"PG_OOM_ADJUST_FILE": OOM_SCORE, "PG_OOM_ADJUST_VALUE": str(min(1000, own + OOM_MARGIN))}
