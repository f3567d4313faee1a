"""The reports of a worker. They have these phases:

===========  ================================================================================
blocked      An obstacle or a repeated error needs a fix, or a difference needs acceptance. The worker keeps checking.
copy         Definitions, rows or indexes are being copied, or the target is catching up.
compare      Tables are being compared, or the switch is being rehearsed.
ready        The target follows the source, and a switch is possible.
paused       The source retained too much WAL. Another limit resumes the copy.
switch       Writes are moving to the other side.
refused      The switch or the return failed, and nothing has changed. It is not repeated.
switched     The target takes the writes.
interrupted  An error occurred. The worker tries again.
done         The transfer is complete and cleaned up.
cancelled    The transfer ended before the switch and is cleaned up.
===========  ================================================================================
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import NamedTuple

from pgjobs import Phase


class Report(NamedTuple):
    """A phase with a sentence for the user.

    ``moved`` maps the databases whose writes go to the target to their names there. It is None while that is unknown.
    ``stopped_for`` are the seconds for which no side took writes, if this worker has moved them.
    """

    phase: Phase
    message: str
    moved: Mapping[str, str] | None = None
    stopped_for: float | None = None


Say = Callable[[Report], None]
