"""What a cluster's data needs from the database image."""

from __future__ import annotations

from dataclasses import dataclass

from pgjobs.server_versions import ServerVersion
from pgjobs.sort_order import SortOrder

NEEDS_VARIABLE = "PGHERD_NEEDS"
"""Variable of the pod that tries an image: a JSON list of :class:`Need`."""


@dataclass(frozen=True)
class Need:
    """``kind`` is ``extension``, ``library``, ``locale`` or ``collation provider``. ``user`` names what needs it.

    An image that lacks an ``optional`` one only causes a warning.
    """

    kind: str
    name: str
    user: str
    version: str = ""
    optional: bool = False

    def __str__(self) -> str:
        return f"{self.user} needs the {self.kind} {self.name} {self.version}".rstrip()


@dataclass(frozen=True)
class Needs:
    """Each need once. ``unchecked`` has a sentence for each part that could not be read or cannot be tried.

    ``writer`` is the newest minor version that is known to have written the data. ``orders`` are those of its indexes.
    ``is_complete`` is false if a database was not read.
    """

    entries: tuple[Need, ...] = ()
    unchecked: tuple[str, ...] = ()
    writer: ServerVersion | None = None
    orders: tuple[SortOrder, ...] = ()
    is_complete: bool = True
