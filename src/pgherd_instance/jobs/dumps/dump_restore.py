"""Restores a logical backup into a running cluster: roles first, then each database.

Invariant: a restore fails if its input is cut off. ``psql`` would treat that as the end of the dump, keep the partial
rows and exit with status 0. So it is killed, and PostgreSQL rolls back the unfinished statement.

Existing objects are kept and the errors about them are ignored, because the operator may already have created roles and
empty databases. Existing roles keep their passwords, which Secrets and pods depend on.
"""

from __future__ import annotations

import contextlib
import hashlib
import itertools
import logging
import re
import subprocess
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from psycopg.conninfo import make_conninfo

from pgarchive.codec.compression import decompress
from pgarchive.store import Store
from pgarchive.system.progress import Progress, readable
from pgdiagnosis import log_texts
from pgherd_instance.jobs.dumps import dump_store, isolation
from pgherd_instance.jobs.dumps.dump_files import GLOBALS, StoredFile
from pgherd_instance.jobs.dumps.isolation import Isolation
from pgherd_instance.postgres import remote_access
from pgherd_instance.system.errors import InstanceError
from pgjobs.dumps.column_versions import without_versions
from pgjobs.sql_quoting import ascii_literal

# `pgherd restore --dump` finds the result in the log by this name, also when its version differs from the image's.
logger = logging.getLogger("pgherd_instance.dump_restore")

LATEST = "latest"
EXPECTED = re.compile(r"already exists|current user cannot be dropped")
SHOWN = 20
"""Maximum number of errors in the message. The log has all of them."""
DATABASES = "SELECT datname FROM pg_database"
ROLES = "SELECT quote_ident(rolname) FROM pg_roles"
SPARED = "SELECT oid FROM pg_database WHERE datname = ANY ({}::text[])"
SUBSCRIPTIONS = "SELECT oid FROM pg_subscription"
OPTIONS = "-c default_transaction_read_only=off -c role=none -c session_replication_role=replica"
"""The settings and event triggers that the dump has restored must not affect the rest of it."""
WITHOUT_EVENT_TRIGGERS = "SELECT ' -c event_triggers=off' FROM pg_settings WHERE name = 'event_triggers'"
PASSWORD = re.compile(rb" PASSWORD '[^']*'")


@dataclass(frozen=True)
class Target:
    """The server that is restored into. ``options`` are those of each session."""

    host: str
    options: str
    isolation: Isolation

    @classmethod
    def of(cls, host: str, *, is_copy: bool) -> Target:
        login = make_conninfo(dump_store.conninfo("postgres"), host=host)
        names = [] if is_copy else remote_access.databases_to_spare(login)
        spared = _psql(host, SPARED.format(f"ARRAY[{', '.join(map(ascii_literal, names))}]")).split()
        existing = _psql(host, SUBSCRIPTIONS).split()
        options = OPTIONS + _psql(host, WITHOUT_EVENT_TRIGGERS).rstrip()
        return cls(host, options, Isolation([*map(int, spared)], [*map(int, existing)]))

    def conninfo(self, database: str) -> str:
        return make_conninfo(dump_store.conninfo(database), host=self.host, options=self.options)


def restore(store: Store, desired: str, host: str, *, is_copy: bool = False) -> None:
    """Restore the dump ``desired``: ``latest`` or a Unix timestamp. Credentials and port come from the environment.

    Unless the target is a new copy, its databases that have foreign tables or ``dblink`` already keep them on.

    :raises InstanceError: the dump does not exist, or PostgreSQL rejected a part of it.
    :raises ArchiveError: the dump cannot be read completely and is partly restored.
    """
    known = dump_store.timestamps(store)
    if not known:
        raise InstanceError(f"{store} has no dump")
    timestamp = known[-1] if desired == LATEST else int(desired) if desired.isdecimal() else 0
    if timestamp not in known:
        raise InstanceError(f"{store} has no dump {desired}; available: {', '.join(map(str, known))}")
    logger.info("restoring %d from %s into %s", timestamp, store, host)
    errors, files = [], _files(store, timestamp)
    reader = DumpReader(store, files)
    target = Target.of(host, is_copy=is_copy)
    for file in files:
        if file.database:
            errors += _restore_database(reader.read(file), file.database, target)
        else:
            errors += _run_sql(reader.read(file), target)
    missing = {file.database for file in files if file.database} - set(_psql(host, DATABASES).splitlines())
    errors += [f"database {name} is missing" for name in sorted(missing)]
    errors = errors or reader.differences()
    if errors:
        more = f" and {len(errors) - SHOWN} more" if len(errors) > SHOWN else ""
        raise InstanceError(f"the dump {timestamp} was restored with errors: {'; '.join(errors[:SHOWN])}{more}")
    # `pgherd restore` reports success only if it finds this line.
    logger.info("%d is restored: %s", timestamp, readable(sum(file.size for file in files)))


def _files(store: Store, timestamp: int) -> list[StoredFile]:
    """Return the dump's files, roles first."""
    description = dump_store.read_manifest(store, timestamp)
    files = [
        StoredFile(file["name"], file["size"], file["sha256"], file["database"])
        for file in description.get("files") or ()
    ]
    if not files:
        name = f"{timestamp}{dump_store.DUMP}"
        sizes = {stored.name: stored.size for stored in store.listing("").objects}
        files = [StoredFile(name, sizes.get(name, 0), description.get("sha256", ""))]
    return sorted(files, key=lambda file: not file.name.endswith(GLOBALS))


def _run_sql(stored: Iterable[bytes], target: Target) -> list[str]:
    existing = set(_psql(target.host, ROLES).encode().splitlines())
    return _run_script(_keeping(existing, decompress("gz", stored)), "postgres", target)


def _run_script(script: Iterable[bytes], database: str, target: Target) -> list[str]:
    command = ["psql", "--no-psqlrc", "--quiet", "--file=-", target.conninfo(database)]
    return _feed(command, without_versions(script, target.isolation.edited))


def _keeping(existing: set[bytes], content: Iterable[bytes]) -> Iterator[bytes]:
    """Filter out password changes of existing roles. In a dump, roles precede the first database."""
    line, in_roles = b"", True
    for piece in content:
        if not in_roles:
            yield piece
            continue
        *whole, line = (line + piece).split(b"\n")
        for number, text in enumerate(whole):
            if text.startswith(b"\\connect "):
                in_roles = False
                yield b"\n".join([*whole[number:], line])
                line = b""
                break
            role = re.match(rb'(CREATE|ALTER) ROLE ("(?:[^"]|"")+"|[^ ;]+)', text)
            if role is None or role[2] not in existing:
                yield text + b"\n"
            elif role[1] == b"ALTER":
                yield PASSWORD.sub(b"", text) + b"\n"
    yield line


def _restore_database(content: Iterator[bytes], database: str, target: Target) -> list[str]:
    """Restore one database with its owner, privileges and settings, creating it if necessary."""
    scripts = []
    for options in (["--create", "--section=pre-data"], ["--section=post-data"]):
        script, errors, content = _peek_definitions(content, options)
        if errors:
            return errors
        scripts.append(script)
    before, after = scripts
    errors = _run_script([before], "postgres", target)
    # The rows do not pass through psql, which can take them for statements if their table is missing.
    errors += _feed(["pg_restore", "--section=data", "--dbname", target.conninfo(database)], content)
    return errors + _run_script([after], database, target)


def _peek_definitions(content: Iterator[bytes], options: Sequence[str]) -> tuple[bytes, list[str], Iterator[bytes]]:
    """Return a script with definitions of an archive, the errors in reading them, and the whole content."""
    head: list[bytes] = []

    def recorded() -> Iterator[bytes]:
        for piece in content:
            head.append(piece)
            yield piece

    with tempfile.NamedTemporaryFile() as script:
        # pg_restore exits after the table of contents.
        errors = _feed(["pg_restore", *options, f"--file={script.name}"], recorded())
        return script.read(), errors, itertools.chain(head, content)


def _psql(host: str, query: str) -> str:
    command = ["psql", "--no-psqlrc", "--host", host, "--tuples-only", "--no-align", "--command", query]
    answer = subprocess.run([*command, dump_store.conninfo("postgres")], stdout=subprocess.PIPE, text=True, check=False)
    if answer.returncode:
        raise InstanceError(f"psql exited with status {answer.returncode}; see its output above")
    return answer.stdout


def _feed(command: Sequence[str], content: Iterable[bytes]) -> list[str]:
    """Pipe ``content`` into the command and return its unexpected errors. Exceptions of ``content`` propagate."""
    errors = []
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE, stdout=subprocess.DEVNULL) as program:
        assert program.stdin is not None
        assert program.stderr is not None
        with ThreadPoolExecutor(1, "complaints") as thread:
            output = thread.submit(program.stderr.read)
            try:
                with contextlib.suppress(BrokenPipeError):
                    for piece in content:
                        program.stdin.write(piece)
            except BaseException:
                program.kill()
                program.wait()
                raise
            finally:
                # The buffer may hold data that can no longer be flushed.
                with contextlib.suppress(BrokenPipeError):
                    program.stdin.close()
            messages = output.result().decode(errors="replace").splitlines()
    for view in isolation.empty_views(messages):
        # `pgherd restore` prints this line.
        logger.warning("materialized view %s is empty, because foreign tables and dblink are off", view)
    lines = list(log_texts.client_errors(messages))
    for line in lines:
        logger.info("%s: %s", command[0], line)
        if "ERROR:" in line and not EXPECTED.search(line):
            errors.append(line.partition("ERROR:")[2].strip())
    if program.returncode and not any("ERROR:" in line for line in lines):
        errors.append(f"{command[0]} exited with status {program.returncode}: {' '.join(lines[-2:])}")
    return errors


class DumpReader:
    """Reads a dump's files and compares them with the manifest. Without a manifest, ``sha256`` is empty."""

    def __init__(self, store: Store, files: Sequence[StoredFile]) -> None:
        self._store, self._files = store, files
        self._progress = Progress("restoring the dump", sum(file.size for file in files))
        self._read: dict[str, tuple[int, str]] = {}

    def read(self, file: StoredFile) -> Iterator[bytes]:
        """Yield the file in chunks. Raises the errors of :meth:`pgarchive.store.Store.read`."""
        checksum, size = hashlib.sha256(), 0
        for piece in self._progress.counted(self._store.read(file.name)):
            checksum.update(piece)
            size += len(piece)
            self._read[file.name] = size, ""
            yield piece
        self._read[file.name] = size, checksum.hexdigest()

    def differences(self) -> list[str]:
        """Return the size and checksum mismatches. Call this after reading the last file."""
        found = []
        for file in self._files:
            size, checksum = self._read.get(file.name, (0, ""))
            if size != file.size:
                found.append(f"{size} of {file.size} bytes of {file.name} were read")
            elif file.sha256 and checksum and checksum != file.sha256:
                found.append(f"{file.name} is damaged: its checksum does not match the dump's manifest")
        return found
