"""The arguments and results of an import or export, and of the queries that check or compare one."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from pgjobs import Goal, Request
from pgjobs.differences import Difference

PREFIX = "pgherd_transfer_"
"""Start of the name of every object that a transfer creates for itself."""


class Stage(StrEnum):
    """The stage that the user requests."""

    FOLLOW = "follow"
    SWITCH = "switch"
    BACK = "back"
    CONFIRM = "confirm"
    END = "end"
    """The manifest's section was removed. That cancels before the switch, and confirms afterwards."""


class TransferRequest(msgspec.Struct, frozen=True, kw_only=True):
    """An import or an export.

    * ``id`` makes slots and schemas unique, among the transfers of this cluster and of all others.
    * ``url`` connects to the other server and contains its password. It is empty in plans.
    * ``databases`` are names or ``SOURCE=TARGET``. The default is the database in the URL of a source, or else all.
    * ``token`` is the id of the reports. It changes with the manifest's section.
    * ``max_rate`` limits the bytes per second that the copy and the comparison read; 0 is no limit.
    * ``logins`` are those of the applications, each as (Secret, user, password, database or empty).
    * ``address`` is the ``HOST:PORT`` at which the other server reaches this cluster.
    * ``exclude_schemas`` and ``exclude_tables`` (``SCHEMA.TABLE``) stay behind, in every database.
    * ``accepted`` are the ids of the differences that the switch may leave.
    * ``refusal`` is the operator's reason against the switch.
    * ``abandons`` lets the stage ``end`` finish without the other server, if that is unreachable.

    With the stage ``end``, the options of the manifest's section are unknown and have their defaults.
    """

    id: str
    token: str = ""
    url: str = ""
    direction: str = "import"
    databases: tuple[str, ...] = ()
    method: str = "logical"
    stage: Stage = Stage.FOLLOW
    max_retained_wal: int = 10 * 2**30
    max_rate: int = 0
    logins: tuple[tuple[str, str, str, str], ...] = ()
    address: str = ""
    way_back: bool = False
    exclude_schemas: tuple[str, ...] = ()
    exclude_tables: tuple[str, ...] = ()
    accepted: tuple[str, ...] = ()
    refusal: str = ""
    abandons: bool = False

    def __repr__(self) -> str:
        """Omit the URL and the logins, which hold passwords."""
        return f"TransferRequest({self.direction}, {self.id!r}, {self.stage}, {self.token!r})"

    @property
    def name(self) -> str:
        """Name of the schema, publication, subscription, triggers and sessions; also the prefix of the slots."""
        return f"{PREFIX}{self.id}"

    @property
    def is_export(self) -> bool:
        return self.direction == "export"

    @property
    def replicates(self) -> bool:
        """False for the dump method, which copies all rows while writes are stopped."""
        return self.method == "logical"

    def as_job(self, kind: str) -> Request:
        """Return the request for the job or query of this kind."""
        goal = {Stage.FOLLOW: Goal.PREPARE, Stage.END: Goal.CANCEL}.get(self.stage, Goal.SWITCH)
        return Request.of(kind, self, id=self.token, goal=goal)


class TransferResult(msgspec.Struct, frozen=True, kw_only=True):
    """The facts in a worker's report. None means that it does not know or report the fact."""

    moved: dict[str, str] | None = None
    """The databases whose writes go to the target, with their names there."""
    stopped_for: float | None = None
    """Seconds for which no side took writes, if this worker has moved them."""
    no_way_back: str | None = None
    """The reason why the writes cannot return; empty if none is known."""
    differences: tuple[Difference, ...] = ()
    """The first differences, without their objects."""
    unaccepted: int = 0
    """The number of all differences that prevent the switch."""
    stray_writes: tuple[Difference, ...] = ()
    """The writes to the source since the switch that the user has not accepted, for the first databases."""


class CheckResult(msgspec.Struct, frozen=True):
    """The result of a check. Each obstacle includes its fix."""

    obstacles: list[str]
    notes: list[str]
    logins: dict[str, list[str]] = {}
    """The flags of each role that will have no password at the target."""
    databases: dict[str, str] = {}
    """The names at the target, by the name at the source."""
    differences: list[Difference] | None = None
    """The differences that are known so far; None if the image compares only rows."""
    staying: list[str] = []
    """The source's databases that do not move."""


class ComparedTable(msgspec.Struct, frozen=True):
    """The comparison of one table. ``rows`` is None if it was too busy. ``difference`` is empty if it is equal."""

    database: str
    table: str
    rows: int | None = None
    difference: str = ""


class CompareResult(msgspec.Struct, frozen=True):
    tables: list[ComparedTable]
