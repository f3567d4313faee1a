"""Delays a base backup after an earlier one was killed, because the same cause may kill PostgreSQL again.

A file on the volume exists from the start of a backup until its end, whether it succeeds or fails. Only one backup runs
at a time. So a file that exists before a backup proves a kill, even one of the whole container. A clean shutdown of the
pod removes the file.
"""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from pgarchive.errors import ArchiveError
from pgherd_instance.jobs.backup import archive_status
from pgherd_instance.system.volume import VolumeLayout

DELAYS = (60, 15 * 60, 3600, 4 * 3600, 12 * 3600)
"""Seconds until the next attempt after the first, second and later kills in a row."""


@dataclass(frozen=True)
class Attempt:
    """``kills`` counts this attempt and those before it. ``retry`` is 0 until its kill has been noticed."""

    kills: int = 0
    request: str = ""
    retry: int = 0


class Delayed(ArchiveError):
    """The previous backup was killed, and the next one may start at ``retry``."""

    def __init__(self, attempt: Attempt) -> None:
        self.retry = datetime.fromtimestamp(attempt.retry, UTC)
        times = f" {attempt.kills} times in a row" if attempt.kills > 1 else ""
        super().__init__(
            f"the base backup was killed{times}; the next attempt is at {self.retry:%Y-%m-%d %H:%M:%S} UTC. "
            "If memory ran out, raise spec.resources.limits.memory"
        )


@contextlib.contextmanager
def attempt(data: Path, request: str, *, now: bool) -> Iterator[None]:
    """Run a backup in this block. Raises Delayed, unless a user has asked again, by ``now`` or with a new ``request``.

    A request survives one kill, which may have been that of its pod. After the second it is answered with the failure.
    """
    file = VolumeLayout(data).backup_attempt
    last = _read(file)
    if last.kills and not now and request in ("", last.request):
        if not last.retry:
            last = replace(last, retry=int(time.time()) + DELAYS[min(last.kills, len(DELAYS)) - 1])
            _write(file, last)
        if time.time() < last.retry:
            archive_status.record_failure(data, Delayed(last), request if last.kills > 1 else "")
            raise Delayed(last)
    _write(file, Attempt(last.kills + 1, request))
    try:
        yield
    finally:
        file.unlink(missing_ok=True)


def _read(file: Path) -> Attempt:
    try:
        return Attempt(**json.loads(file.read_text()))
    except (OSError, ValueError, TypeError):
        return Attempt()


def _write(file: Path, content: Attempt) -> None:
    # A full volume must not prevent a backup.
    with contextlib.suppress(OSError):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(asdict(content)))
