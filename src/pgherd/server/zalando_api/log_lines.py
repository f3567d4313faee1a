"""Recent log lines by cluster (spec lifecycle 1.14).

Invariant: at most :data:`KEPT` lines are kept in total, so memory does not grow with the fleet. A cluster keeps its
last ``ring_log_lines`` unless other clusters' lines displace them.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Iterable
from typing import NamedTuple

from pgherd.controllers.current import CLUSTER
from pgherd.facts.key import Key

KEPT = 5000
"""Lines: about 2 MiB."""


class LogLine(NamedTuple):
    """``time`` in seconds of the epoch; ``level`` in lower case."""

    time: float
    level: str
    cluster: Key
    message: str


class LogLines(logging.Handler):
    """Keeps what is logged while a cluster is worked on; use as a context manager."""

    def __init__(self) -> None:
        super().__init__()
        self._lines: deque[LogLine] = deque(maxlen=KEPT)

    def emit(self, record: logging.LogRecord) -> None:
        """Called by the logging library."""
        cluster = CLUSTER.get()
        if cluster is not None:
            line = LogLine(record.created, record.levelname.lower(), cluster, record.getMessage())
            self._lines.append(line)

    def of(self, clusters: Iterable[Key], count: int) -> list[LogLine]:
        """The last lines about these clusters, oldest first."""
        requested = frozenset(clusters)
        lines = [line for line in self._lines if line.cluster in requested]
        return lines[-count:] if count else []

    def __enter__(self) -> LogLines:
        logging.getLogger("pgherd").addHandler(self)
        return self

    def __exit__(self, *_: object) -> None:
        logging.getLogger("pgherd").removeHandler(self)
