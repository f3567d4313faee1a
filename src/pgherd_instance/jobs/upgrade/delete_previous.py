"""The request that deletes previous data (:class:`pgjobs.cutover.DeletionArguments`)."""

from __future__ import annotations

from pgherd_instance.generations import diverged, previous, snapshot
from pgherd_instance.generations.deletion import Cause, delete_generation, may_delete
from pgherd_instance.jobs.logical_upgrade import rollback
from pgherd_instance.jobs.runner import Job
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import lock
from pgjobs import Request
from pgjobs.cutover import DeletionArguments


def answer(request: Request) -> None:
    """Delete the named data, and report what remains. Raises InstanceError if the data's record forbids it.

    The operator repeats this while a deletion of many files is still running. A repetition does nothing.
    """
    job, arguments = Job(request), request.arguments_as(DeletionArguments)
    job.layout.directory.mkdir(mode=0o700, exist_ok=True)
    with lock.held(job.layout.directory / "deletion") as is_first:
        if is_first:
            try:
                delete(job.layout, arguments)
            finally:
                previous.report(job.layout, job.dcs)


def delete(layout: InstanceLayout, arguments: DeletionArguments) -> None:
    """Delete the named data, and end the replication to it."""
    if arguments.diverged:
        diverged.give_up(layout, arguments.identifiers)
        return
    cause = Cause.CARRIED if arguments.only_carried else Cause.CONFIRMED
    directories, note = previous.named(layout, arguments.identifiers), rollback.read(layout)
    staying = {one.name for one in layout.all_previous() if one not in directories or not may_delete(one, cause)}
    if note is None or note.folder not in staying:
        rollback.end_replication(layout)
    for directory in directories:
        delete_generation(directory, cause)
    if not staying:
        snapshot.delete(layout)
