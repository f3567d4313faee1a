"""pgherd's archive and its peers, configured alike: lz4, the same number of processes, the same kind of store.

pgBackRest comes from the PATH or ``PGBACKREST``. barman-cloud comes from the PATH or the folder ``BARMAN``.
barman-cloud supports only object stores, and pgBackRest requires TLS for them, so all tools use TLS.
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from types import MappingProxyType
from urllib.parse import urlsplit

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgarchive.archive import open_archive
from pgarchive.archiver.sender import THREADS
from pgarchive.archiver.settings import archive_command
from pgarchive.backup.full import Options
from tests.pgarchive.databases import Database

PROCESSES = Options().threads
"""Processes for backups and restores. WAL is sent ``THREADS`` files at a time."""
OURS = "pgherd"
Command = Sequence[object]


@dataclass(frozen=True)
class Tool:
    """A tool with an empty archive.

    ``archive`` is its ``archive_command``. ``restore`` builds the command that restores the newest backup to a folder.
    """

    archive: str
    full: Command
    restore: Callable[[Path], Command]
    increment: Command | None = None
    variables: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Place:
    """A tool's empty ``folder``, and in ``store`` the variables of an object store, if one is used."""

    database: Database
    folder: Path
    store: Mapping[str, str]
    server: Mapping[str, object] = field(default_factory=dict)
    """pgBackRest's settings for another server than ``database``."""


Start = Callable[[Place], AbstractContextManager[Tool]]


def run(command: Command, variables: Mapping[str, str] = MappingProxyType({})) -> None:
    done = subprocess.run(
        [str(word) for word in command], check=False, capture_output=True, text=True, env={**os.environ, **variables}
    )
    assert done.returncode == 0, f"{command[0]}: {done.stdout[-2000:]}{done.stderr[-2000:]}"


@contextmanager
def ours(place: Place) -> Iterator[Tool]:
    """Set up pgarchive with a newly started archiver, as in a pod."""
    data, environment, socket = place.database.data, place.folder / "environment", place.folder / "socket"
    (place.folder / "archive").mkdir()
    environment.mkdir()
    variables = dict(place.store) or {"WALG_FILE_PREFIX": str(place.folder / "archive")}
    for name, value in variables.items():
        (environment / name).write_text(value)
    program = [sys.executable, "-m", "pgarchive", "--environment", environment]
    with subprocess.Popen([*program, "archiver", data, socket], stderr=subprocess.DEVNULL) as archiver:
        try:
            while not socket.exists():
                time.sleep(0.01)
            yield Tool(
                archive=archive_command(str(open_archive(variables).store), socket, environment),
                full=[*program, "backup", "--full", data],
                increment=[*program, "backup", data],
                restore=lambda target: [*program, "restore", "--immediate", target],
                variables={"PGHOST": str(place.database.folder), "PGUSER": "postgres"},
            )
        finally:
            archiver.terminate()


@contextmanager
def pgbackrest(program: str, more: Mapping[str, object], place: Place) -> Iterator[Tool]:
    """Set up pgBackRest. ``more`` adds to the settings that all tools share."""
    folder, data = place.folder, place.database.data
    settings: dict[str, object] = {
        "repo1-path": folder / "repo",
        "spool-path": folder / "spool",
        "lock-path": folder / "lock",
        "log-path": folder,
        "log-level-console": "warn",
        "compress-type": "lz4",
        "process-max": PROCESSES,
        "start-fast": "y",
        "checksum-page": "y",
        "expire-auto": "n",
        **more,
    }
    if place.store:
        address = urlsplit(place.store["AWS_ENDPOINT"])
        bucket = urlsplit(place.store["WALG_S3_PREFIX"])
        settings |= {
            "repo1-type": "s3",
            "repo1-path": bucket.path,
            "repo1-s3-bucket": bucket.netloc,
            "repo1-s3-endpoint": address.hostname,
            "repo1-storage-port": address.port,
            "repo1-storage-ca-file": place.store["WALG_S3_CA_CERT_FILE"],
            "repo1-s3-region": "us-east-1",
            "repo1-s3-uri-style": "path",
            "repo1-s3-key": place.store["AWS_ACCESS_KEY_ID"],
            "repo1-s3-key-secret": place.store["AWS_SECRET_ACCESS_KEY"],
        }
    server = {"pg1-path": data, "pg1-socket-path": place.database.folder, "pg1-user": "postgres", **place.server}
    lines = ["[global]", *(f"{name}={value}" for name, value in settings.items())]
    lines += ["[global:archive-push]", f"process-max={THREADS}"]
    lines += ["[demo]", *(f"{name}={value}" for name, value in server.items())]
    (folder / "pgbackrest.conf").write_text("\n".join(lines))
    command = [program, f"--config={folder}/pgbackrest.conf", "--stanza=demo"]
    run([*command, "stanza-create"])
    yield Tool(
        archive=f"{shlex.join(command)} archive-push %p",
        full=[*command, "--type=full", "backup"],
        increment=[*command, "--type=incr", "backup"],
        restore=lambda target: [*command, f"--pg1-path={target}", "--type=immediate", "restore"],
    )


@contextmanager
def barman(programs: str, place: Place) -> Iterator[Tool]:
    url = place.store["WALG_S3_PREFIX"]
    variables = {
        **{name: place.store[name] for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")},
        "AWS_CA_BUNDLE": place.store["WALG_S3_CA_CERT_FILE"],
        "AWS_DEFAULT_REGION": "us-east-1",
    }
    store = ["--endpoint-url", place.store["AWS_ENDPOINT"]]
    server = ["-h", place.database.folder, "-U", "postgres", "--immediate-checkpoint", "-J", PROCESSES, "-n", "only"]
    push = ["env", *(f"{name}={value}" for name, value in variables.items()), f"{programs}/barman-cloud-wal-archive"]
    yield Tool(
        archive=f"{shlex.join([*push, '--lz4', *store, url, 'demo'])} %p",
        full=[f"{programs}/barman-cloud-backup", "--lz4", *store, *server, url, "demo"],
        restore=lambda target: [f"{programs}/barman-cloud-restore", *store, url, "demo", "only", target],
        variables=variables,
    )


def tools(*, remote: bool) -> dict[str, Start]:
    """Return pgarchive and the installed peers."""
    found: dict[str, Start] = {OURS: ours}
    if program := os.environ.get("PGBACKREST") or shutil.which("pgbackrest"):
        found["pgBackRest"] = partial(pgbackrest, program, {})
        blocks = {"repo1-bundle": "y", "repo1-block": "y", "archive-async": "y"}
        found["pgBackRest, blocks and asynchronous"] = partial(pgbackrest, program, blocks)
    barman_backup = shutil.which("barman-cloud-backup", path=os.environ.get("BARMAN"))
    if remote and barman_backup:
        found["barman-cloud"] = partial(barman, str(Path(barman_backup).parent))
    return found
