"""What the jobs that replace a member's data have in common: upgrades, restores and rollbacks.

Each checks and prepares while the server keeps running. After a failure here, the current data keeps serving.
"""

from __future__ import annotations

import functools
import logging
import signal
from collections.abc import Callable

import psycopg

from pgherd_instance.dcs.client import Dcs
from pgherd_instance.generations import journal
from pgherd_instance.generations.journal import Journal
from pgherd_instance.jobs.bootstrap import own_extensions
from pgherd_instance.jobs.runner import Job, JobType
from pgherd_instance.postgres import postmaster, sessions
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import processes
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import major_of
from pgjobs import InvalidArguments, Phase
from pgjobs.cutover import CutoverArguments

logger = logging.getLogger(__name__)

Prepare = Callable[[Job, Journal], None]
"""Prepares one kind of switch. It gets the first journal entry, whose target is still the running version."""


class _Cancelled(BaseException):
    """Raised by a signal handler. It is no Exception, because logging and retries would swallow that."""


def job_type(prepare: Prepare) -> JobType:
    return JobType(functools.partial(_run, prepare), first=(Phase.CHECK, "running the checks"))


def _run(prepare: Prepare, job: Job) -> None:
    signal.signal(signal.SIGTERM, _cancelled)
    layout = job.layout
    try:
        members = job.request.arguments_as(CutoverArguments).members
        version = major_of(layout.data)
        _end_interrupted(layout, job.dcs)
        prepare(job, Journal(journal.Phase.PAUSE, version, version, members=members, operation=job.request.id))
    except (_Cancelled, InstanceError, InvalidArguments, psycopg.Error, OSError) as error:
        _ignore_cancellations()
        if isinstance(error, _Cancelled):
            _stop_programs(layout)
        problem = sessions.described(error) + _delete_new_data(layout, is_cancelled=isinstance(error, _Cancelled))
        own_extensions.create_again(layout)
        job.say(Phase.FAILED, problem)
        logger.error("%s", problem)


def _cancelled(*_: object) -> None:
    _ignore_cancellations()
    raise _Cancelled("the operation was cancelled")


def _ignore_cancellations() -> None:
    """Ignore SIGTERM from now on.

    The operator repeats its request until the job has ended, which must not interrupt the cleanup.

    The programs that the cleanup starts would inherit ``SIG_IGN``.
    """
    signal.signal(signal.SIGTERM, lambda *_: None)


def _stop_programs(layout: InstanceLayout) -> None:
    """Stop what still writes to the new data, so that it can be deleted.

    A cancellation kills only the program that the job waits for. ``initdb`` leaves a backend behind, and ``pg_upgrade``
    a server in its own session.
    """
    processes.kill_rest_of_group()
    postmaster.stop(layout.new)


def _delete_new_data(layout: InstanceLayout, *, is_cancelled: bool) -> str:
    """Return an addition to the job's message if the data stays. The rest of the cleanup must run in any case."""
    try:
        # The next restore continues one that has failed.
        if is_cancelled or not layout.has_unfinished_restore():
            delete_scratch(layout.new)
    except (InstanceError, OSError) as error:
        return f"; {layout.new} was not deleted, and still takes space: {error}"
    return ""


def _end_interrupted(layout: InstanceLayout, dcs: Dcs) -> None:
    """Resume Patroni if an earlier run was killed after pausing it. Otherwise failover would stay disabled."""
    entry = journal.read(layout)
    if entry is not None and entry.phase in (journal.Phase.PAUSE, journal.Phase.STOP):
        dcs.pause(paused=False)
        journal.write(layout, entry.at(journal.Phase.FAILED, "the preparation was killed"))
