"""The last report of each kind of job. It is stored on the volume, because the annotation is lost with the pod."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from pgherd_instance.system import lock, whole_files
from pgherd_instance.system.volume import VolumeLayout
from pgjobs import UPGRADE, Goal, Phase, Report, annotation_of, group_of
from pgjobs.cutover import CutoverResult
from pgjobs.values import format_time

if TYPE_CHECKING:
    from pgherd_instance.dcs.client import Dcs

logger = logging.getLogger(__name__)

SUFFIX = ".report"


def read(layout: VolumeLayout, kind: str) -> Report | None:
    """Return the report with which the job entered its last phase."""
    try:
        return msgspec.json.decode(_file(layout, kind).read_bytes(), type=Report)
    except (OSError, msgspec.MsgspecError):
        return None


def kinds(layout: VolumeLayout) -> list[str]:
    """Return the kinds that have a stored report."""
    return [file.stem for file in layout.directory.glob(f"*{SUFFIX}")]


def publish(layout: VolumeLayout, dcs: Dcs, kind: str, report: Report, *, stores_message: bool = False) -> None:
    """Store and publish a report with the current time. A full volume must not stop the job, so it is only logged.

    A report that differs only in its message is stored if ``stores_message``.
    """
    report = msgspec.structs.replace(report, at=format_time(datetime.now(UTC)))
    with _in_order(layout):
        stored = None if stores_message else read(layout, kind)
        if stored is None or msgspec.structs.replace(stored, message=report.message, at=report.at) != report:
            try:
                whole_files.write_durably(_file(layout, kind), msgspec.json.encode(report))
            except OSError as error:
                logger.warning("cannot store the report of the %s: %s", kind, error)
                with contextlib.suppress(OSError):
                    _file(layout, kind).unlink()
        dcs.annotate(annotation_of(kind), msgspec.to_builtins(report))


def report_switch(layout: VolumeLayout, dcs: Dcs, job: str, phase: Phase, message: str) -> None:
    """Report for a job that has handed its data to the pod's main program."""
    publish(layout, dcs, UPGRADE, Report(id=job, goal=Goal.SWITCH, phase=phase, message=message))


def report_progress(layout: VolumeLayout, dcs: Dcs, message: str) -> None:
    """Replace the message of the switch. Its phase stays, because the operator holds the clients by it.

    No job runs by now, so each request of the operator publishes the stored report again.
    """
    if report := read(layout, UPGRADE):
        result = msgspec.to_builtins(CutoverResult(progress="true"))
        progress = msgspec.structs.replace(report, message=message, result=result)
        publish(layout, dcs, UPGRADE, progress, stores_message=True)


def publish_again(layout: VolumeLayout, dcs: Dcs, kind: str) -> None:
    """Publish the stored report of a job that is not running. Its old time makes the operator submit it again."""
    with _in_order(layout):
        if (report := read(layout, kind)) is None:
            return
        if group_of(kind) == UPGRADE and report.phase is Phase.READY:
            report = msgspec.structs.replace(report, phase=Phase.CHECK, message="the preparation was interrupted")
        dcs.annotate(annotation_of(kind), msgspec.to_builtins(report))


@contextlib.contextmanager
def _in_order(layout: VolumeLayout) -> Iterator[None]:
    """Keep an older report from replacing a newer one that another process publishes."""
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError):
            stack.enter_context(lock.locked(layout.directory / "reporting"))
        yield


def _file(layout: VolumeLayout, kind: str) -> Path:
    return layout.directory / f"{group_of(kind)}{SUFFIX}"
