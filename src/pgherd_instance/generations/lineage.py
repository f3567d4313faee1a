"""The system identifiers that a cluster has had.

The list is in the data directory, so every copy has it. A member may discard its data for the leader's only if its own
identifier is in the leader's list.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from pgherd_instance.system import whole_files

FILE = "pgherd.identifiers"


def read(data: Path) -> tuple[str, ...]:
    """Return the identifiers, oldest first; empty if the data was never upgraded."""
    try:
        return tuple((data / FILE).read_text().split())
    except OSError:
        return ()


def write(data: Path, identifiers: Iterable[str]) -> None:
    whole_files.write_durably(data / FILE, "\n".join(dict.fromkeys(identifiers)) + "\n")
