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

from collections.abc import Callable
from typing import NamedTuple

from pgjobs import Phase
from pgjobs.differences import Difference


class Report(NamedTuple):
    """A phase with a sentence for the user. :class:`pgjobs.transfer.TransferResult` describes the other fields."""

    phase: Phase
    message: str
    moved: dict[str, str] | None = None
    stopped_for: float | None = None
    no_way_back: str = ""
    stray_writes: tuple[Difference, ...] = ()


Say = Callable[[Report], None]
