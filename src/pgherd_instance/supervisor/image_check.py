"""``check-image MAJOR...``: tries this image with a member's environment, before any member gets them.

It runs in a pod of its own. The startup code of a member builds Patroni's configuration. An empty server of each major
version then starts with the libraries of that configuration, and tries ``spec.extensions``. The first major version is
that of the data, and also tries what the data needs (:mod:`pgherd_instance.postgres.image_trials`) and reads its
archive (:func:`check_archive`).

The termination message has the reason for a failure, or warnings after a success. The operator shows it in the
cluster's status.
"""

from __future__ import annotations

import logging
import os
import shutil
import subprocess
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

import psycopg
from psycopg import sql

from pgarchive.archive import Archive, backups, open_archive
from pgarchive.codec import tar
from pgarchive.errors import ArchiveError, ConfigurationError, Damaged, Missing
from pgarchive.names import BackupName, is_segment
from pgarchive.sentinel import Backup
from pgarchive.store import SHORT_PATIENCE
from pgherd_instance.config import wal_environment
from pgherd_instance.config.configuration import configure
from pgherd_instance.config.environment import Environment, parse
from pgherd_instance.config.extension_images import Extension, declared
from pgherd_instance.postgres import image_trials, sessions
from pgherd_instance.postgres.extended_installation import add_extensions
from pgherd_instance.postgres.sessions import Session
from pgherd_instance.supervisor import contract_files, entry
from pgherd_instance.system import patroni_version, termination_log, user
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.paths import Paths
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.image_needs import ARCHIVE_VARIABLE, ArchiveTrial

logger = logging.getLogger(__name__)

COMMAND = "check-image"
LIBRARIES = "PGHERD_LIBRARIES"
"""Variable with the libraries that the manifest's parameters load."""
TIMEOUT = 600
"""Seconds for the server's start and for each statement."""

SAMPLE = 32 << 20
"""Bytes that are decoded of a backup. They span several blocks of each compression."""
UNREADABLE, NOT_READ = "the image cannot read the archive", "the archive was not read"


def main(majors: Sequence[str]) -> int:
    """Return 0 if members would work. Raises InstanceError with the problems."""
    patroni_version.require()
    environment = parse(os.environ)
    user.drop_root(environment.paths, COMMAND, *majors)
    user.ensure()
    contract_files.create_socket_directory(environment)
    try:
        warnings = check(environment, majors)
    except InstanceError as error:
        raise InstanceError(str(error).replace(str(environment.paths.combined.resolve()), "")) from None
    termination_log.write(termination_log.one_line(warnings))
    logger.info("the image check passed%s", "".join(f"; {warning}" for warning in warnings))
    return 0


def check(environment: Environment, majors: Sequence[str]) -> list[str]:
    """Return the warnings, such as optional needs that are not met. Raises InstanceError if a member would not work.

    Without ``majors``, the newest installed version is tried.
    """
    paths, variables = environment.paths, environment.variables
    extensions = declared(variables, paths)
    if problems := [problem for one in extensions for major in majors if (problem := one.problem(major))]:
        raise InstanceError("; ".join(problems))
    add_extensions(extensions, paths)
    _, machine = entry.inspect(environment)
    installed = sorted(machine.installations, key=int)
    unmet: dict[str, bool] = {}
    for position, major in enumerate(majors or installed[-1:] or [environment.version]):
        if major not in installed:
            raise InstanceError(f"the image has no PostgreSQL {major}, only {', '.join(installed) or 'none'}")
        configured = configure(environment, replace(machine, data_version=major))
        preloaded = configured.patroni["postgresql"]["parameters"]["shared_preload_libraries"]
        with _server(paths, major, ",".join(filter(None, (preloaded, variables.get(LIBRARIES))))) as connect:
            try:
                if not position:
                    needs = image_trials.read_needs(variables)
                    unmet = {image_trials.problem(need, connect): need.optional for need in needs}
                for extension in extensions:
                    _try(connect, extension, major)
            except psycopg.Error as error:
                raise InstanceError(f"PostgreSQL {major} crashed with a library of the data: {error}") from None
    if problems := [problem for problem, optional in unmet.items() if problem and not optional]:
        raise InstanceError("; ".join(problems))
    return [*filter(None, unmet), *(check_archive(environment, majors[0]) if majors else ())]


def _try(connect: Callable[..., Session], extension: Extension, major: str) -> None:
    """Create the extension and load its libraries. Raises InstanceError."""
    try:
        if (extension.shared(major) / f"extension/{extension.name}.control").exists():
            with connect() as server:
                create = sql.SQL("CREATE EXTENSION IF NOT EXISTS {} CASCADE")
                server.execute(create.format(sql.Identifier(extension.name)))
        for library in sorted(extension.libraries(major).glob("*.so")):
            if b"Pg_magic_func" in library.read_bytes():  # the others are libraries that modules need
                with connect("template1") as server:
                    image_trials.load(server, library.name)
    except psycopg.Error as error:
        reason = termination_log.one_line((sessions.message(error), error.diag.message_detail or ""))
        raise InstanceError(f"extension {extension.name} fails on PostgreSQL {major}: {reason}") from None


@contextmanager
def _server(paths: Paths, major: str, libraries: str) -> Iterator[Callable[..., Session]]:
    """Run an empty server, and yield a function that connects to one of its databases."""
    programs, data, sockets = (
        paths.bin_dir(major),
        VolumeLayout(paths.data).beside(f"check_{major}"),
        paths.sockets(5432),
    )
    data.parent.mkdir(parents=True, exist_ok=True)
    try:
        _run(programs / "initdb", "-D", data, "-U", "postgres", "--no-sync", "--no-locale", "-E", "UTF8", "-A", "trust")
        settings = {
            "listen_addresses": "",
            "unix_socket_directories": str(sockets),
            "shared_preload_libraries": libraries,
            "wal_level": "logical",
            "fsync": "off",
            "huge_pages": "off",
            "statement_timeout": f"{TIMEOUT}s",
        }
        with (data / "postgresql.conf").open("a") as file:
            for name, value in settings.items():
                file.write("{} = '{}'\n".format(name, value.replace("\\", "\\\\").replace("'", "''")))
        _start(programs, data, major)
        yield partial(_connect, sockets)
    finally:
        subprocess.run([programs / "pg_ctl", "stop", "-D", data, "-m", "immediate"], capture_output=True, check=False)
        shutil.rmtree(data, ignore_errors=True)


def _connect(sockets: Path, database: str = "postgres") -> Session:
    return sessions.connect("", database, host=str(sockets), port=5432, user="postgres", options="")


def _start(programs: Path, data: Path, major: str) -> None:
    log = data / "log"
    try:
        _run(programs / "pg_ctl", "start", "-D", data, "-l", log, "-o", "-p 5432", "-t", str(TIMEOUT))
    except InstanceError as error:
        reason = termination_log.of_lines(log.read_text(errors="replace").splitlines()) if log.exists() else ""
        raise InstanceError(
            f"PostgreSQL {major} does not start with the preloaded libraries: {reason or error}"
        ) from None


def _run(*command: str | Path) -> None:
    done = subprocess.run(command, capture_output=True, text=True, check=False, env={**os.environ, "LC_ALL": "C"})
    if done.returncode:
        raise InstanceError(f"{Path(command[0]).name} failed: {termination_log.one_line(done.stderr.splitlines())}")


def check_archive(environment: Environment, major: str) -> list[str]:
    """Read a part of the newest backup and one WAL file, and return the warnings.

    Raises InstanceError if the trial that the operator has asked for fails.

    Invariant: it writes nothing to the archive. Only what the image cannot decode or configure is held against it. A
    store that does not answer, or refuses this pod, says nothing about members.
    """
    trial = environment.variables.get(ARCHIVE_VARIABLE, "")
    variables = wal_environment.variables(environment, wal_environment.OWN, major) if trial else {}
    if not variables:
        return []
    try:
        return _read_samples(variables)
    except (Damaged, ConfigurationError) as error:
        problem, is_refusal = f"{UNREADABLE}: {error}", trial != ArchiveTrial.REPORT
    except ArchiveError as error:
        problem, is_refusal = f"{NOT_READ}: {error}", trial == ArchiveTrial.REQUIRE
    if is_refusal:
        raise InstanceError(problem)
    return [problem]


def _read_samples(variables: Mapping[str, str]) -> list[str]:
    archive = open_archive(variables, SHORT_PATIENCE)
    if archive.codec.is_write_only:
        return [f"{NOT_READ}: the cluster has only the public half of its key"]
    if found := backups(archive):
        _read_part(archive, found[-1])
        segment: str | None = BackupName.parse(found[-1].name).start
    else:
        segment = next(filter(is_segment, archive.wal.names()), None)
    if segment is not None:
        deque(archive.wal.read(segment), maxlen=0)
    return []


def _read_part(archive: Archive, backup: Backup) -> None:
    """Read the beginning of the largest part. A small one may lack the bytes that an image mishandles."""
    parts = archive.store.tree(f"{BackupName.parse(backup.name).directory}/tar_partitions")
    largest = max(parts, key=lambda part: part.size, default=None)
    if largest is None:
        raise Missing(f"{backup.name} has no files in the archive")
    reader = tar.Reader(largest.name, archive.codec.decode(largest.name, archive.store.read(largest.name)))
    for member in tar.members(reader):
        reader.skip(min(member.size, SAMPLE))
        if reader.position >= SAMPLE:
            break
