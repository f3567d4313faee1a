"""What a member tells others about its archive: the value of its tag ``archive``.

``backup``
    when the newest base backup was finished
``since``
    the oldest moment that can be restored
``gaps``
    the newest spans since then that cannot be restored, each as ``[begin, end]``
``off``
    true if the parameter ``archive_mode`` is off
``problem``, ``failing``, ``full``
    why WAL is not archived, since when, and when the volume will be full
``full_because``
    why the newest base backup is a full one although an increment was due
``settings``
    which variables for backups cannot be used, and what is done instead
``progress``
    how far the base backup is that this member makes
``unsaved``, ``tried``
    why the last attempt to make a base backup failed, and when that was
``wanted``
    true while a base backup is needed or requested, and not complete
``requested``, ``answered``
    the request that this member works on, and the last one that it has finished, well or not

Times are text in UTC. Patroni writes the tag to the member's entry in its store, which on Kubernetes is an annotation
of the pod, so the operator hears of each change and asks nobody.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from itertools import pairwise
from pathlib import Path
from typing import Any

from pgarchive.archiver import trouble
from pgarchive.archiver.disk import BACKUP_WANTED, STATE
from pgarchive.choose import all_windows
from pgarchive.contents import Contents
from pgarchive.progress import listening
from pgherd_instance.server import connection

TAG = "archive"
BACKUPS = "backups.json"
REQUESTED = "backup-requested"
"""A file with the name of the request for a backup."""
PROGRESS = "backup-progress"
UNNAMED = "a user"
"""A request that has no name."""
GAPS = 3
"""That many are told of: the tag is part of each member's entry in Patroni's store."""
_TIME = "%Y-%m-%dT%H:%M:%SZ"

switched_off = False
"""``archive_mode`` is off. Known to the process of Patroni, which computes the parameters."""


def read(data: Path) -> dict[str, Any]:
    """What is known now; empty for a member that archives nothing, or has nothing to say yet."""
    noted = trouble.read(data)
    renamed = {"problem": noted.get("problem"), "failing": noted.get("since"), "full": noted.get("full")}
    request = requested(data)
    wanted = bool(request) or (data.parent / STATE / BACKUP_WANTED).exists()
    facts = {**renamed, "progress": _text(data, PROGRESS), "wanted": wanted, "requested": request, "off": switched_off}
    return {**_backups(data), **{key: value for key, value in facts.items() if value}}


def _backups(data: Path) -> dict[str, Any]:
    try:
        facts = json.loads((data.parent / STATE / BACKUPS).read_text())
    except (OSError, ValueError):
        return {}
    return facts if isinstance(facts, dict) else {}


def note_backups(data: Path, contents: Contents, request: str = "", settings: str = "") -> None:
    """What the archive holds now. ``request`` is the one that this answers."""
    possible = all_windows(contents)
    facts = _answered(data, request) | ({"settings": settings} if settings else {})
    if contents.backups:
        newest = max(contents.backups, key=lambda backup: backup.finished)
        facts |= {"backup": newest.finished.strftime(_TIME)}
        facts |= {"since": possible[0].start.strftime(_TIME)} if possible else {}
        gaps = [(former.end, later.start) for former, later in pairwise(possible) if former.end < later.start]
        facts |= {"gaps": [[edge.strftime(_TIME) for edge in gap] for gap in gaps[-GAPS:]]} if gaps else {}
        facts |= {"full_because": newest.no_increment} if newest.no_increment else {}
    _write(data, facts)
    _forget(data, request)


def note_failure(data: Path, problem: object, request: str = "") -> None:
    """A base backup could not be made. A user who requested it hears of that, and decides whether to try again."""
    failure = {"unsaved": str(problem), "tried": datetime.now(UTC).strftime(_TIME)}
    _write(data, {**_backups(data), **failure, **_answered(data, request)})
    _forget(data, request)


def _answered(data: Path, request: str) -> dict[str, Any]:
    last = request or _backups(data).get("answered")
    return {"answered": last} if last else {}


def _forget(data: Path, request: str) -> None:
    """Only after the answer was written: without either, the operator would repeat the request."""
    if request and requested(data) == request:
        (data.parent / STATE / REQUESTED).unlink(missing_ok=True)


def requested(data: Path) -> str:
    """Name of the request for a full backup that is not answered yet; empty if there is none."""
    return _text(data, REQUESTED)


def _text(data: Path, name: str) -> str:
    """Content of a small file; empty if there is none."""
    try:
        return (data.parent / STATE / name).read_text().strip()
    except OSError:
        return ""


@contextmanager
def telling_progress(data: Path) -> Iterator[None]:
    """This member tells how far a backup is that the block makes."""
    file = data.parent / STATE / PROGRESS

    def note(line: str) -> None:
        with suppress(OSError):
            file.parent.mkdir(parents=True, exist_ok=True)
            unfinished = file.with_name(f"{PROGRESS}.new")
            unfinished.write_text(line)
            unfinished.rename(file)

    # A program that was killed has left it.
    file.unlink(missing_ok=True)
    with listening(note):
        try:
            yield
        finally:
            file.unlink(missing_ok=True)


def request_backup(arguments: Sequence[str]) -> int:
    """``[NAME]``: let the supervisor start a full base backup now; for the operator, by exec.

    The operator repeats a request until it sees an effect. So one with the same name makes only one backup.
    """
    data, name = connection.data(), arguments[0] if arguments else UNNAMED
    if name in (requested(data), _backups(data).get("answered")) and name != UNNAMED:
        return 0
    state = data.parent / STATE
    state.mkdir(parents=True, exist_ok=True)
    unfinished = state / f"{REQUESTED}.new"
    unfinished.write_text(name)
    unfinished.rename(state / REQUESTED)
    return 0


def _write(data: Path, facts: dict[str, Any]) -> None:
    file = data.parent / STATE / BACKUPS
    file.parent.mkdir(parents=True, exist_ok=True)
    unfinished = file.with_suffix(".new")
    unfinished.write_text(json.dumps(facts))
    unfinished.rename(file)
