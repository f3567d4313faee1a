"""The job ``restore`` (:mod:`pgjobs.cutover`)."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from pgarchive.system.progress import listening
from pgherd_instance.generations.journal import Journal, Kind
from pgherd_instance.jobs.cutover import archive_trial, checks
from pgherd_instance.jobs.cutover.prepare import job_type
from pgherd_instance.jobs.cutover.stop import stop_the_server
from pgherd_instance.jobs.restore import restore_in_place, without_server
from pgherd_instance.jobs.runner import Job
from pgherd_instance.postgres import connection, sessions
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import lock
from pgjobs import Phase
from pgjobs.cutover import RestoreArguments


def _restore(job: Job, entry: Journal) -> None:
    arguments = job.request.arguments_as(RestoreArguments)
    entry = replace(entry, kind=Kind.RESTORE, target_time=arguments.time)
    if arguments.no_server:
        without_server.prepare(job, entry)
        return
    checks.require_leader(job.dcs)
    checked = restore_in_place.check(job.layout, entry.target_time, arguments.backup, arguments.growth_limit)
    if problems := archive_trial.find(sessions.local(), entry.target):
        raise checks.Refused(problems[0])
    job.say(Phase.DONE if job.only_checks else Phase.CHECK, f"all checks passed: {checked.description}", at_once=True)
    if job.only_checks:
        return
    beside = "restoring next to the current data, which stays available"
    job.say(Phase.CHECK, beside)
    with listening(lambda line: job.say(Phase.CHECK, f"{beside}: {line}")):
        timeline = restore_in_place.restore_data(job.layout, checked)
    stop_the_server(job, replace(entry, timeline=timeline))


def delete_unfinished(_: Sequence[str]) -> int:
    """Delete an interrupted restore that no job continues. Return the exit status."""
    layout = InstanceLayout.configured(connection.patroni())
    with lock.held(layout.directory) as acquired:
        if acquired and layout.has_unfinished_restore():
            delete_scratch(layout.new)
    return 0


JOB = job_type(_restore)
