"""What a cluster's data needs from the database image."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from pgjobs.server_versions import ServerVersion
from pgjobs.sort_order import SortOrder

NEEDS_VARIABLE = "PGHERD_NEEDS"
"""Variable of the pod that tries an image: a JSON list of :class:`Need`."""
ARCHIVE_VARIABLE = "PGHERD_ARCHIVE_TRIAL"
"""Variable of that pod: an :class:`ArchiveTrial`. Without it, the archive is not read."""


class ArchiveTrial(StrEnum):
    """Says which results of reading the archive refuse the image. The others are warnings."""

    REPORT = "report"
    """None, because the members have trouble with the archive too."""
    JUDGE = "judge"
    """Content or settings that the image cannot use."""
    REQUIRE = "require"
    """Also a store that does not answer."""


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
    ``is_complete`` is false if a database was not read. With ``archive``, the image must read the cluster's archive.
    """

    entries: tuple[Need, ...] = ()
    unchecked: tuple[str, ...] = ()
    writer: ServerVersion | None = None
    orders: tuple[SortOrder, ...] = ()
    is_complete: bool = True
    archive: ArchiveTrial | None = None
