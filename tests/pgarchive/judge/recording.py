"""Writes a small real archive from a seed, and records what the server itself said about each commit.

Its life has full and incremental backups, failovers with and without lost commits, tails, changes of the key, and a
dropped database.
"""

from __future__ import annotations

import contextlib
import random
import shutil
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path

from pgarchive.archive import Archive, open_archive
from pgarchive.archiver.tail_sender import TailSender
from pgarchive.backup import backup, full
from pgarchive.sentinel import Backup
from tests.pgarchive.databases import Source, source
from tests.support.host.polling import eventually

MAJOR, SEGMENT_SIZE = 17, 1 << 20
NO_KEY = "none"
KEYS = (NO_KEY, "the first key, which is long enough", "the second key, which is long enough")
STATE = (
    "SELECT (SELECT count(*) || ' rows ' || md5(coalesce(string_agg(n || pad, '' ORDER BY n), '')) FROM event)"
    " || (SELECT string_agg(' ' || datname || datconnlimit, '' ORDER BY datname) FROM pg_database) AS state"
)
"""All rows, and the databases. One that is half dropped has the connection limit -2."""
AT_ONCE = 1e-9


@dataclass(frozen=True)
class Commit:
    """Its record ends before the position ``end``. ``is_lost`` if a failover has left it behind."""

    time: datetime
    timeline: int
    end: int
    state: str
    is_lost: bool = False


@dataclass
class Recording:
    """An archive and the truth about it."""

    root: Path
    commits: list[Commit] = field(default_factory=list)
    backups: list[Backup] = field(default_factory=list)
    starts: dict[int, int] = field(default_factory=lambda: {1: 0})
    """The position at which each timeline begins."""
    keys: dict[str, str] = field(default_factory=dict)
    """All objects in the order of their upload, with the key that was set then."""
    pieces: dict[str, int] = field(default_factory=dict)
    """The position up to which the server had flushed its WAL before each piece of a tail was sent."""


def variables_of(root: Path, key: str, earlier: tuple[str, ...] = ()) -> dict[str, str]:
    present = {} if key == NO_KEY else {"WALG_LIBSODIUM_KEY": key}
    others = {f"PGARCHIVE_EARLIER_KEY_{number}": one for number, one in enumerate(earlier)}
    return {"WALG_FILE_PREFIX": str(root), **present, **others}


@contextlib.contextmanager
def recorded(seed: int) -> Iterator[Recording]:
    with source(MAJOR, "--wal-segsize=1") as original:
        try:
            recording = _Life(original, random.Random(seed)).live()
        finally:
            original.database.stop("immediate")
        yield recording


class _Life:
    """The server archives into a spool folder. After each step, its files are pushed with the key of that time."""

    def __init__(self, original: Source, chance: random.Random) -> None:
        self._original, self._database, self._chance = original, original.database, chance
        self._recording = Recording(original.database.folder / "bucket")
        self._recording.root.mkdir()
        self._keys = chance.sample(KEYS, len(KEYS))
        self._compression = chance.choice(["lz4", "zstd"])
        self._start()

    def live(self) -> Recording:
        self._session.execute("UPDATE pg_database SET datistemplate = false")
        self._session.execute("DROP DATABASE template0")
        self._commit("CREATE TABLE event (n serial, pad text)")
        steps = [self._back_up_fully, self._fail_over, self._fail_over_with_loss, self._drop_database]
        steps += [self._back_up, self._change_key, self._switch, self._write_much] * 2
        self._chance.shuffle(steps)
        for step in (self._back_up_fully, self._back_up, *steps, self._write):
            step()
            self._upload()
            for _ in range(self._chance.randint(1, 3)):
                self._write()
        self._recording.keys = {
            name: key for name, key in self._recording.keys.items() if (self._recording.root / name).exists()
        }
        return self._recording

    @property
    def _archive(self) -> Archive:
        variables = variables_of(self._recording.root, self._keys[0], KEYS)
        return open_archive({**variables, "WALG_COMPRESSION_METHOD": self._compression})

    def _start(self) -> None:
        self._database.start(**self._original.archiving, summarize_wal="on", track_commit_timestamp="on")
        self._session = self._database.connect()
        self._sender = TailSender(self._database.data, self._archive.wal, AT_ONCE)

    def _value(self, query: str):
        return self._session.execute(query).fetchone()[0]

    def _flushed(self) -> int:
        return int(self._value("SELECT pg_current_wal_flush_lsn() - '0/0'"))

    def _commit(self, statement: str) -> None:
        self._session.execute(statement)
        end, time = self._flushed(), self._value("SELECT timestamp FROM pg_last_committed_xact()")
        self._recording.commits.append(Commit(time, max(self._recording.starts), end, self._value(STATE)))
        self._upload()

    def _write(self) -> None:
        delete = f"DELETE FROM event WHERE n % 7 = {self._chance.randrange(7)}"
        rows = self._chance.choice([1, 30, 200])
        self._commit(f"{delete}; INSERT INTO event (pad) SELECT md5(n::text) FROM generate_series(1, {rows}) n")

    def _write_much(self) -> None:
        """Fill segments that have no commit, and one in which no record begins."""
        message = f"SELECT pg_logical_emit_message(true, '', repeat('x', {2 * SEGMENT_SIZE}))"
        self._commit(f"INSERT INTO event (pad) VALUES ('much'); {message}")

    def _drop_database(self) -> None:
        self._commit("DROP DATABASE template1")

    def _switch(self) -> None:
        self._session.execute("SELECT pg_switch_wal()")

    def _change_key(self) -> None:
        self._keys.pop(0)
        self._sender = TailSender(self._database.data, self._archive.wal, AT_ONCE)

    def _back_up_fully(self) -> None:
        self._back_up(increments=0)

    def _back_up(self, increments: int = 6) -> None:
        policy = backup.Policy(increments, copy=full.Options(threads=1, part_size=4 << 20))
        with ThreadPoolExecutor(1) as thread:
            made = thread.submit(backup.back_up, self._archive, self._database.data, self._database.conninfo, policy)
            eventually(lambda: self._push() or made.done())
        self._recording.backups.append(made.result())

    def _fail_over(self) -> None:
        self._crash()
        self._promote()

    def _fail_over_with_loss(self) -> None:
        """Promote a copy, after the old primary has archived a commit that the copy lacks."""
        self._crash()
        replica = shutil.copytree(self._database.data, self._database.folder / "replica")
        self._start()
        self._write()
        self._recording.commits[-1] = replace(self._recording.commits[-1], is_lost=True)
        self._switch()
        self._upload()
        self._crash()
        shutil.rmtree(self._database.data)
        replica.rename(self._database.data)
        self._promote()

    def _crash(self) -> None:
        self._session.close()
        self._database.stop("immediate")

    def _promote(self) -> None:
        (self._database.data / "standby.signal").touch()
        self._start()
        assert self._value("SELECT pg_promote()")
        self._session.execute("CHECKPOINT")
        timeline = max(self._recording.starts) + 1
        position = (self._database.data / f"pg_wal/{timeline:08X}.history").read_text().splitlines()[-1].split()[1]
        self._recording.starts[timeline] = int(self._value(f"SELECT '{position}'::pg_lsn - '0/0'"))

    def _push(self) -> None:
        for file in sorted((self._original.root / "wal_005").iterdir()):
            if file.suffix != ".tmp":
                self._archive.wal.push(file)
                file.unlink()

    def _upload(self) -> None:
        flushed, root = self._flushed(), self._recording.root
        eventually(lambda: not list(self._database.data.glob("pg_wal/archive_status/*.ready")))
        self._push()
        before = set(threading.enumerate())
        self._sender.step()
        # Superseded tails are deleted in the background.
        for thread in set(threading.enumerate()) - before:
            thread.join()
        for file in sorted(filter(Path.is_file, root.rglob("*")), key=lambda file: file.stat().st_mtime_ns):
            name = str(file.relative_to(root))
            self._recording.keys.setdefault(name, self._keys[0])
            if name.startswith("wal_tails/"):
                self._recording.pieces.setdefault(name, flushed)
