"""Prepares a logical upgrade, or its rollback.

If either raises InstanceError, the current version keeps serving.
"""

from __future__ import annotations

import contextlib
import math
import time
from contextlib import ExitStack
from dataclasses import replace
from functools import partial

import psycopg

from pgherd_instance.generations import previous
from pgherd_instance.generations.journal import Journal, Kind
from pgherd_instance.jobs.bootstrap import own_extensions
from pgherd_instance.jobs.cutover import checks
from pgherd_instance.jobs.cutover.prepare import job_type
from pgherd_instance.jobs.cutover.stop import stop_the_server
from pgherd_instance.jobs.logical_upgrade import differences, obstacles, preparation, publisher, rollback, schemas
from pgherd_instance.jobs.logical_upgrade.follower import Subscriber
from pgherd_instance.jobs.logical_upgrade.subscriber import Monitor
from pgherd_instance.jobs.runner import Job
from pgherd_instance.postgres import older_target, postmaster, sessions
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.system import lock, tablespaces
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import major_of
from pgjobs import Goal, Phase, Request
from pgjobs.cutover import RollbackArguments, RollbackPreview

STAYS_READY = 30.0
"""Seconds of lag after which a job is no longer ready."""


def upgrade(job: Job, request: Journal) -> None:
    """Replicate to the new version, and switch to it once the job's goal allows that."""
    layout = job.layout
    if tablespaces.exist(layout.data):
        # The copy would share the tablespace directories with the primary.
        raise checks.Refused(preparation.NO_TABLESPACES)
    if not job.only_checks:
        # The operator deletes the data from before the last upgrade once the check has passed.
        previous.require_none(layout)
    target = int(request.target)
    of_schema = checks.check(job, request, lambda conninfo, declared: obstacles.find(conninfo, target, declared))
    own_extensions.create_again(layout)
    delete_scratch(layout.new)
    if job.only_checks:
        of_schema.record_success()
        note = older_target.note_on_age(layout.bin_dir(request.target))
        passed = f"all checks passed; the previous version will replicate from the new one{note}"
        job.say(Phase.DONE, passed)
        return
    source, say = sessions.local(), partial(job.say, Phase.CHECK)
    try:
        with ExitStack() as running:
            monitor = running.enter_context(preparation.replicating(layout, source, request.target, say))
            request = _await_goal(job, request, source, monitor)
            publisher.require_complete(source)
            stop_the_server(job, request, Subscriber(layout, source, layout.new, monitor.keep_running, running.close))
    except BaseException:
        preparation.delete_preparation(layout, source)
        raise


def _await_goal(job: Job, request: Journal, source: str, monitor: Monitor) -> Journal:
    """Report the lag until the job has been ready once, and may pause. Return the updated request."""
    ready_at = -math.inf
    while True:
        monitor.keep_running()
        behind, all_follow = publisher.behind(source)
        # A subscriber that retries a change is connected for moments, and may lag little.
        if all_follow and behind <= preparation.MAX_LAG and not monitor.is_retrying:
            ready_at = time.monotonic()
            job.say(Phase.READY, f"PostgreSQL {request.target} has caught up and can take over")
        elif time.monotonic() > ready_at + STAYS_READY:
            job.say(Phase.CHECK, f"the new version is catching up: {behind >> 20} MiB left; the database is available")
        if math.isfinite(ready_at):
            if request.members == 1:
                # A member that was added meanwhile gets a copy, which rules out a return to the old data.
                request = replace(request, members=max(1, len(job.dcs.read().members)))
            if job.may_reach(Goal.PAUSE):
                return request
        time.sleep(preparation.PAUSE)


def _roll_back(job: Job, request: Journal) -> None:
    """Let the previous version apply the last changes and take over."""
    layout = job.layout
    if (note := rollback.read(layout)) is None:
        job.say(Phase.DONE, f"already on PostgreSQL {request.source}")
        return
    request = replace(request, target=major_of(layout.beside(note.folder)), kind=Kind.ROLLBACK, beside=note.folder)
    checks.require_leader(job.dcs)
    job.say(Phase.CHECK, "the previous version is applying the last changes; the database is available")
    source, data, awaiting = sessions.local(), layout.beside(note.folder), ExitStack()

    def require_replication() -> None:
        if rollback.read(layout) is None:
            raise checks.Refused(
                "replication to the previous version has just ended (repeat the command to see what a rollback loses)"
            )

    def stop() -> None:
        awaiting.close()
        require_replication()
        postmaster.stop(data, gently=True)

    schemas.accept(layout, job.request.arguments_as(RollbackArguments).undo)
    # Before PostgreSQL 18, the replication stalls without its publication.
    publisher.require_complete(source)
    follower = Subscriber(layout, source, data, require_replication, stop)
    with awaiting:
        # The replication may have exited at a restart of the primary.
        awaiting.enter_context(lock.awaiting_replication(layout.directory))
        follower.catch_up(lambda text: job.say(Phase.CHECK, f"{text}; the database is available"))
        stop_the_server(job, request, follower)


ROLLBACK = job_type(_roll_back)


def preview_rollback(request: Request) -> RollbackPreview:
    """Answer what a rollback would not keep. Nothing changes. Raises InstanceError."""
    layout, source = Job(request).layout, sessions.local()
    if (note := rollback.read(layout)) is None:
        raise InstanceError("the previous version does not replicate")
    try:
        found = schemas.Record(layout, major_of(layout.data)).compare(source, is_serving=False)
    except psycopg.Error as error:
        raise InstanceError(f"cannot read the schema: {sessions.described(error)}") from None
    refused = ["the previous version is not running, so it has not tried the changes of roles and databases"]
    with contextlib.suppress(OSError, psycopg.OperationalError):
        old = preparation.private_conninfo(layout, postmaster.socket_directory(layout.beside(note.folder)))
        refused = differences.copy_properties(old, source, is_trial=True)
    refreshed = [f"database {name}: {'.'.join(v.parts)}" for name, one in found.items() for v in one.refreshed.values()]
    return RollbackPreview(changes=schemas.changes(found), refused=refused, refreshed=refreshed)
