"""Runs the cases of a bug report against the installed Patroni, with its real classes and real servers.

A case returns True if its defect happens. It needs Linux, Python 3.11 and ``pip install "patroni[etcd3,psycopg3]"``.
Use only disposable servers: the cases leave keys in etcd and objects in Kubernetes.
"""

from __future__ import annotations

import argparse
import faulthandler
import json
import os
import platform
import secrets
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import patroni.postgresql  # noqa: F401 - Patroni's circular imports need this one first
import psycopg
from patroni.__main__ import Patroni
from patroni.config import Config
from patroni.log import PatroniLogger
from patroni.version import __version__

HOST = os.environ.get("LISTEN_ADDRESS", "127.0.0.1")
HAPPENS, DOES_NOT_HAPPEN = 10, 11
"""Exit statuses of a case's process."""
OPTIONS = {
    "--etcd": "HOST:PORT of an etcd that runs with --enable-v2",
    "--etcd-pid": "process ID of that etcd, which is paused for some seconds",
    "--programs": "bin directory of PostgreSQL 18, which does not run as root",
    "--context": "context in your kubeconfig",
}
SMALL = {"unix_socket_directories": "", "fsync": "off", "shared_buffers": "16MB"}
INITDB = ("--no-sync", "--auth=trust", "--locale=C", "--encoding=UTF8", "--wal-segsize=1")


def free_port() -> int:
    with socket.create_server((HOST, 0)) as listener:
        return int(listener.getsockname()[1])


def until(condition: Callable[[], Any]) -> Any:
    """Return the first true result. ``--timeout`` ends a case that takes too long."""
    while not (result := condition()):
        time.sleep(0.02)
    return result


def cycle(member: Patroni) -> str:
    """Run one cycle, and wait for the action that it has started."""
    message = member.ha.run_cycle()
    until(lambda: not member.ha._async_executor.busy)
    return str(message)


@dataclass(frozen=True)
class Data:
    """A data directory, and its server while no Patroni runs it."""

    path: Path
    programs: Path
    port: int = field(default_factory=free_port)

    def initdb(self) -> Data:
        """Copy a new data directory, which all cases share."""
        template = Data(self.path.parents[2] / "template", self.programs)
        if not template.path.exists():
            template._run("initdb", *INITDB, "--username=postgres")
        shutil.copytree(template.path, self.path)
        return self

    def start(self, **settings: object) -> None:
        values = {**SMALL, "listen_addresses": HOST, "port": self.port, "wal_keep_size": "1GB", **settings}
        self._run("pg_ctl", "start", "-o", " ".join(f"--{name}={value}" for name, value in values.items()))

    def stop(self, mode: str = "fast") -> None:
        self._run("pg_ctl", "stop", "-m", mode)

    def connect(self) -> psycopg.Connection[Any]:
        return psycopg.connect(host=HOST, port=self.port, user="postgres", autocommit=True)

    def sql(self, *statements: str) -> Any:
        """Return the first value of the last statement, or None."""
        with self.connect() as session:
            cursor = [session.execute(statement) for statement in statements][-1]
            return next(iter(cursor.fetchone() or ()), None) if cursor.description else None

    def copy_as_standby(self, name: str) -> Data:
        copy = Data(self.path.parent.with_name(name) / "data", self.programs)
        shutil.copytree(self.path, copy.path)
        (copy.path / "standby.signal").touch()
        return copy

    def receive_wal(self, source: Data) -> None:
        shutil.copytree(source.path / "pg_wal", self.path / "pg_wal", dirs_exist_ok=True)

    def _run(self, program: str, *arguments: str) -> None:
        subprocess.run([self.programs / program, "-D", self.path, *arguments], check=True)


@dataclass(frozen=True)
class Setting:
    """The servers of one case. No other case has its ``scope``."""

    root: Path
    scope: str
    context: str = ""
    etcd: str = ""
    etcd_pid: str = ""
    programs: str = ""

    def data(self, name: str) -> Data:
        return Data(self.root / self.scope / name / "data", Path(self.programs))

    def member(self, data: Data, dcs: str = "etcd3", **dynamic: Any) -> Patroni:
        """Return a Patroni that has run no cycle yet. ``dynamic`` is its dynamic configuration."""
        api, server, volume = f"{HOST}:{free_port()}", f"{HOST}:{data.port}", data.path.parent
        options = (option.removeprefix("--").partition("=") for option in INITDB)
        initdb = [{name: value} if value else name for name, _, value in options]
        configuration = {
            "scope": self.scope,
            "name": volume.name,
            dcs: {"host": self.etcd},
            "watchdog": {"mode": "off"},
            "restapi": {"listen": api, "connect_address": api},
            "bootstrap": {"initdb": initdb, "dcs": {"ttl": 600, "loop_wait": 1, "retry_timeout": 60, **dynamic}},
            "postgresql": {
                "listen": server,
                "connect_address": server,
                "data_dir": str(data.path),
                "bin_dir": self.programs,
                "pgpass": str(volume / "pgpass"),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "postgres"}},
                "parameters": SMALL,
            },
        }
        volume.mkdir(parents=True, exist_ok=True)
        (volume / "patroni.yml").write_text(json.dumps(configuration))
        logger = PatroniLogger()
        logger.reload_config({"level": "INFO"})
        member = Patroni(Config(str(volume / "patroni.yml")), logger)
        member.api.start()
        return member

    def stop_servers(self) -> None:
        for pid_file in (self.root / self.scope).glob("*/data/postmaster.pid"):
            command = [Path(self.programs, "pg_ctl"), "stop", "-m", "immediate", "-D", pid_file.parent]
            subprocess.run(command, capture_output=True, check=False)


Case = Callable[[Setting], bool]


def name_of(case: Any) -> str:
    """Name a function, or a ``partial`` with the keywords of one variant."""
    return getattr(case, "__name__", None) or f"{case.func.__name__} {case.keywords}"


def happens(case: Case, setting: Setting, timeout: int) -> bool:
    """Run a case in its own process, because Patroni's threads never end and its settings are global."""
    if (child := os.fork()) == 0:
        try:
            os.dup2(2, 1)
            faulthandler.dump_traceback_later(timeout, exit=True)
            os._exit(HAPPENS if case(setting) else DOES_NOT_HAPPEN)
        finally:
            traceback.print_exc()
            os._exit(1)
    try:
        # In a PID namespace, this also reaps the postmasters.
        while (ended := os.wait())[0] != child:
            pass
    finally:
        setting.stop_servers()
    status = os.waitstatus_to_exitcode(ended[1])
    if status not in (HAPPENS, DOES_NOT_HAPPEN):
        sys.exit(f"{name_of(case)} ended with status {status}")
    return status == HAPPENS


def main(report: str, cases: Sequence[Case], needs: Sequence[str]) -> None:
    """Print the report as Markdown, with the result of each case. The logs go to standard error."""
    parser = argparse.ArgumentParser(description=report.splitlines()[0])
    parser.add_argument("--timeout", type=int, default=240, help="seconds for each case")
    for option in needs:
        parser.add_argument(option, required=True, help=OPTIONS[option])
    servers = vars(parser.parse_args())
    timeout = servers.pop("timeout")
    command = " ".join(["python", parser.prog, *(f"{option} ..." for option in needs)])
    lines = [
        f"# {report}",
        "## How to reproduce it\n",
        f"Put the attached `{parser.prog}` and `harness.py` into one folder, and run `{command}`.\n",
        *(f"* `{option}`: {OPTIONS[option]}" for option in needs),
        f"\nResults with Patroni {__version__} and Python {platform.python_version()}:\n",
    ]
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as root:
        for case in cases:
            setting = Setting(Path(root), f"case-{secrets.token_hex(4)}", **servers)
            result = "reproduced" if happens(case, setting, timeout) else "not reproduced"
            lines.append(f"* `{name_of(case)}`: {result}")
    sys.stdout.writelines(f"{line}\n" for line in lines)
