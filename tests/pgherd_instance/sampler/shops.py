"""A real PostgreSQL with a pod's settings, its clients, and the sampler's parts in this process.

The test decides when the sampler samples and when a frame ends, so nothing depends on the machine's speed.
"""

from __future__ import annotations

import contextlib
import io
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import psycopg
from msgspec.structs import replace

from pgdiagnosis.frames import Frame
from pgherd_instance.sampler.history import History
from pgherd_instance.sampler.host import ControlGroup
from pgherd_instance.sampler.log_file import LogFile
from pgherd_instance.sampler.log_forwarder import LogForwarder
from pgherd_instance.sampler.recorder import Recorder
from pgherd_instance.sampler.store import Store
from tests.support.host.addresses import free_port
from tests.support.host.polling import eventually
from tests.support.host.scratch import disk_folder
from tests.support.servers.postgresql_server import UNPRIVILEGED_ID, binaries, unprivileged

SETTINGS = {
    "listen_addresses": "127.0.0.1",
    "shared_preload_libraries": "pg_stat_statements",
    "pg_stat_statements.track_utility": "off",
    "logging_collector": "on",
    "log_destination": "csvlog",
    "log_directory": "../pg_log",
    "log_timezone": "GMT",
    "log_connections": "on",
    "log_statement": "ddl",
    "track_functions": "all",
    "max_connections": "30",
    "max_parallel_workers_per_gather": "0",
    "shared_buffers": "64MB",
    "jit": "off",
    "fsync": "off",
}
PATIENCE = 120


def report_writes(connection: psycopg.Connection[Any]) -> None:
    """Add the session's writes to the statistics now.

    A session reports them at most once a second. Those that it reports after an ANALYZE count as changes since then.
    """
    if connection.info.server_version >= 150000:
        connection.execute("SELECT pg_stat_force_next_flush()")
    else:
        connection.execute("SELECT pg_sleep(0.5)")  # the interval between reports before version 15


class WatchedHistory(History):
    """Keeps the arguments of the last diagnosis in ``diagnosed``."""

    def add(self, frame: Frame) -> None:
        self.diagnosed = (replace(frame, causes=()), self.usual(frame), self.changes(frame))
        super().add(frame)


class Shop:
    """A server with the database ``shop``, which the ordinary role ``shop`` owns. ``stack`` ends its clients."""

    def __init__(self, programs: Path, folder: Path, stack: contextlib.ExitStack) -> None:
        self.programs, self.folder, self.stack = programs, folder, stack
        self.data, self.port = folder / "data", free_port("127.0.0.1")
        self.login = {"host": str(folder), "port": str(self.port), "user": "postgres", "dbname": "postgres"}
        self.store, self.output = Store(folder / "insight", folder / "recent"), io.BytesIO()
        self.forwarder = LogForwarder(LogFile(folder / "pg_log", folder / "position"), self.output)
        self.group = ControlGroup(folder / "cgroup")
        self.history = WatchedHistory(self.store, time.time())
        self.recorder = Recorder(self.data, self.login, self.group, self.history)

    @property
    def postmaster(self) -> int:
        return int((self.data / "postmaster.pid").read_text().split()[0])

    def run(self, program: str, *arguments: object) -> None:
        command = [self.programs / program, *map(str, arguments)]
        subprocess.run(command, check=True, capture_output=True, cwd=self.folder, **unprivileged())

    def control(self, *arguments: str) -> None:
        self.run("pg_ctl", "-D", self.data, "-l", self.folder / "log", "-t", PATIENCE, *arguments)

    def connect(self, application: str = "admin", **keywords: str) -> psycopg.Connection[Any]:
        login = self.login | {"user": "shop", "dbname": "shop", "application_name": application} | keywords
        return self.stack.enter_context(contextlib.closing(psycopg.connect(**login, autocommit=True)))

    def sql(self, *statements: str, application: str = "admin", **keywords: str) -> Any:
        """Run statements in a new session, and return the first value of the last one."""
        with self.connect(application, **keywords) as connection:
            for statement in statements:
                if statement.startswith(("ANALYZE", "VACUUM")):
                    report_writes(connection)
                cursor = connection.execute(statement.encode())
            return next(iter(cursor), [None])[0] if cursor.description else None

    def configure(self, name: str, value: str) -> None:
        self.sql(f"ALTER SYSTEM SET {name} = '{value}'", "SELECT pg_reload_conf()", user="postgres")

    def begin(self, application: str, statement: str, *, until: str = "state = 'active'") -> int:
        """Send a statement without awaiting its result. Return the PID once its session matches ``until``."""
        connection = self.connect(application)
        connection.pgconn.send_query(statement.encode())
        pid = connection.info.backend_pid
        eventually(lambda: self.sql(f"SELECT count(*) FROM pg_stat_activity WHERE pid = {pid} AND {until}"))
        return pid

    def load(self, application: str, script: str, clients: int, *options: str) -> None:
        """Run a script with pgbench until the test ends. ``:n`` is a random number up to 50,000."""
        file = Path(tempfile.mkstemp(dir=self.folder)[1])
        file.write_text(f"\\set n random(1, 50000)\n{script}\n")
        command = [self.programs / "pgbench", "-n", "-T", "600", "-f", file, "-c", str(clients), *options]
        libpq = {"PGHOST": str(self.folder), "PGPORT": str(self.port), "PGUSER": "shop", "PGAPPNAME": application}
        self.start(command, libpq)

    def start(self, command: list[Any], environment: Mapping[str, str]) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def frame(self, samples: int = 1, interval: float = 0.0) -> Frame:
        """Take samples, and finish the frame."""
        for _ in range(samples):
            time.sleep(interval)
            self.recorder.sample()
            self.forwarder.forward()
        return self.recorder.finish_frame(self.forwarder.take_events())

    def connect_sampler(self) -> None:
        """Return once the sampler has read everything twice."""
        self.frame_with(lambda frame: not frame.partial)

    def frame_with(self, condition: Callable[[Frame], object]) -> Frame:
        """Return the first frame that meets the condition."""
        return eventually(lambda: frame if condition(frame := self.frame(1, 0.2)) else None)


@contextlib.contextmanager
def running_shop(major: int = 18, **settings: str) -> Iterator[Shop]:
    """Start a server. ``PGHERD_TEST_POSTGRESQL`` names another ``bin`` directory, such as that of version 12."""
    programs = Path(os.environ.get("PGHERD_TEST_POSTGRESQL") or binaries(major) / "bin")
    folder = disk_folder("pgherd-shop-")
    if os.getuid() == 0:
        os.chown(folder, UNPRIVILEGED_ID, UNPRIVILEGED_ID)
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, folder)
        shop = Shop(programs, folder, stack)
        shop.run("initdb", "-D", shop.data, "-U", "postgres", "-E", "UTF8", "--locale=C", "--no-sync", "-A", "trust")
        parameters = SETTINGS | {"port": shop.port, "unix_socket_directories": folder} | settings
        with (shop.data / "postgresql.conf").open("a") as file:
            file.writelines(f"{name} = '{value}'\n" for name, value in parameters.items())
        shop.control("start")
        stack.callback(lambda: (shop.data / "postmaster.pid").exists() and shop.control("stop", "-m", "immediate"))
        stack.callback(shop.recorder.close)
        setup = ("CREATE EXTENSION pg_stat_statements", "CREATE ROLE shop LOGIN", "CREATE DATABASE shop OWNER shop")
        shop.sql(*setup, user="postgres", dbname="postgres")
        yield shop
