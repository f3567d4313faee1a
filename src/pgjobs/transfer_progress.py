"""The arguments and the result of the query that shows the progress of an import or export."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from pgjobs.differences import Comparison
from pgjobs.transfer import TransferRequest

PAGE_SIZE = 25
MAX_OBJECTS = 500


class TableState(StrEnum):
    """The state of a table's copy. Tables are listed in this order."""

    DIFFERS = "differs"
    """The last comparison found a difference, so the table is copied again."""
    COPYING = "copying"
    WAITING = "waiting"
    IN_SWITCH = "in the switch"
    """The table is not replicated. It is copied while writes are stopped."""
    COPIED = "copied"
    """The copy follows the source, and has not been compared yet."""
    EQUAL = "equal"


class Selection(msgspec.Struct, frozen=True, kw_only=True):
    """Selects one ``page`` of the tables whose names contain ``search``.

    ``database`` is a name at the source. The default is the first database that is not ready. ``difference`` is the
    id of the only difference whose objects are listed, up to :data:`MAX_OBJECTS`.
    """

    database: str = ""
    search: str = ""
    page: int = 1
    difference: str = ""


class ProgressRequest(TransferRequest, frozen=True, kw_only=True):
    """The arguments of the query. With ``is_switched``, it reads the lag of the way back."""

    selection: Selection = Selection()
    is_switched: bool = False


class TableProgress(msgspec.Struct, frozen=True, array_like=True):
    """``size`` and ``copied`` are bytes at the source and of the copy. ``note`` says why it is not replicated."""

    name: str
    state: TableState
    size: int
    copied: int
    note: str = ""


class Tables(msgspec.Struct, frozen=True, kw_only=True):
    """The tables of one database at the Unix time ``at``.

    ``counts``, ``size`` and ``copied`` cover all of them. ``found`` match the search, and ``rows`` are on the page.
    """

    at: float
    counts: dict[TableState, int]
    size: int
    copied: int
    found: int
    page: int
    rows: list[TableProgress]


class DatabaseProgress(msgspec.Struct, frozen=True, kw_only=True):
    """The names of a database on both sides, and the worker's last report on it.

    ``lag`` is the bytes of WAL that the following side has not confirmed. It is None if unknown, or if none follows.
    """

    source: str
    target: str
    phase: str = ""
    message: str = ""
    lag: int | None = None


class Progress(msgspec.Struct, frozen=True, kw_only=True):
    """``remote`` is the other server as ``HOST:PORT``. ``tables`` belong to the database ``selected``.

    ``comparison`` is None until the definitions have been compared. ``unread`` has a sentence for each part that could
    not be read.
    """

    remote: str = ""
    databases: list[DatabaseProgress] = []
    selected: str = ""
    tables: Tables | None = None
    comparison: Comparison | None = None
    unread: list[str] = []
