"""The job ``upgrade`` (:mod:`pgjobs.cutover`)."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from pgarchive.system.progress import duration
from pgherd_instance.generations import previous
from pgherd_instance.generations.journal import Journal, Kind
from pgherd_instance.jobs.bootstrap import own_extensions
from pgherd_instance.jobs.cutover import checks, slots
from pgherd_instance.jobs.cutover.prepare import job_type
from pgherd_instance.jobs.cutover.stop import stop_the_server
from pgherd_instance.jobs.logical_upgrade import begin, preparation, replica_copies, rollback
from pgherd_instance.jobs.runner import Job
from pgherd_instance.jobs.upgrade import schema_trial
from pgherd_instance.postgres import older_target, sessions, upgrade_cost
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.system.errors import InstanceError
from pgjobs import COPY, Phase
from pgjobs.cutover import UpgradeArguments


def _upgrade(job: Job, entry: Journal) -> None:
    arguments = job.request.arguments_as(UpgradeArguments)
    entry = replace(entry, target=arguments.version)
    if not entry.target.isdecimal():
        raise InstanceError("arguments.version is not a major version")
    if int(entry.target) <= int(entry.source):
        job.say(Phase.DONE, f"already on PostgreSQL {entry.source}")
    elif job.request.kind == COPY:
        replica_copies.follow_copy(job, entry.target)
    elif arguments.logical:
        begin.upgrade(job, replace(entry, kind=Kind.LOGICAL))
    else:
        _in_place(job, entry)


def _in_place(job: Job, entry: Journal) -> None:
    layout = job.layout
    keeps = job.request.arguments_as(UpgradeArguments).rollback
    # pg_upgrade would find the slots of the last logical upgrade unconsumed, but only after the server has stopped.
    if not job.only_checks and rollback.read(layout) is not None:
        previous.require_none(layout)
    preparation.delete_abandoned(layout)
    of_schema = checks.check(job, entry, partial(slots.find, source=entry.source))
    untried = "" if of_schema.have_passed else _try_schema(job, entry)
    checks.require_cluster(job.dcs, entry, sessions.local())  # again, because the checks can take minutes
    keeper, reason = checks.keeper(layout, job.dcs) if keeps else ("", "rollback is disabled")
    if job.only_checks:
        if not untried:
            of_schema.record_success()
        own_extensions.create_again(layout)
        delete_scratch(layout.new)
        reason = f": {reason}" if reason else ""
        pause = round(upgrade_cost.write_pause(layout, upgrade_cost.Counts.of(layout.data)))
        kept = f"{keeper or 'no member'} will keep the previous data{reason}"
        age = older_target.note_on_age(layout.bin_dir(entry.target))
        job.say(Phase.DONE, f"all checks passed{untried}; {kept}; writes will pause for about {duration(pause)}{age}")
        return
    stop_the_server(job, replace(entry, keeper=keeper))


def _try_schema(job: Job, entry: Journal) -> str:
    """Return what was not tried, as an addition to a message. Raises Refused."""
    job.say(Phase.CHECK, f"trying the schema on PostgreSQL {entry.target}")
    untried = schema_trial.try_schema(job.layout, entry.target, sessions.local())
    note = f", but {'; '.join(untried)}" if untried else ""
    if note:
        job.say(Phase.CHECK, f"no obstacle was found{note}")
    return note


JOB = job_type(_upgrade)
