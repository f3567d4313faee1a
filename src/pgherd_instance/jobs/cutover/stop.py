"""Stops the old server and hands the prepared operation to the pod's main program (:mod:`switch`)."""

from __future__ import annotations

import os
import signal
import time
from dataclasses import replace
from pathlib import Path

import pgjobs
from pgherd_instance.dcs.client import Dcs
from pgherd_instance.generations import journal
from pgherd_instance.generations.journal import Journal, Kind, Phase
from pgherd_instance.jobs.cutover import slots
from pgherd_instance.jobs.cutover.checks import Refused, require_leader
from pgherd_instance.jobs.runner import Job
from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.data_directory import identifier
from pgherd_instance.postgres.programs import InstanceLayout
from pgjobs import Goal

PAUSED_WITHIN = 60.0
HELD_WITHIN = 20.0
"""Seconds to wait for the poolers to pause their clients. The caller may have died."""


def stop_the_server(job: Job, request: Journal) -> None:
    """Pause Patroni and request the stop, each as soon as the job's goal allows. Then the downtime begins."""
    layout, dcs = job.layout, job.dcs
    while not job.may_reach(Goal.PAUSE):
        job.say(pgjobs.Phase.READY, "ready to switch")
        time.sleep(0.1)
    require_leader(dcs)
    identifiers = identifier(layout, layout.data), identifier(layout, request.origin(layout))
    started = replace(request, identifiers=identifiers)
    journal.write(layout, started)
    job.say(pgjobs.Phase.RUN, "stopping the server")
    try:
        with sessions.connect(sessions.local()) as server:
            server.execute("CHECKPOINT")
            dcs.pause(paused=True)
            _wait_until_all_paused(dcs)
            if not job.may_reach(Goal.SWITCH):
                _wait_for_poolers(job)
            # A second checkpoint shortens the shutdown checkpoint, during which clients wait.
            server.execute("CHECKPOINT")
        if request.kind is Kind.IN_PLACE:
            slots.skip_empty_transactions(sessions.local(), request.source)
        journal.write(layout, started.at(Phase.STOP))
        os.kill(_main_program(layout), signal.SIGUSR1)
    except BaseException as error:
        journal.write(layout, started.at(Phase.FAILED, str(error)))
        dcs.pause(paused=False)
        raise


def _wait_for_poolers(job: Job) -> None:
    job.say(pgjobs.Phase.STOP, "ready; the server stops next. Only poolers with pgherd's image hold their clients")
    deadline = time.monotonic() + HELD_WITHIN
    while not job.may_reach(Goal.SWITCH) and time.monotonic() < deadline:
        time.sleep(0.02)


def _wait_until_all_paused(dcs: Dcs) -> None:
    """Wait until every member reports the pause. One that has not seen it would take over."""
    deadline = time.monotonic() + PAUSED_WITHIN
    while time.monotonic() < deadline:
        members = dcs.read().members
        if all(member.data.get("pause") for member in members):
            return
        time.sleep(0.1)
    raise Refused(f"not every member has paused within {PAUSED_WITHIN:.0f} s")


def _main_program(layout: InstanceLayout) -> int:
    """Return the supervisor's PID. It is the postmaster's parent, because it adopts Patroni's orphans."""
    postmaster = int((layout.data / "postmaster.pid").read_text().split("\n", 1)[0])
    return int(Path(f"/proc/{postmaster}/stat").read_text().rpartition(")")[2].split()[1])
