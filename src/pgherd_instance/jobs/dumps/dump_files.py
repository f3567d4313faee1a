"""The files of a logical backup, streamed from PostgreSQL's tools to a store.

Invariant: a dump exists only once its manifest ``TIME.json`` does. The manifest is written last and has the checksum of
every file. ``TIME`` is a Unix timestamp. There are two formats:

``sql``
    ``TIME.sql.gz`` from ``pg_dumpall``, compatible with the Zalando operator and its scripts
``databases``
    ``TIME/globals.sql.gz`` with roles and tablespaces, and one ``TIME/DATABASE.dump`` per database for ``pg_restore``.
    Databases are dumped in parallel, each from its own snapshot.
"""

from __future__ import annotations

import contextlib
import csv
import hashlib
import json
import subprocess
import time
import urllib.parse
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import asdict, dataclass

from pgarchive.codec.compression import METHODS, compress
from pgarchive.ownership.record import Cluster
from pgarchive.store import CHUNK, Store
from pgherd_instance.jobs.dumps import dump_store
from pgherd_instance.postgres.sessions import USABLE
from pgherd_instance.system.errors import InstanceError

SIZES = f"""
SELECT datname, pg_database_size(oid) FROM pg_database WHERE {USABLE} AND datname <> 'template1'
"""  # noqa: S608
GLOBALS = "globals.sql.gz"
DATABASE = ".dump"


@dataclass(frozen=True)
class StoredFile:
    """One file of a dump. ``size`` is in bytes. ``database`` is empty for a cluster-wide file."""

    name: str
    size: int
    sha256: str
    database: str = ""


def whole(host: str, store: Store, timestamp: int) -> list[StoredFile]:
    """Dump in the format ``sql``. User, password, port and TLS mode come from libpq's environment variables.

    :raises InstanceError: ``pg_dumpall`` failed. No partial dump remains.
    """
    command = ["pg_dumpall", "--host", host, "--dbname", dump_store.conninfo("postgres")]
    return [_store(store, f"{timestamp}{dump_store.DUMP}", _gzipped(command), sum(_sizes(host).values()))]


def by_database(host: str, store: Store, timestamp: int, jobs: int) -> list[StoredFile]:
    """Dump in the format ``databases``, ``jobs`` at a time, largest first.

    :raises InstanceError: a tool failed. The remaining files have no manifest and do not count as a dump.
    """
    sizes = _sizes(host)

    def dump(database: str) -> StoredFile:
        name = f"{timestamp}/{urllib.parse.quote(database, safe='')}{DATABASE}"
        command = ["pg_dump", "--host", host, "--format=custom", "--dbname", dump_store.conninfo(database)]
        return _store(store, name, _output(command), sizes[database], database)

    with ThreadPoolExecutor(jobs, "dump") as threads:
        dumped = [threads.submit(dump, name) for name in sorted(sizes, key=lambda name: -sizes[name])]
        command = ["pg_dumpall", "--host", host, "--dbname", dump_store.conninfo("postgres"), "--globals-only"]
        try:
            files = [_store(store, f"{timestamp}/{GLOBALS}", _gzipped(command), 0)]
            for result in as_completed(dumped):
                result.result()
        finally:
            threads.shutdown(cancel_futures=True)
        return files + [result.result() for result in dumped]


def describe(
    store: Store, timestamp: int, host: str, files: Sequence[StoredFile], owner: Cluster | None = None
) -> None:
    """Write the manifest, which completes the dump."""
    first = files[0]
    facts = {
        "dump": first.name if len(files) == 1 else f"{timestamp}/",
        **({"cluster": owner.document} if owner else {}),
        "host": host,
        "started": timestamp,
        "finished": int(time.time()),
        "size": sum(file.size for file in files),
        # Manifests of earlier releases have this key for a single file.
        **({"sha256": first.sha256} if len(files) == 1 else {}),
        "files": [asdict(file) for file in files],
    }
    store.write(f"{timestamp}{dump_store.MANIFEST}", [json.dumps(facts).encode()])


def _store(store: Store, name: str, content: Iterable[bytes], expected: int, database: str = "") -> StoredFile:
    checksum, size = hashlib.sha256(), 0

    def counted() -> Iterator[bytes]:
        nonlocal size
        for piece in content:
            checksum.update(piece)
            size += len(piece)
            yield piece

    store.write(name, counted(), expected=expected)
    return StoredFile(name, size, checksum.hexdigest(), database)


def _gzipped(command: Sequence[str]) -> Iterator[bytes]:
    return compress(METHODS["gzip"], None, _output(command))


def _output(command: Sequence[str]) -> Iterator[bytes]:
    """Yield the command's output. Raises InstanceError if it fails."""
    with subprocess.Popen(command, stdout=subprocess.PIPE) as program:
        assert program.stdout is not None
        try:
            while piece := program.stdout.read(CHUNK):
                yield piece
        except BaseException:
            with contextlib.suppress(ProcessLookupError):
                program.kill()
            raise
    if program.returncode:
        raise InstanceError(f"{command[0]} exited with status {program.returncode}; see its output above")


def _sizes(host: str) -> dict[str, int]:
    """Return the size of each database in bytes."""
    command = ["psql", "--host", host, "--no-psqlrc", "--tuples-only", "--csv", "--command", SIZES, "postgres"]
    answer = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if answer.returncode:
        raise InstanceError(f"psql exited with status {answer.returncode}; see its output above")
    return {name: int(size) for name, size in csv.reader(answer.stdout.splitlines())}
