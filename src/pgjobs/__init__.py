"""The protocol between the operator and a database pod. Both import it, and it does no I/O.

The caller runs ``/scripts/job.sh`` in the pod, writes a :class:`Request` as one line of JSON, and reads an
:class:`Answer`. A *query* does its work before it answers. A *job* answers at once and continues in the background. It
publishes each :class:`Report` in an annotation of the pod. A *conversation* answers further requests, one line each,
and ends with its input. A *stream* carries a file between its first and its last answer.

Submitting is idempotent. Requests can hold passwords, so the pod never stores them: if a job falls silent, the caller
submits it again.

Each kind of request has structs for its arguments and its result, in the modules of this package. Either side may be
of the previous release: readers ignore unknown keys, a new field needs a default, and no field is ever renamed. A
message is for people.
"""

from __future__ import annotations

import contextlib
from enum import StrEnum
from typing import Any, TypeVar

import msgspec

from pgjobs.keys import JOB_REPORT

SCRIPT = "job.sh"
PROTOCOL_TAG, PROTOCOL = "protocol", 1
"""Each member publishes this number as a Patroni tag. Raise it if earlier images must not get today's jobs."""
UPGRADE, RESTORE, ROLLBACK, COPY, TRANSFER = "upgrade", "restore", "rollback", "copy", "transfer"
"""Kinds of jobs. ``copy`` gives a replica the new version during a logical upgrade."""
REFRESH, CHECK_MASKING = "masking", "check-masking"
"""The job that fills a template with masked rows, and its query (:mod:`pgjobs.masking.protocol`)."""
DELETE_PREVIOUS_DATA, NAME_DATA = "delete-previous-data", "name-data"
CHECK_TRANSFER, COMPARE_TRANSFER, ABANDON_TRANSFER = "check-transfer", "compare-transfer", "abandon-transfer"
READ_TRANSFER, FIND_TRANSFER = "read-transfer", "find-transfer"
REQUEST_BACKUP, READ_ARCHIVE, READ_SAMPLES, SEARCH_LOG = "request-backup", "read-archive", "read-samples", "search-log"
END_MIGRATION, PREVIEW_ROLLBACK = "end-migration", "preview-rollback"
RELEASE_BACKUP = "release-backup"
"""Kinds of queries."""
MIGRATE, REHEARSE = "migrate", "rehearse"
"""Kinds of conversations (:mod:`pgjobs.migration`)."""
DUMP, LOAD, DUMP_MASKED = "dump", "load", "dump-masked"
"""Kinds of streams (:mod:`pgjobs.dumps.protocol`)."""
HEARTBEAT = 15.0
"""Seconds after which a working job repeats its report."""
Fields = TypeVar("Fields", bound=msgspec.Struct)


class InvalidArguments(ValueError):
    """The arguments of a request do not fit its kind."""


class Goal(StrEnum):
    """How far a job goes. Of the first four, each includes the earlier ones."""

    CHECK = "check"
    """Run the checks, and change nothing."""
    PREPARE = "prepare"
    """Do all that clients cannot notice, then wait in :attr:`Phase.READY`."""
    PAUSE = "pause"
    """Pause Patroni, then wait briefly in :attr:`Phase.STOP`, so that the caller can pause the clients."""
    SWITCH = "switch"
    CANCEL = "cancel"


class Phase(StrEnum):
    """The state of a job."""

    CHECK = "check"
    """The job checks or prepares. Clients are not affected."""
    READY = "ready"
    """The job waits for a higher goal."""
    STOP = "stop"
    """The server stops as soon as the goal is :attr:`Goal.SWITCH`, or after a timeout."""
    RUN = "run"
    """The data is being switched."""
    DONE = "done"
    FAILED = "failed"
    CANCELLED = "cancelled"
    UNSTARTED = "unstarted"
    """The operator could not submit the request, and tries again."""

    START = "start"
    """A migration runs, or an import or export begins."""

    # Imports and exports only. ``pgherd_instance.jobs.transfer.report`` describes them.
    BLOCKED = "blocked"
    COPY = "copy"
    COMPARE = "compare"
    PAUSED = "paused"
    SWITCH = "switch"
    REFUSED = "refused"
    SWITCHED = "switched"
    INTERRUPTED = "interrupted"

    @property
    def is_final(self) -> bool:
        return self in (Phase.DONE, Phase.FAILED, Phase.CANCELLED)


class Request(msgspec.Struct, frozen=True, kw_only=True):
    """A query or a job. ``id`` is repeated in the reports, and must never be reused for other work.

    A request for a job starts it only if it has ``arguments``. Without them, it changes the goal of the running job.
    """

    kind: str
    id: str = ""
    goal: Goal = Goal.CHECK
    arguments: dict[str, Any] = {}

    @classmethod
    def of(cls, kind: str, arguments: msgspec.Struct, *, id: str = "", goal: Goal = Goal.CHECK) -> Request:  # noqa: A002
        """Build a request from the struct of its kind."""
        return cls(kind=kind, id=id, goal=goal, arguments=msgspec.to_builtins(arguments))

    def arguments_as(self, struct: type[Fields]) -> Fields:
        """Read the arguments. Raises InvalidArguments, which names the field."""
        try:
            return msgspec.convert(self.arguments, struct)
        except msgspec.ValidationError as error:
            raise InvalidArguments(f"the arguments of {self.kind} are invalid: {error}") from None

    def __repr__(self) -> str:
        """Omit the arguments, which can hold passwords."""
        return f"Request({self.kind}, {self.id!r}, {self.goal})"


class Report(msgspec.Struct, frozen=True, kw_only=True):
    """The progress of a job at the time ``at`` (UTC). ``goal`` is None if the operator reports for the pod."""

    id: str
    phase: Phase
    goal: Goal | None = None
    message: str = ""
    result: dict[str, Any] = {}
    at: str = ""

    @classmethod
    def parse(cls, annotation: str) -> Report | None:
        """Read the annotation of a pod. None if it is empty or invalid."""
        try:
            return msgspec.json.decode(annotation, type=cls)
        except msgspec.MsgspecError:
            return None

    def is_about(self, job: str, *, check: bool) -> bool:
        """True if the report belongs to the job's check, or else to its work."""
        return self.id == job and (self.goal is None or (self.goal is Goal.CHECK) == check)

    def result_as(self, struct: type[Fields]) -> Fields:
        """Read the result. A field that is missing or unreadable has its default, which must mean "not reported"."""
        readable = {}
        for key, value in self.result.items():
            with contextlib.suppress(msgspec.ValidationError):
                msgspec.convert({key: value}, struct)
                readable[key] = value
        return msgspec.convert(readable, struct)


class Answer(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The ``result`` of a request, or its ``error``. ``is_unknown`` means that the image lacks this kind of request."""

    result: Any = None
    error: str = ""
    is_unknown: bool = False


def group_of(kind: str) -> str:
    """Return the name of a job's lock and report. The kinds that replace the data share them, so only one can run."""
    return UPGRADE if kind in (RESTORE, ROLLBACK, COPY) else kind


def annotation_of(kind: str) -> str:
    """Return the pod annotation with the last report of this kind of job."""
    return JOB_REPORT.format(group_of(kind))
