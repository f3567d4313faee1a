"""``/scripts/job.sh``: reads a request from standard input, and prints the answer (:mod:`pgjobs`)."""

from __future__ import annotations

import importlib
import select
import sys
from collections.abc import Sequence
from typing import Any

import msgspec

import pgjobs
from pgherd_instance.dcs import reports
from pgherd_instance.jobs import caller, runner
from pgherd_instance.postgres import connection
from pgherd_instance.system import imports
from pgherd_instance.system.errors import InstanceError
from pgjobs import Answer, InvalidArguments, Request

QUERIES = {
    pgjobs.NAME_DATA: "jobs.restore.name_data:answer",
    pgjobs.DELETE_PREVIOUS_DATA: "jobs.upgrade.delete_previous:answer",
    pgjobs.PREVIEW_ROLLBACK: "jobs.logical_upgrade.begin:preview_rollback",
    pgjobs.CHECK_TRANSFER: "jobs.transfer.main:check_servers",
    pgjobs.COMPARE_TRANSFER: "jobs.transfer.main:compare_tables",
    pgjobs.ABANDON_TRANSFER: "jobs.transfer.main:abandon",
    pgjobs.FIND_TRANSFER: "jobs.transfer.check.other_transfers:answer",
    pgjobs.READ_TRANSFER: "jobs.transfer.main:read_progress",
    pgjobs.REQUEST_BACKUP: "jobs.backup.archive_status:answer",
    pgjobs.RELEASE_BACKUP: "jobs.backup.release_backup:answer",
    pgjobs.READ_ARCHIVE: "jobs.backup.read_archive:answer",
    pgjobs.SEARCH_LOG: "postgres.postgres_log:answer",
    pgjobs.READ_SAMPLES: "sampler.slow:answer",
    pgjobs.END_MIGRATION: "jobs.migration.conversations:end",
    pgjobs.CHECK_MASKING: "jobs.masking.main:check",
}
"""Kind → function that takes the request and returns what JSON can hold. It raises InstanceError for the caller."""
JOBS = {
    pgjobs.UPGRADE: "jobs.upgrade.job:JOB",
    pgjobs.COPY: "jobs.upgrade.job:JOB",
    pgjobs.ROLLBACK: "jobs.logical_upgrade.begin:ROLLBACK",
    pgjobs.RESTORE: "jobs.restore.job:JOB",
    pgjobs.TRANSFER: "jobs.transfer.main:JOB",
    pgjobs.REFRESH: "jobs.masking.main:JOB",
}
"""Kind → its :class:`~pgherd_instance.jobs.runner.JobType`. The result of a request is True if it had an effect."""
CONVERSATIONS = {
    pgjobs.MIGRATE: "jobs.migration.conversations:migration",
    pgjobs.REHEARSE: "jobs.migration.conversations:rehearsal",
}
"""Kind → function that takes the request, and returns a context with the ``Conversation``."""
STREAMS = {
    pgjobs.DUMP: "jobs.one_database.streams:send_dump",
    pgjobs.LOAD: "jobs.one_database.streams:receive_dump",
    pgjobs.DUMP_MASKED: "jobs.masking.main:send_dump",
}
"""Kind → function like those of the queries, which also exchanges a file with the caller."""


def main(_: Sequence[str]) -> int:
    """Return 1 if the answer is an error. It reads one line, because older API servers cannot close the input."""
    try:
        request = _decoded(sys.stdin.readline())
    except InstanceError as error:
        caller.send(Answer(error=str(error)))
        return 1
    status = _answer(request)
    if request.kind in STREAMS:
        caller.await_disconnect()
    return status


def _answer(request: Request) -> int:
    try:
        if request.kind in CONVERSATIONS:
            _converse(request)
        elif request.kind in QUERIES | STREAMS | JOBS:
            caller.send(Answer(result=handle(request)))
        else:
            caller.send(Answer(error=f"the image does not know the request {request.kind}", is_unknown=True))
            return 1
    except (InstanceError, InvalidArguments) as error:
        caller.send(Answer(error=str(error)))
        return 1
    return 0


def _decoded(line: str) -> Request:
    try:
        return msgspec.json.decode(line, type=Request)
    except msgspec.MsgspecError:
        keys = "kind, id, goal and arguments"
        raise InstanceError(f"standard input must be one line of JSON with the keys {keys}") from None


def _converse(request: Request) -> None:
    """The caller sends a request only after the last answer, so no line waits in the buffer."""
    caller.become_owner()
    with load(CONVERSATIONS[request.kind])(request) as conversation:
        caller.send(Answer(result=conversation.first))
        while select.select([sys.stdin], [], [], caller.SILENCE)[0] and (line := sys.stdin.readline()):
            caller.send(Answer(result=conversation.answer(_decoded(line))))


def handle(request: Request) -> object:
    """Return the result of a request. Raises InstanceError or InvalidArguments."""
    caller.become_owner()
    if function := (QUERIES | STREAMS).get(request.kind):
        return load(function)(request)
    job = runner.Job(request)
    return runner.submit(job, load(JOBS[request.kind])) if request.arguments else runner.change_goal(job)


def publish_reports(_: Sequence[str]) -> int:
    """Publish the stored reports on a new pod."""
    job = runner.Job(Request(kind=pgjobs.UPGRADE))
    for kind in reports.kinds(job.layout):
        reports.publish_again(job.layout, job.dcs, kind)
    return 0


def publish_findings(_: Sequence[str]) -> int:
    """Return 0 once the pod has the annotations that the API server has missed."""
    # Imported on demand: it takes half a second, and most requests need no client.
    from pgherd_instance.dcs import kubernetes_api, pod_annotations

    return int(not pod_annotations.publish_stored(kubernetes_api.Api.of(connection.patroni())))


def load(name: str) -> Any:
    """Import on demand, because some requests arrive while clients wait."""
    module, _, attribute = name.partition(":")
    with imports.fast():
        return getattr(importlib.import_module(f"pgherd_instance.{module}"), attribute)
