"""Prepares a logical upgrade, or its rollback.

If either raises InstanceError, the current version keeps serving.
"""

from __future__ import annotations

import time
from dataclasses import replace
from functools import partial

from pgherd_instance.generations import previous
from pgherd_instance.generations.journal import Journal, Kind
from pgherd_instance.jobs.bootstrap import own_extensions
from pgherd_instance.jobs.cutover import checks
from pgherd_instance.jobs.cutover.prepare import job_type
from pgherd_instance.jobs.cutover.stop import stop_the_server
from pgherd_instance.jobs.logical_upgrade import differences, obstacles, preparation, publisher, rollback
from pgherd_instance.jobs.runner import Job
from pgherd_instance.postgres import older_target, postmaster, sessions
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.system import lock, tablespaces
from pgherd_instance.system.volume import major_of
from pgjobs import Goal, Phase

CATCH_UP_TIMEOUT = 120.0


def upgrade(job: Job, request: Journal) -> None:
    """Replicate to the new version, and switch to it once the job's goal allows that."""
    layout, dcs = job.layout, job.dcs
    if tablespaces.exist(layout.data):
        # The copy would share the tablespace directories with the primary.
        raise checks.Refused(preparation.NO_TABLESPACES)
    if not job.only_checks:
        # The operator deletes the data from before the last upgrade once the check has passed.
        previous.require_none(layout)
    checks.check(layout, dcs, request, partial(obstacles.find, target=int(request.target)))
    own_extensions.create_again(layout)
    delete_scratch(layout.new)
    if job.only_checks:
        note = differences.note(sessions.local()) + older_target.note_on_age(layout.bin_dir(request.target))
        passed = f"all checks passed; the previous version will replicate from the new one{note}"
        job.say(Phase.DONE, passed)
        return

    def may_end() -> bool:
        nonlocal request
        if request.members == 1:
            # A member that was added meanwhile gets a copy, which rules out a return to the old data.
            request = replace(request, members=max(1, len(dcs.read().members)))
        job.say(Phase.READY, f"PostgreSQL {request.target} has caught up and can take over")
        return job.may_reach(Goal.PAUSE)

    source = sessions.local()
    preparation.prepare(layout, source, request.target, lambda text: job.say(Phase.CHECK, text), may_end)
    try:
        stop_the_server(job, request)
    except BaseException:
        preparation.delete_preparation(layout, source)
        raise


def _roll_back(job: Job, request: Journal) -> None:
    """Let the previous version apply the last changes and take over."""
    layout = job.layout
    if (note := rollback.read(layout)) is None:
        job.say(Phase.DONE, f"already on PostgreSQL {request.source}")
        return
    request = replace(request, target=major_of(layout.beside(note.folder)), kind=Kind.ROLLBACK, beside=note.folder)
    checks.require_leader(job.dcs)
    job.say(Phase.CHECK, "the previous version is applying the last changes; the database is available")
    deadline = time.monotonic() + CATCH_UP_TIMEOUT

    def limited(_: str) -> None:
        if rollback.read(layout) is None:
            raise checks.Refused(
                "replication to the previous version has just ended (repeat the command to see what a rollback loses)"
            )
        if time.monotonic() > deadline:
            raise checks.Refused("the previous version did not catch up in time")

    source = sessions.local()
    # Before PostgreSQL 18, the replication stalls without its publication.
    publisher.require_complete(source)
    # The replication may have exited at a restart of the primary.
    with lock.awaiting_replication(layout.directory):
        preparation.catch_up(layout, source, limited)
    # The handover checks this again, but by then the clients are disconnected.
    publisher.require_complete(source)
    postmaster.stop(layout.beside(request.beside), gently=True)
    stop_the_server(job, request)


ROLLBACK = job_type(_roll_back)
