"""Creates a replica by copying the leader (spec instance 1.15).

``pg_basebackup -X stream`` uses a temporary slot, so no WAL is lost during a long copy and the segment size need not be
known. Patroni passes ``--scope --role --datadir --connstring --retries`` and a pgpass file.
"""

from __future__ import annotations

import argparse
import logging
import re
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

import psycopg
from psycopg import pq
from psycopg.conninfo import make_conninfo

from pgarchive.restore import changed_pages
from pgarchive.server import ServerError
from pgarchive.system.processors import usable_cores
from pgarchive.system.progress import Progress, readable
from pgherd_instance.jobs.copy import copy_progress, new_data, space
from pgherd_instance.postgres import connection, local_files, older_server
from pgherd_instance.postgres.wal_placement import basebackup_options
from pgherd_instance.system import termination_log
from pgherd_instance.system.errors import InstanceError
from pgjobs.server_versions import ServerVersion

logger = logging.getLogger(__name__)

PAUSE = 10.0
SESSIONS = 4
"""The most that compare pages at once. Each takes a core of the leader."""
COPIED = re.compile(r"\s*(\d+)/(\d+) kB ")
"""The line that ``pg_basebackup --progress`` writes every second."""


def main(arguments: Sequence[str]) -> int:
    """Return 0 if the copy is complete. Otherwise return 1, and Patroni tries its next method. Raises OlderServer."""
    parser = argparse.ArgumentParser(prog="basebackup.sh")
    parser.add_argument("--datadir", type=Path, required=True)
    parser.add_argument("--connstring", required=True)
    parser.add_argument("--retries", type=int, default=2)
    options, _ = parser.parse_known_args(arguments)
    older_server.check_writer(connection.programs(), source_version(options.connstring))
    with copy_progress.reporting(options.datadir, "copying the leader"):
        space.await_space(options.datadir, source_size(options.connstring))
        is_copied = _copy_changed_pages(options.datadir, options.connstring, options.retries)
        if not (is_copied or copy(new_data.staging(options.datadir), options.connstring, options.retries)):
            return 1
    new_data.forget_report_of_source(options.datadir)
    new_data.complete(options.datadir)
    return 0


def source_version(connstring: str) -> ServerVersion | None:
    """Return the source's version, or None if it is unreachable. The copy then reports the error."""
    try:
        with psycopg.connect(connstring, connect_timeout=10, replication="true") as server:
            return ServerVersion.from_number(server.info.server_version)
    except psycopg.Error as error:
        logger.warning("cannot read the version of the source: %s", error)
        return None


def source_size(connstring: str) -> int:
    """Return the bytes in the source's default tablespace, or 0 if this login may only replicate."""
    try:
        with psycopg.connect(connstring, dbname="postgres", connect_timeout=10) as server:
            [(size,)] = server.execute("SELECT pg_catalog.pg_tablespace_size('pg_default')")
    except psycopg.Error as error:
        logger.info("the size of the source is unknown: %s", error)
        return 0
    return int(size)


def copies_changed_pages(data: Path) -> bool:
    """True if this volume has files to start from. The source of a standby cluster never gets our superuser's login."""
    is_standby_cluster = "standby_cluster" in connection.patroni().get("bootstrap", {}).get("dcs", {})
    return not is_standby_cluster and local_files.exist(data, connection.major())


def _copy_changed_pages(data: Path, connstring: str, retries: int) -> bool:
    """Build the staging directory from local files and the pages that differ. Return True on success."""
    if not copies_changed_pages(data):
        return False
    login = {key: value for key, value in connection.local().items() if key in ("user", "password", "dbname")}
    conninfo, similar = (
        make_conninfo(connstring, connect_timeout=10, **login),
        local_files.similar(data, connection.major()),
    )
    for attempt in range(retries + 1):
        time.sleep(PAUSE * attempt)
        try:
            size = changed_pages.copy(conninfo, new_data.staging(data), min(usable_cores(), SESSIONS), similar)
        except (ServerError, OSError) as error:
            logger.warning("cannot copy only the changed pages: %s", error)
            if pq.PGconn.ping(conninfo.encode()) == pq.Ping.OK:
                break  # waiting helps only if the server has gone away
        else:
            logger.info("the local files were reused, and %s were transferred", readable(size))
            return True
    return False


def copy(data: Path, connstring: str, retries: int) -> bool:
    """Replace the contents of ``data`` with a copy of the server at ``connstring``. Return True on success."""
    for attempt in range(retries + 1):
        if attempt:
            time.sleep(PAUSE * attempt)
        new_data.empty(data)
        command = ["pg_basebackup", "--pgdata", str(data), "--dbname", connstring, *basebackup_options(data)]
        try:
            run(command)
        except InstanceError as error:
            logger.warning("%s (attempt %d of %d)", error, attempt + 1, retries + 1)
            # A new standby's container exits after the last attempt. A server that starts clears the message.
            termination_log.write(termination_log.one_line([f"cannot copy the source: {error}"]))
        else:
            # Patroni needs these files. Debian's servers keep them outside the data directory.
            for name in ("postgresql.conf", "pg_hba.conf", "pg_ident.conf"):
                (data / name).touch(0o600)
            return True
    return False


def run(command: Sequence[str], environment: Mapping[str, str] | None = None) -> None:
    """Run a ``pg_basebackup`` command, and log its progress and messages. Raises InstanceError if it fails."""
    progress, messages = Progress("copying", 0), ""
    command = [*command, "--wal-method=stream", "--checkpoint=fast", "--no-password", "--progress"]
    with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True, errors="replace") as program:
        assert program.stderr is not None
        try:
            for line in program.stderr:
                if hit := COPIED.match(line):
                    progress.reach(int(hit[1]) << 10, int(hit[2]) << 10)
                else:
                    sys.stderr.write(line)
                    messages = (messages + line)[-600:]
        except BaseException:
            # The caller may be giving up because the volume is almost full.
            program.kill()
            raise
    if program.returncode:
        raise InstanceError(f"pg_basebackup exited with status {program.returncode}: {messages.strip()}")
