"""A base backup of a running server that transfers only the pages that a local directory does not have yet.

The client sends the SHA-256 of each local page, and the server returns those that differ. So the local files may be
anything: an outdated or damaged replica, an interrupted copy, or the data from before a restore.

Invariants:

* Every page is compared or copied while the server is in backup mode, so its WAL repairs pages that were changing.
* ``pg_control`` is removed first and written last, so PostgreSQL cannot start on a partial copy.
* The server keeps little WAL for the copy: each complete file is copied, and the session of a hanging client ends.
* No other directory changes. A file with several hard links is replaced instead of patched.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import shutil
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from pathlib import Path
from typing import Any

import psycopg

from pgarchive import server
from pgarchive.data_directory import CONTROL, EMPTY_DIRECTORIES, selected
from pgarchive.increment import PAGE
from pgarchive.names import Timeline, history_file
from pgarchive.server import ServerError
from pgarchive.system.durability import sync, sync_tree
from pgarchive.system.progress import Progress
from pgjobs.values import format_lsn, parse_lsn

Session = psycopg.Connection[tuple[Any, ...]]

CHUNK = 256 * PAGE
ENTRIES = """
SELECT name, isdir, size FROM pg_ls_dir(%(directory)s::text || '.', true, false) name,
  pg_stat_file(%(directory)s::text || name, true) WHERE isdir IS NOT NULL"""
# OFFSET 0 makes the server read the file once, instead of once for each page.
DIFFERING = f"""
SELECT length(chunk), differing.* FROM (SELECT pg_read_binary_file(%s, %s::int8, {CHUNK}, true) chunk OFFSET 0) file,
LATERAL (
  SELECT array_agg(number), string_agg(page, '') FROM (
    SELECT number, substr(chunk, number * {PAGE} + 1, {PAGE}) page
    FROM generate_series(0, (length(chunk) + {PAGE - 1}) / {PAGE} - 1) number
  ) pages WHERE sha256(page) <> substr(%s::bytea, number * 32 + 1, 32)
) differing"""  # noqa: S608
SLOT = "SELECT pg_create_physical_replication_slot('pgarchive_' || pg_backend_pid(), true, true)"
ADVANCE = "SELECT pg_replication_slot_advance('pgarchive_' || pg_backend_pid(), %s::pg_lsn)"
POSITION = """
SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END::text"""
# PostgreSQL 12 and 13 lack this parameter.
IDLE_LIMIT = "SELECT set_config(name, '10min', false) FROM pg_settings WHERE name = 'idle_session_timeout'"
WAL_INTERVAL = 2.0
"""Seconds between two looks for complete WAL files."""
SESSION = """SET search_path = pg_catalog; SET jit = off; SET log_statement = none; SET log_duration = off;
SET log_min_duration_statement = -1"""


def copy(conninfo: str, data: Path, threads: int, similar: Path | None = None) -> int:
    """Make ``data`` a copy of the server, with the WAL that it needs. Return the bytes that were transferred.

    ``conninfo`` names a superuser. Pages that ``data`` lacks come from the directory ``similar`` if they are right.

    :raises ServerError: the server refuses, has tablespaces, or has gone away. Another attempt keeps what was copied.
    """
    data.mkdir(parents=True, exist_ok=True)
    data.chmod(0o700)
    (data / CONTROL).unlink(missing_ok=True)
    with _connect(conninfo) as session, server.refusal("cannot copy the server"):
        identity = server.identify(session)
        session.execute(SLOT)
        start = server.start(session, identity, "pgarchive")
        files = list(_prepare(session, data, ""))
        pages = _Pages(data, similar, Progress("comparing with the server", sum(size for _, size in files)))
        wal = _Wal(session, pages, start, identity.segment_size)
        session.execute(IDLE_LIMIT)
        pages.copy_all(conninfo, evenly_mixed(files), threads, meanwhile=wal.release_complete)
        control = _read_control(session)
        stopped = server.stop(session, identity, start)
        wal.copy_until(stopped.lsn)
        pages.copy(session, f"pg_wal/{history_file(start.segment.timeline)}")
    (data / "pg_wal/archive_status").mkdir(mode=0o700)
    (data / "backup_label").write_text(stopped.label)
    aside = (data / CONTROL).with_suffix(".new")
    with open(os.open(aside, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
        file.write(control)
    sync_tree(data, threads)
    aside.rename(data / CONTROL)
    sync(aside.parent)
    return pages.transferred


def evenly_mixed(files: Sequence[tuple[str, int]]) -> list[str]:
    """Return the names in rounds, each of one large file and its share of the small ones.

    Small files take time but have few bytes. Spread evenly, they do not distort the estimate of the remaining time.
    """
    by_size = sorted(files, key=lambda file: -file[1])
    rounds = sum(size for _, size in files) // max(by_size[0][1], 1) or 1
    return [name for first in range(rounds) for name, _ in by_size[first::rounds]]


def _connect(conninfo: str) -> Session:
    session = server.connect(conninfo)
    with server.refusal("cannot prepare the session"):
        session.execute(SESSION)
    return session


def _prepare(session: Session, data: Path, directory: str) -> Iterator[tuple[str, int]]:
    """Give ``data`` the server's directories, and remove all else but the server's files. Yield those with sizes."""
    is_empty = directory.rstrip("/") in EMPTY_DIRECTORIES
    rows = [] if is_empty else session.execute(ENTRIES, {"directory": directory}).fetchall()
    if directory == "pg_tblspc/" and rows:
        raise ServerError("the server has tablespaces")
    wanted = selected(directory, [name for name, _, _ in rows])
    entries = {name: (is_directory, size) for name, is_directory, size in rows if name in wanted}
    for local in os.scandir(data / directory):
        is_directory = local.is_dir(follow_symlinks=False)
        is_plain = is_directory or local.is_file(follow_symlinks=False)
        if not is_plain or local.name not in entries or entries[local.name][0] != is_directory:
            (shutil.rmtree if is_directory else os.unlink)(local.path)
    for name, (is_directory, size) in entries.items():
        if is_directory:
            (data / directory / name).mkdir(mode=0o700, exist_ok=True)
            yield from _prepare(session, data, f"{directory}{name}/")
        else:
            yield directory + name, size


def _read_control(session: Session) -> bytes:
    """Read until two reads match, because the server may be writing the file."""
    seen: list[bytes] = []
    while len(seen) < 2 or seen[-1] != seen[-2]:
        seen += session.execute("SELECT pg_read_binary_file(%s)", [CONTROL], binary=True).fetchall()[0]
    return seen[-1]


class _Pages:
    """Copies files into ``data``. Several threads may do so, each with its own session."""

    def __init__(self, data: Path, similar: Path | None, progress: Progress) -> None:
        self._data, self._similar, self._progress = data, similar, progress
        self._lock, self._failed = threading.Lock(), threading.Event()
        self.transferred = 0

    def copy_all(self, conninfo: str, names: Sequence[str], threads: int, meanwhile: Callable[[], None]) -> None:
        """Call ``meanwhile`` at intervals. The first error ends all threads."""
        left = iter(names)  # a list's iterator is thread-safe

        def copy_some() -> None:
            with _connect(conninfo) as session:
                while not self._failed.is_set() and (name := next(left, None)):
                    self.copy(session, name)

        with ThreadPoolExecutor(threads, "pages") as pool:
            running = {pool.submit(copy_some) for _ in range(threads)}
            try:
                while running:
                    ended, running = wait(running, WAL_INTERVAL, FIRST_EXCEPTION)
                    for result in ended:
                        result.result()
                    meanwhile()
            except BaseException:
                self._failed.set()
                raise

    def copy(self, session: Session, name: str) -> bool:
        """Return False if the server no longer has the file."""
        target = self._data / name
        with contextlib.ExitStack() as files:
            other = _opened(files, self._similar / name) if self._similar else None
            if target.exists() and target.stat().st_nlink > 1:
                other = _opened(files, target)
                target.unlink()
            file = os.open(target, os.O_RDWR | os.O_CREAT, 0o600)
            files.callback(os.close, file)
            size, length = 0, CHUNK
            while length == CHUNK and not self._failed.is_set():
                if (copied := self._copy_chunk(session, name, size, file, other)) is None:
                    target.unlink()
                    return False
                size += (length := copied)
            if length < CHUNK and os.fstat(file).st_size > size:
                os.ftruncate(file, size)
        return True

    def _copy_chunk(self, session: Session, name: str, start: int, file: int, other: int | None) -> int | None:
        """Return the chunk's length at the server; None if the file is gone."""
        local = memoryview(os.pread(file, CHUNK, start))
        if not local and other is not None:
            _write(file, local := memoryview(os.pread(other, CHUNK, start)), start)
        checksums = b"".join(hashlib.sha256(local[at : at + PAGE]).digest() for at in range(0, len(local), PAGE))
        length, numbers, pages = session.execute(DIFFERING, [name, start, checksums], binary=True).fetchall()[0]
        received = memoryview(pages or b"")
        for position, number in enumerate(numbers or ()):
            _write(file, received[position * PAGE : (position + 1) * PAGE], start + number * PAGE)
        with self._lock:
            self.transferred += len(received) + len(checksums)
        self._progress.add(length or 0)
        return None if length is None else int(length)


class _Wal:
    """Copies the WAL from the start of the backup, in the session that owns the slot."""

    def __init__(self, session: Session, pages: _Pages, start: server.Started, segment_size: int) -> None:
        self._session, self._pages, self._size = session, pages, segment_size
        self._timeline, self._copied = Timeline(start.segment.timeline), start.lsn

    def release_complete(self) -> None:
        """Copy the complete files, and let the server remove them."""
        ((position,),) = self._session.execute(POSITION).fetchall()
        if (end := parse_lsn(position) // self._size * self._size) > self._copied:
            self.copy_until(end)
            self._session.execute(ADVANCE, [format_lsn(end)])

    def copy_until(self, end: int) -> None:
        for name in self._timeline.segments(self._copied, end, self._size) if end > self._copied else ():
            if not self._pages.copy(self._session, f"pg_wal/{name}"):
                raise ServerError(f"the server has removed the WAL file {name}")
        self._copied = end


def _opened(files: contextlib.ExitStack, path: Path) -> int | None:
    try:
        return files.enter_context(path.open("rb", buffering=0)).fileno()
    except OSError:
        return None


def _write(file: int, content: memoryview, at: int) -> None:
    while content:
        written = os.pwrite(file, content, at)
        content, at = content[written:], at + written
