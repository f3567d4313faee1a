"""A private server that recovers a restored data directory, before Patroni starts or to verify a backup.

If Patroni did the recovery, it would either leave the recovery target in the cluster's configuration or fail to explain
an unreached target. Here all settings are on the command line, so none persists. The server listens only on a private
socket, and :mod:`pgherd_instance.postgres.private_settings` chooses its parameters.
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
from pgarchive.names import Segment
from pgarchive.system.progress import Progress
from pgherd_instance.postgres import postmaster
from pgherd_instance.postgres.private_settings import Libraries, control_settings, parameters
from pgherd_instance.system import processes, tablespaces, threads
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.signals import bound_to_this
from pgherd_instance.system.volume import major_of

logger = logging.getLogger(__name__)

PAUSE = 0.05
DRAIN_TIMEOUT = 10.0
STANDARD_ERROR = 2
RECOVERING = re.compile(r"startup +(?:recovering|waiting for) ([0-9A-F]{24})")
"""Title of the startup process. It is the only source of the position while the server accepts no connections."""
_UNKNOWN_RECORD = re.compile(r"FATAL: .*resource manager with ID (\d+) not registered")


class MissingLibrary(InstanceError):
    """The WAL has records of an extension whose library was not loaded."""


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
    with private_server(data, programs, settings, environment, log, listen=check.read if check else None) as directory:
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
def private_server(  # noqa: PLR0913
    data: Path,
    programs: Path,
    settings: Mapping[str, str],
    environment: Mapping[str, str],
    log: int | None = None,
    *,
    binary_upgrade: bool = False,
    locks_all_tables: bool = False,
    listen: Callable[[str], None] | None = None,
) -> Iterator[str]:
    """Run PostgreSQL on ``data``, yield its socket directory, and shut it down cleanly.

    ``programs`` is PostgreSQL's ``bin`` directory. ``settings`` and ``locks_all_tables`` go to
    :func:`~pgherd_instance.postgres.private_settings.parameters`. ``environment`` is passed to the server and its
    restore command. They write their messages to the file descriptor ``log``, or to our standard error, and ``listen``
    gets each line. ``binary_upgrade`` selects the mode in which ``pg_upgrade`` restores a schema.

    :raises MissingLibrary: the recovery needs a library that the server lacks.
    :raises InstanceError: the server exited before recovery finished. Its messages are in the log.
    """
    command = [str(programs / "postgres"), "-D", str(data), *(["-b"] if binary_upgrade else [])]
    libraries, unknown = Libraries.of(data), list[str]()
    choices = libraries.choices(programs)

    def read(line: str) -> None:
        unknown.extend(_UNKNOWN_RECORD.findall(line))
        if listen:
            listen(line)

    try:
        with _own_files(data) as own, _piped_log(read, log) as output:
            while True:
                chosen = parameters(data, programs, choices[0], {**own, **settings}, locks_all_tables=locks_all_tables)
                prepared = prepared_transactions(data, programs)
                with _running(command, chosen, environment, output) as server:
                    try:
                        _await_recovery(server, data)
                    except InstanceError:
                        if choices[1:] and not _has_loaded_libraries(data, own["config_file"]):
                            logger.warning("PostgreSQL does not start with the libraries %s", ", ".join(choices.pop(0)))
                            continue
                        # The replayed WAL has raised the limit, which the server takes only at its start.
                        if prepared_transactions(data, programs) > prepared:
                            continue
                        raise
                    yield own["unix_socket_directories"]
                    return
    except InstanceError:
        if unknown:
            raise MissingLibrary(_describe_missing(data, programs, libraries, choices[0], unknown[0])) from None
        raise


def _has_loaded_libraries(data: Path, configuration: str) -> bool:
    """True if a server with this file has got that far. It then records its command line."""
    options = data / "postmaster.opts"
    return options.exists() and os.fsencode(configuration) in options.read_bytes()


def _describe_missing(data: Path, programs: Path, libraries: Libraries, loaded: Collection[str], manager: str) -> str:
    lacking, major = libraries.lacking(programs), major_of(data)
    broken = [name for name in libraries.choices(programs)[0] if name not in loaded]
    if lacking:
        cause = f"This pod lacks the library {', '.join(lacking)} for PostgreSQL {major}"
    elif broken:
        cause = f"PostgreSQL {major} does not start with the libraries {', '.join(broken)}"
    else:
        cause = "Neither the backup nor this cluster preloads its library"
    return (
        f"the WAL has records of an extension (resource manager {manager}). {cause}. To fix: add the extension's image "
        "to spec.extensions, and its library to spec.extensions.preload"
    )


@contextlib.contextmanager
def standby(data: Path, programs: Path, settings: Mapping[str, str], environment: Mapping[str, str]) -> Iterator[None]:
    """Run ``data`` as a standby that accepts no connections, until the block ends.

    The arguments are those of :func:`private_server`. Only its primary can tell how far it has come.
    """
    (data / "standby.signal").touch(mode=0o600)
    command = [str(programs / "postgres"), "-D", str(data)]
    with _own_files(data) as own:
        chosen = parameters(data, programs, Libraries.of(data).choices(programs)[0], {**own, **settings})
        with _running(command, chosen, environment, None):
            yield


@contextlib.contextmanager
def _own_files(data: Path) -> Iterator[dict[str, str]]:
    """Yield the parameters that make a server ignore the configuration files of ``data``."""
    with tempfile.TemporaryDirectory(prefix="pgr-") as directory:
        configuration = Path(directory, "postgresql.conf")
        configuration.write_text(
            f"data_directory = '{data}'\nhba_file = '{directory}/hba'\nident_file = '{directory}/ident'\n"
        )
        Path(directory, "hba").write_text("local all all trust\n")
        Path(directory, "ident").touch()
        yield {"config_file": str(configuration), "unix_socket_directories": directory}


@contextlib.contextmanager
def _running(
    command: Sequence[str], settings: Mapping[str, str], environment: Mapping[str, str], log: int | None
) -> Iterator[subprocess.Popen[bytes]]:
    options = [argument for name, value in settings.items() for argument in ("-c", f"{name}={value}")]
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
    return int(control_settings(data, programs).get("max_prepared_transactions", 0))


def _await_recovery(server: subprocess.Popen[bytes], data: Path) -> None:
    while not postmaster.is_ready(data, server.pid):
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
        if title := RECOVERING.search(processes.title(pid)):
            return title[1]
    return None
