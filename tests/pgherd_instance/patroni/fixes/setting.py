"""Patroni's real classes and real data directories, for the cases in ``defects``."""

from __future__ import annotations

import json
import shutil
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psycopg
from patroni.__main__ import Patroni
from patroni.config import Config
from patroni.log import PatroniLogger

from tests.support.host.addresses import free_port

SMALL = {"unix_socket_directories": "", "fsync": "off", "shared_buffers": "16MB"}
INITDB = ("--no-sync", "--auth=trust", "--locale=C", "--encoding=UTF8", "--wal-segsize=1")


def until(condition: Callable[[], Any]) -> Any:
    """Return the first true result. ``reproduce`` ends a case that takes too long."""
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
        values = {**SMALL, "listen_addresses": "127.0.0.1", "port": self.port, "wal_keep_size": "1GB", **settings}
        self._run("pg_ctl", "start", "-o", " ".join(f"--{name}={value}" for name, value in values.items()))

    def stop(self, mode: str = "fast") -> None:
        self._run("pg_ctl", "stop", "-m", mode)

    def connect(self) -> psycopg.Connection[Any]:
        return psycopg.connect(host="127.0.0.1", port=self.port, user="postgres", autocommit=True)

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
    etcd_pid: int = 0
    programs: str = ""

    def data(self, name: str) -> Data:
        return Data(self.root / self.scope / name / "data", Path(self.programs))

    def member(self, data: Data, dcs: str = "etcd3", **dynamic: Any) -> Patroni:
        """Return a Patroni that has run no cycle yet. ``dynamic`` is its dynamic configuration."""
        api, server, volume = f"127.0.0.1:{free_port()}", f"127.0.0.1:{data.port}", data.path.parent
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
