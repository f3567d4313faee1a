"""Stops the old server and hands the prepared operation to the pod's main program (:mod:`switch`)."""

from __future__ import annotations

import math
import os
import signal
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Protocol

import psutil

import pgjobs
from pgarchive.archiver.pid_file import PidFile
from pgarchive.system.waiting import within
from pgherd_instance.dcs.client import Dcs
from pgherd_instance.generations import journal
from pgherd_instance.generations.journal import Journal, Kind, Phase
from pgherd_instance.jobs.cutover import slots
from pgherd_instance.jobs.cutover.checks import Refused, require_leader
from pgherd_instance.jobs.runner import Job
from pgherd_instance.postgres import postmaster, sessions
from pgherd_instance.postgres.data_directory import identifier
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import threads
from pgjobs import Goal

PAUSED_WITHIN = 60.0
HELD_WITHIN = 20.0
"""Seconds to wait for the poolers to pause their clients. The caller may have died."""
SHORT_ROUND, SHORTER = 1.0, 0.8
"""Checkpoints repeat until one takes less than these seconds, or more than this share of the previous one."""
CHECKPOINTING = "writing a checkpoint before the server stops"


class Follower(Protocol):
    """A server that replicates from the primary, and takes over from it. Both methods raise InstanceError."""

    def catch_up(self, say: Callable[[str], None]) -> None: ...

    def stop(self) -> None: ...


def stop_the_server(job: Job, request: Journal, follower: Follower | None = None) -> None:
    """Pause Patroni and request the stop, each as soon as the job's goal allows. Then the downtime begins.

    The ``follower`` runs until the poolers hold their clients, because these wait for all that it has not applied.
    """
    layout, dcs = job.layout, job.dcs
    while not job.may_reach(Goal.PAUSE):
        job.say(pgjobs.Phase.READY, "ready to switch")
        time.sleep(0.1)
    require_leader(dcs)
    identifiers = identifier(layout, layout.data), identifier(layout, request.origin(layout))
    started = replace(request, identifiers=identifiers)
    journal.write(layout, started)
    job.say(pgjobs.Phase.RUN, CHECKPOINTING)
    try:
        with sessions.connect(sessions.local()) as server:
            # The long rounds come first, because a paused Patroni does not fail over.
            _reduce_backlog(job, server, follower)
            require_leader(dcs)
            dcs.pause(paused=True)
            _wait_until_all_paused(dcs)
            _reduce_backlog(job, server, follower)
            if not job.may_reach(Goal.SWITCH):
                _wait_for_poolers(job)
            # This shortens the shutdown checkpoint, during which clients without a pooler wait too.
            server.execute("CHECKPOINT")
        if follower:
            follower.stop()
        if request.kind is Kind.IN_PLACE:
            slots.skip_empty_transactions(sessions.local(), request.source)
        journal.write(layout, started.at(Phase.STOP))
        os.kill(_main_program(layout), signal.SIGUSR1)
    except BaseException as error:
        journal.write(layout, started.at(Phase.FAILED, str(error)))
        dcs.pause(paused=False)
        raise


def _reduce_backlog(job: Job, server: sessions.Session, follower: Follower | None) -> None:
    """Shorten the work that is left for the pause. Each round handles what clients wrote during the previous one."""
    previous = math.inf
    while True:
        began = time.monotonic()
        _checkpoint(job, server)
        if follower:
            follower.catch_up(lambda text: job.say(pgjobs.Phase.RUN, text))
        seconds = time.monotonic() - began
        if not SHORT_ROUND < seconds < SHORTER * previous:
            return
        previous = seconds


def _checkpoint(job: Job, server: sessions.Session) -> None:
    """Report while the checkpoint advances. A plain heartbeat would keep the operator from ending one that hangs."""

    def report(ended: threading.Event) -> None:
        known = None
        while not ended.wait(1.0):
            if (progress := postmaster.checkpoint_progress(job.layout.data)) != known:
                known = progress
                job.say(pgjobs.Phase.RUN, CHECKPOINTING)

    with threads.beside_block(report, "checkpoint"):
        server.execute("CHECKPOINT")


def _wait_for_poolers(job: Job) -> None:
    job.say(pgjobs.Phase.STOP, "ready; the server stops next. Only pgherd's pooler in transaction mode keeps clients")
    within(HELD_WITHIN, lambda: job.may_reach(Goal.SWITCH), pause=0.02)


def _wait_until_all_paused(dcs: Dcs) -> None:
    """Wait until every member reports the pause. One that has not seen it would take over."""
    if not within(PAUSED_WITHIN, lambda: all(member.data.get("pause") for member in dcs.read().members), pause=0.1):
        raise Refused(f"not every member has paused within {PAUSED_WITHIN:.0f} s")


def _main_program(layout: InstanceLayout) -> int:
    """Return the supervisor's PID. It is the postmaster's parent, because it adopts Patroni's orphans."""
    postmaster = PidFile.read(layout.data).pid
    if postmaster is None:
        raise Refused("PostgreSQL is not running")
    return int(psutil.Process(postmaster).ppid())
