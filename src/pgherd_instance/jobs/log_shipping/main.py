"""``ship-logs DIRECTORY``: ship the finished logs, report the result, and note the time of the next run."""

from __future__ import annotations

import fcntl
import logging
import os
import time
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from pathlib import Path

from cronsim import CronSim, CronSimError

from pgarchive.errors import ArchiveError
from pgarchive.system import environment
from pgherd_instance.jobs.log_shipping import report, settings
from pgherd_instance.jobs.log_shipping.spool import Spool
from pgherd_instance.jobs.log_shipping.upload import Uploader
from pgherd_instance.system import supervision
from pgherd_instance.system.errors import InstanceError

logger = logging.getLogger(__name__)

LONGEST_PAUSE = timedelta(days=1)
"""PostgreSQL overwrites a file after six days, whatever the schedule says."""
LOSS_IS_SHOWN = timedelta(days=7)


def main(arguments: Sequence[str]) -> int:
    """Return 0 if nothing needs attention."""
    directory, now = Path(arguments[0]), datetime.now().astimezone()
    os.nice(5)
    variables = environment.enter(directory)
    following, invalid = next_run(variables[settings.SCHEDULE], now)
    newest, loss = "", ""
    # A program of the previous supervisor may still be running.
    with directory.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            spool = Spool(Path(variables[settings.SPOOL]))
            failures = list(ship(spool, Uploader(variables), variables, now))
            newest = spool.ledger.newest
            loss = spool.ledger.loss if time.time() - spool.ledger.lost_at < LOSS_IS_SHOWN.total_seconds() else ""
        except (OSError, InstanceError) as error:
            failures = [str(error)]
    problem = "; ".join(filter(None, (*failures, loss, invalid, variables.get(settings.PROBLEM))))
    if problem and problem[: report.LONGEST] != report.read(directory).get("problem"):
        logger.error("log shipping: %s", problem)
    supervision.next_run_file(directory).write_text(
        str(int(time.time() + supervision.RETRY if failures else following.timestamp()))
    )
    report.write(directory, problem, newest)
    return 1 if problem else 0


def next_run(schedule: str, now: datetime) -> tuple[datetime, str]:
    """Return the time of the next run, and the problem if the schedule is invalid."""
    try:
        return min(next(CronSim(schedule, now)), now + LONGEST_PAUSE), ""
    except (CronSimError, StopIteration):
        fix = f"To fix: write five cron fields, such as {settings.DAILY_SCHEDULE}"
        return next(CronSim(settings.DAILY_SCHEDULE, now)), f"{settings.SCHEDULE} is {schedule!r}. {fix}"


def ship(spool: Spool, uploader: Uploader, variables: Mapping[str, str], now: datetime) -> Iterator[str]:
    """Queue and upload all that is due, and yield the failures. While the store fails, logs are still queued.

    :raises OSError: the volume cannot be read or written.
    """
    failure = _drain(spool, uploader)
    for due in spool.due(Path(variables[settings.LOGS]), now, hourly=settings.HOURLY in variables):
        try:
            spool.add(due)
        except InstanceError as error:
            yield str(error)
            break
        failure = failure or _drain(spool, uploader)
    if failure:
        yield f"the logs since {spool.ledger.queue[0].period} wait on the volume: {failure}"


def _drain(spool: Spool, uploader: Uploader) -> str:
    """Upload the queue. Return the reason if the store fails."""
    for part in list(spool.ledger.queue):
        try:
            logger.info("shipped the log to %s", uploader.upload(part.period, spool.directory / part.file))
        except ArchiveError as error:
            return str(error)
        spool.remove(part)
    return ""
