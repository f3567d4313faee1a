"""The termination message of a member that cannot start because a volume is full.

Such a member runs no Patroni, so this message replaces its report of the disk usage.
"""

from __future__ import annotations

import re


def message(field: str, mebibytes: int) -> str:
    """``field`` is ``spec.volume`` or ``spec.walVolume``, and ``mebibytes`` the size of its file system."""
    return f"its volume of {mebibytes} MiB is full. To fix: increase {field}.size, or free space on a shared disk"


def size_in(text: str, field: str) -> int | None:
    """Return the MiB of that volume if the text has its :func:`message`; otherwise None."""
    found = re.search(rf"its volume of (\d+) MiB is full\. To fix: increase {re.escape(field)}\.size", text)
    return int(found[1]) if found else None
