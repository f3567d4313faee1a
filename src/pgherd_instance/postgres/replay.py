"""A private server that recovers a restored data directory, before Patroni starts or to verify a backup.

If Patroni did the recovery, it would either leave the recovery target in the cluster's configuration or fail to explain
an unreached target. Here all settings are on the command line, so none persists. The server listens only on a private
socket, archives nothing, preloads nothing and starts no background workers.
"""

from __future__ import annotations

import contextlib
import logging
import os
import re
import signal
import subprocess
import tempfile
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Protocol

from pgarchive.choose import Choice
from pgarchive.contents import segment_size_of
from pgarchive.durability import has_syncfs
from pgarchive.names import Segment
from pgarchive.progress import Progress
from pgherd_instance.postgres import postmaster
from pgherd_instance.system import processes, tablespaces, threads
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.signals import bound_to_this
from pgherd_instance.system.volume import major_of

logger = logging.getLogger(__name__)

PAUSE = 0.05
DRAIN_TIMEOUT = 10.0
STANDARD_ERROR = 2
PORT = "5432"
"""Part of the socket's name, regardless of ``PGPORT``."""
LOCKS = "64"
"""Patroni's default of ``max_locks_per_transaction``. That of PostgreSQL 19 is higher: Patroni would find it in the
control file, start with it, and then restart the server to lower it."""
RECOVERING = re.compile(rb"startup +(?:recovering|waiting for) ([0-9A-F]{24})")
"""Title of the startup process. It is the only source of the position while the server accepts no connections."""
NO_WORKERS = {"max_worker_processes": "0", "max_logical_replication_workers": "0"}
"""Settings that keep subscriptions and the schedulers of all extensions from running. They would act as the source."""
SYNCFS_SINCE = 14
"""The first version that can flush its data with one call, instead of one for each file."""
ORIGINS = "1000"
"""Number of replication origins. Recovery needs one for each subscription of the source, and fails otherwise."""
_ISOLATED = {
    **NO_WORKERS,
    "listen_addresses": "",
    "port": PORT,
    "archive_mode": "off",
    "logging_collector": "off",
    "log_destination": "stderr",
    "shared_preload_libraries": "",
    "ssl": "off",
    "huge_pages": "try",
    # With hot standby off, the server may allow fewer connections and locks than the source.
    "hot_standby": "off",
    "max_locks_per_transaction": LOCKS,
}


class Check(Protocol):
    """Gets each line of a recovery's log, and can refuse its result (:mod:`pgherd_instance.postgres.replay_check`)."""

    def read(self, line: str) -> None: ...

    def require_target(self) -> None: ...


def replay(
    data: Path,
    programs: Path,
    settings: Mapping[str, str],
    environment: Mapping[str, str],
    log: int | None = None,
    check: Check | None = None,
) -> None:
    """Start PostgreSQL on ``data``, wait until recovery has finished, and stop it cleanly.

    The arguments and errors are those of :func:`recovered`.
    """
    with recovered(data, programs, settings, environment, log, check):
        logger.info("recovery is complete")


@contextlib.contextmanager
def recovered(
    data: Path,
    programs: Path,
    settings: Mapping[str, str],
    environment: Mapping[str, str],
    log: int | None = None,
    check: Check | None = None,
) -> Iterator[str]:
    """Recover ``data`` and run it as a :func:`private_server`.

    The WAL comes from an archive, or from a server if ``standby.signal`` exists.
    """
    if not (data / "standby.signal").exists():
        (data / "recovery.signal").touch(mode=0o600)
    with (
        _piped_log(check.read, log) if check else contextlib.nullcontext(log) as output,
        private_server(data, programs, settings, environment, output) as directory,
    ):
        if check:
            check.require_target()
        yield directory


@contextlib.contextmanager
def beside_original(
    copy: Path, own_tablespaces: Collection[Path] = (), listen: Callable[[str], None] = lambda _: None
) -> Iterator[int]:
    """Guard a recovery that can reach the files of the server whose WAL it replays. Yield the ``log`` for its server.

    ``listen`` receives each line of that log.

    :raises SharedTablespace: the recovery needs a location that is not among ``own_tablespaces``.
    """
    refused = threading.Event()

    def read(line: str) -> None:
        listen(line)
        if tablespaces.is_refusal(line):
            refused.set()

    try:
        with tablespaces.confined(copy, own_tablespaces), _piped_log(read) as log:
            yield log
    except InstanceError:
        if refused.is_set():
            raise tablespaces.SharedTablespace from None
        raise


@contextlib.contextmanager
def _piped_log(listen: Callable[[str], None], onward: int | None = None) -> Iterator[int]:
    """Yield a file descriptor whose lines go to ``listen`` and then to ``onward`` or our standard error."""
    reading, writing = os.pipe()
    output = os.dup(STANDARD_ERROR if onward is None else onward)

    def read() -> None:
        with open(reading, errors="replace") as lines, open(output, "w", buffering=1, errors="replace") as copy:
            for line in lines:
                listen(line)
                copy.write(line)

    reader = threading.Thread(target=read, name="server log", daemon=True)
    reader.start()
    try:
        yield writing
    finally:
        os.close(writing)
        # An orphaned restore command may keep the pipe open.
        reader.join(DRAIN_TIMEOUT)


@contextlib.contextmanager
def private_server(
    data: Path,
    programs: Path,
    settings: Mapping[str, str],
    environment: Mapping[str, str],
    log: int | None = None,
    *,
    binary_upgrade: bool = False,
) -> Iterator[str]:
    """Run PostgreSQL on ``data``, yield its socket directory, and shut it down cleanly.

    ``programs`` is PostgreSQL's ``bin`` directory and ``settings`` are its parameters. ``environment`` is passed to the
    server and its restore command. They write their messages to the file descriptor ``log``, or to our standard error.
    ``binary_upgrade`` selects the mode in which ``pg_upgrade`` restores a schema.

    :raises InstanceError: the server exited before recovery finished. Its messages are in the log.
    """
    with _own_configuration(data) as own:
        command = [str(programs / "postgres"), "-D", str(data), *(["-b"] if binary_upgrade else [])]
        while True:
            prepared = prepared_transactions(data, programs)
            parameters = {**own, "max_prepared_transactions": str(prepared), **_ISOLATED, **settings}
            with _running(command, parameters, environment, log) as server:
                try:
                    _await_recovery(server, data)
                except InstanceError:
                    # The replayed WAL has raised the limit, which the server takes only at its start.
                    if prepared_transactions(data, programs) > prepared:
                        continue
                    raise
                yield own["unix_socket_directories"]
                return


@contextlib.contextmanager
def standby(data: Path, programs: Path, settings: Mapping[str, str], environment: Mapping[str, str]) -> Iterator[None]:
    """Run ``data`` as a standby that accepts no connections, until the block ends.

    The arguments are those of :func:`private_server`. Only its primary can tell how far it has come.
    """
    (data / "standby.signal").touch(mode=0o600)
    command = [str(programs / "postgres"), "-D", str(data)]
    with _own_configuration(data) as own, _running(command, {**own, **_ISOLATED, **settings}, environment, None):
        yield


@contextlib.contextmanager
def _own_configuration(data: Path) -> Iterator[dict[str, str]]:
    """Yield the parameters that make a server ignore the configuration files of ``data``."""
    with tempfile.TemporaryDirectory(prefix="pgr-") as directory:
        configuration = Path(directory, "postgresql.conf")
        configuration.write_text(
            f"data_directory = '{data}'\nhba_file = '{directory}/hba'\nident_file = '{directory}/ident'\n"
        )
        Path(directory, "hba").write_text("local all all trust\n")
        Path(directory, "ident").touch()
        own = {"config_file": str(configuration), "unix_socket_directories": directory, _origins(data): ORIGINS}
        if int(major_of(data) or 0) >= SYNCFS_SINCE and has_syncfs(data):
            own["recovery_init_sync_method"] = "syncfs"
        yield own


@contextlib.contextmanager
def _running(
    command: Sequence[str], parameters: Mapping[str, str], environment: Mapping[str, str], log: int | None
) -> Iterator[subprocess.Popen[bytes]]:
    options = [argument for name, value in parameters.items() for argument in ("-c", f"{name}={value}")]
    # The server must exit if this program dies, because nothing else would stop it.
    server = subprocess.Popen([*command, *options], env=environment, stderr=log, preexec_fn=bound_to_this())
    try:
        yield server
    finally:
        if server.poll() is None:
            # A fast shutdown.
            server.send_signal(signal.SIGINT)
            server.wait()


def prepared_transactions(data: Path, programs: Path) -> int:
    """Return the ``max_prepared_transactions`` that ``data`` last ran with. Recovery fails with too few."""
    command = [str(programs / "pg_controldata"), str(data)]
    control = subprocess.run(command, env={**os.environ, "LC_ALL": "C"}, capture_output=True, check=False).stdout
    setting = re.search(rb"max_prepared_xacts setting: +(\d+)", control)
    return int(setting[1]) if setting else 0


def _origins(data: Path) -> str:
    """Return the parameter that limits replication origins in the version of ``data``."""
    return "max_active_replication_origins" if int(major_of(data) or 0) >= 18 else "max_replication_slots"


def _await_recovery(server: subprocess.Popen[bytes], data: Path) -> None:
    while not _is_ready(server.pid, data):
        try:
            status = server.wait(PAUSE)
        except subprocess.TimeoutExpired:
            continue
        raise InstanceError(f"PostgreSQL exited with status {status} before its recovery was complete; see {_log()}")
    logger.info("recovery is complete")


def _log() -> str:
    """Name the place of our standard error. A detached job writes to its own file."""
    file = Path("/dev/stderr").resolve()
    return f"{file} in the pod" if file.is_file() else "the pod's log"


def _is_ready(pid: int, data: Path) -> bool:
    """Read the status from the lock file, as ``pg_ctl`` does. Each attempt to connect would log an error."""
    try:
        lines = (data / "postmaster.pid").read_text().splitlines()
    except FileNotFoundError:
        return False
    return lines[:1] == [str(pid)] and [line.strip() for line in lines[7:8]] == ["ready"]


@contextlib.contextmanager
def reporting_progress(data: Path, choice: Choice) -> Iterator[None]:
    """Log how much WAL the server on ``data`` has replayed, until the block ends."""
    progress, size = Progress("replaying WAL", choice.wal_size), segment_size_of(choice.chain)
    start = choice.chain[-1].start_lsn // size * size

    def watch(finished: threading.Event) -> None:
        while not finished.wait(1.0):
            if name := current_segment(data):
                progress.reach(max(0, Segment.parse(name, size).start - start), choice.wal_size)

    with threads.beside_block(watch, "replay progress"):
        yield


def current_segment(data: Path) -> str | None:
    """Return the name of the WAL file that the server on ``data`` replays or waits for."""
    server = postmaster.find(data)
    for pid in processes.children(server) if server else ():
        with contextlib.suppress(OSError):
            if title := RECOVERING.search(Path(f"/proc/{pid}/cmdline").read_bytes()):
                return title[1].decode()
    return None
