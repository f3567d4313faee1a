"""Prepares an in-place restore while no server of the cluster is running.

The servers cannot be shut down cleanly, so this program swaps nothing.

Invariant: the current data is untouched until the DCS has the new identifier. After that it is only renamed.
"""

from __future__ import annotations

import re
from dataclasses import replace

from pgarchive.archiver.disk import request_backup
from pgarchive.names import Segment
from pgarchive.system.durability import sync
from pgarchive.system.progress import listening
from pgherd_instance.dcs.client import Dcs
from pgherd_instance.generations import previous
from pgherd_instance.generations.history import Record
from pgherd_instance.generations.journal import Journal
from pgherd_instance.jobs.cutover.checks import Refused
from pgherd_instance.jobs.restore import restore_in_place
from pgherd_instance.jobs.runner import Job
from pgherd_instance.postgres.data_directory import control, identifier
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.system.volume import major_of
from pgjobs import Phase
from pgjobs.cutover import CutoverResult, RestoreArguments
from pgjobs.values import parse_lsn

_END = re.compile(r"statistics between \S+ and ([0-9A-F]+/[0-9A-F]+)")
_MISSING = re.compile(r'could not find file "([0-9A-F]{24})"')


def prepare(job: Job, request: Journal) -> None:
    """Restore next to the current data. Raises InstanceError, in which case nothing has changed."""
    layout = job.layout
    _require_no_primary(job.dcs)
    current = identifier(layout, layout.data)
    if not current:
        reason = "the control file of the current data is unreadable, so the restore could not be undone"
        raise Refused(f"{reason}. To fix: restore into a new cluster")
    restored = {(one.replaces, one.target_time) for one in map(Record.read, layout.all_previous())}
    if not job.only_checks and (current, request.target_time) in restored:
        # The pod stopped before it could report this.
        _report_ready(job, request.target_time)
        return
    arguments = job.request.arguments_as(RestoreArguments)
    checked = restore_in_place.check(layout, request.target_time, arguments.backup, arguments.growth_limit)
    if job.only_checks:
        timeline, position = _end_of_wal(layout)
        result = CutoverResult(wal=f"{timeline:08X}{position:016X}")
        job.say(Phase.DONE, f"all checks passed: {checked.description}", result)
        return
    beside = "no server is running; restoring next to the current data"
    job.say(Phase.CHECK, beside)
    with listening(lambda line: job.say(Phase.CHECK, f"{beside}: {line}")):
        timeline = restore_in_place.restore_data(layout, checked)
    restore_in_place.complete(layout, replace(request, timeline=timeline))
    replace(Record.read(layout.data), replaces=current, target_time=request.target_time).write(layout.new)
    prepared = layout.previous(identifier(layout, layout.new))
    layout.new.rename(prepared)
    sync(prepared.parent)
    _report_ready(job, request.target_time)


def _end_of_wal(layout: InstanceLayout) -> tuple[int, int]:
    """Return (timeline, byte position) of the end of the local WAL. No server may be running."""
    known = control(layout, layout.data)
    timeline = max(int(known["Latest checkpoint's TimeLineID"]), int(known["Min recovery ending loc's timeline"]))
    program, begin = layout.program(major_of(layout.data), "pg_waldump"), known["Latest checkpoint's REDO location"]
    wal = str(layout.data / "pg_wal")
    read = run(layout, [program, "--stats", "--path", wal, "--timeline", str(timeline), "--start", begin])
    positions = [parse_lsn(known[name]) for name in ("Latest checkpoint location", "Minimum recovery ending location")]
    if end := _END.search(read.stdout):
        positions.append(parse_lsn(end[1]))
    if missing := _MISSING.search(read.stderr):
        # If the last record ends exactly at a segment boundary, pg_waldump prints no statistics.
        positions.append(Segment.parse(missing[1], int(known["Bytes per WAL segment"])).start)
    return timeline, max(positions)


def _report_ready(job: Job, target_time: str) -> None:
    request_backup(job.layout.data, f"the cluster is being restored to {target_time}")
    previous.report(job.layout, job.dcs)
    job.say(Phase.READY, f"the data of {target_time} is ready")


def _require_no_primary(dcs: Dcs) -> None:
    """Raise Refused if a primary runs. A member whose server cannot start may hold the leader lock for minutes."""
    leader = dcs.read().leader
    if leader is not None and leader.member.data.get("state") == "running":
        raise Refused(f"{leader.name} is running as the primary again. To fix: repeat the command")
