"""``check-extensions MAJOR...``: tries the declared extensions on an empty server of each major version.

It runs in a pod of its own, before any member gets the extensions. The reason for a failure becomes the container's
termination message, which the operator shows in the cluster's status.
"""

from __future__ import annotations

import logging
import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import psycopg
from psycopg import sql

from pgherd_instance.config.environment import parse
from pgherd_instance.config.paths import Paths
from pgherd_instance.errors import InstanceError
from pgherd_instance.extensions.combine import combine
from pgherd_instance.extensions.declared import Extension, declared
from pgherd_instance.main import layout, termination_log, user

logger = logging.getLogger(__name__)

COMMAND = "check-extensions"
LIBRARIES = "PGHERD_LIBRARIES"
"""Variable with the libraries that the manifest's parameters load."""
TIMEOUT = 600
"""Seconds for the server's start and for each statement."""
UNLOADABLE = ("could not load library", "incompatible library")
"""Errors of ``LOAD`` that mean a broken library. A sound one may refuse, for example because it must be preloaded."""

Server = psycopg.Connection[tuple[object, ...]]


def main(majors: Sequence[str]) -> int:
    """Return 0 if all extensions work. Raises InstanceError with the first problem."""
    environment = parse(os.environ)
    if os.geteuid() == 0 and environment.paths.root is None:
        user.drop_root(environment.paths, COMMAND, *majors)
    user.ensure()
    layout.create_socket_directory(environment)
    extensions = declared(os.environ, environment.paths)
    check(extensions, environment.paths, majors, os.environ.get(LIBRARIES, ""))
    logger.info("the extensions work with PostgreSQL %s", " and ".join(majors))
    return 0


def check(extensions: Sequence[Extension], paths: Paths, majors: Sequence[str], libraries: str = "") -> None:
    """Preload, load and create the extensions. ``libraries`` are preloaded first. Raises InstanceError."""
    if problems := [problem for one in extensions for major in majors if (problem := one.problem(major))]:
        raise InstanceError("; ".join(problems))
    combine(extensions, paths)
    preloaded = ",".join(filter(None, (libraries, *(name for one in extensions for name in one.preload))))
    for major in majors:
        with _server(paths, major, preloaded) as server:
            for extension in extensions:
                try:
                    _try(server, extension, major)
                except psycopg.Error as error:
                    parts = (error.diag.message_primary or str(error), error.diag.message_detail or "")
                    reason = termination_log.one_line(parts).replace(str(paths.combined.resolve()), "")
                    raise InstanceError(f"extension {extension.name} fails on PostgreSQL {major}: {reason}") from None


def _try(server: Server, extension: Extension, major: str) -> None:
    if (extension.shared(major) / f"extension/{extension.name}.control").exists():
        server.execute(sql.SQL("CREATE EXTENSION IF NOT EXISTS {} CASCADE").format(sql.Identifier(extension.name)))
    for library in sorted(extension.libraries(major).glob("*.so")):
        if b"Pg_magic_func" not in library.read_bytes():
            continue  # not a module, but a library that modules need
        try:
            server.execute(sql.SQL("LOAD {}").format(sql.Literal(f"$libdir/{library.name}")))
        except psycopg.Error as error:
            if server.broken or str(error).startswith(UNLOADABLE):
                raise


@contextmanager
def _server(paths: Paths, major: str, libraries: str) -> Iterator[Server]:
    programs, data, sockets = paths.bin_dir(major), paths.data.with_name(f"check_{major}"), paths.sockets(5432)
    if not (programs / "postgres").exists():
        raise InstanceError(f"the database image has no PostgreSQL {major}")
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
        with psycopg.connect(host=str(sockets), port=5432, user="postgres", options="", autocommit=True) as server:
            yield server
    finally:
        subprocess.run([programs / "pg_ctl", "stop", "-D", data, "-m", "immediate"], capture_output=True, check=False)
        shutil.rmtree(data, ignore_errors=True)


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
