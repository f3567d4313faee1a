"""PostgreSQL and Patroni start without a second of work for nothing.

Patroni 4.1 reads its table of PostgreSQL's parameters, a YAML file, at each import, with the parser that is written in
Python. The one in C does the same in a tenth of the time.

It also starts PostgreSQL through a new interpreter, so that the postmaster is no child of Patroni. To find the one
function that runs there, that interpreter imports all of Patroni, while the database is down. Ours stands here, in a
module that imports next to nothing.
"""

from __future__ import annotations

import logging
import os
import subprocess
from collections.abc import Mapping, Sequence
from multiprocessing.connection import Connection

logger = logging.getLogger(__name__)


def install() -> None:
    """Before anything of Patroni is imported."""
    import yaml

    if yaml.__with_libyaml__:
        yaml.SafeLoader = yaml.CSafeLoader  # type: ignore[assignment, misc]

    from patroni.postgresql import postmaster

    assert callable(postmaster.pg_ctl_start)
    postmaster.pg_ctl_start = start_postmaster


def start_postmaster(
    answer: Connection,
    command: Sequence[str],
    environment: Mapping[str, str],
    *,
    complaints: Connection | None = None,
) -> None:
    """In an interpreter of its own, which ends at once: ``answer`` gets the postmaster's process id, or None.

    ``complaints`` becomes its standard error.
    """
    os.setsid()
    try:
        stderr = None if complaints is None else complaints.fileno()
        postmaster = subprocess.Popen(command, env=environment, stderr=stderr)
    except Exception:  # whoever waits for the answer waits for ever
        logger.exception("%s does not start", command[0])
        answer.send(None)
    else:
        answer.send(postmaster.pid)
    answer.close()
