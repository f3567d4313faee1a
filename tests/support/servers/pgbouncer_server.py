"""A real PgBouncer for tests: the one that localkube runs."""

from __future__ import annotations

import os
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from localkube.node.installation import PackageError
from localkube.node.pgbouncer import ensure_pgbouncer
from tests.support.host.addresses import free_port
from tests.support.host.polling import eventually
from tests.support.host.scratch import disk_folder
from tests.support.host.tools import unavailable
from tests.support.servers.postgresql_server import UNPRIVILEGED_ID, unprivileged

START_SECONDS = 60


def program() -> Path:
    """Return the path of PgBouncer. Skip the test if it is missing."""
    cache = Path(tempfile.gettempdir()) / f"pgherd-tests-{os.getuid()}"
    cache.mkdir(mode=0o755, exist_ok=True)
    try:
        return ensure_pgbouncer(cache)
    except PackageError as error:
        unavailable(str(error))


@contextmanager
def running_pgbouncer(sections: Mapping[str, Mapping[str, str]], user_list: str) -> Iterator[tuple[str, int]]:
    """Run it with the sections of an ini file until the end of the block; host and port."""
    pgbouncer = program()
    host, port = "127.0.0.1", free_port("127.0.0.1")
    folder = disk_folder("pgherd-pgbouncer-")
    try:
        folder.chmod(0o755)
        users, ini, log = folder / "userlist.txt", folder / "pgbouncer.ini", folder / "log"
        users.write_text(user_list)
        here = {"listen_addr": host, "listen_port": str(port), "auth_file": str(users), "unix_socket_dir": ""}
        whole = {**sections, "pgbouncer": {**sections["pgbouncer"], **here}}
        lines = [
            line for name, keys in whole.items() for line in (f"[{name}]", *(f"{k} = {v}" for k, v in keys.items()))
        ]
        ini.write_text("\n".join(lines) + "\n")
        if os.getuid() == 0:
            for path in (folder, users, ini):
                os.chown(path, UNPRIVILEGED_ID, UNPRIVILEGED_ID)
        with log.open("ab") as output:
            process = subprocess.Popen(
                [pgbouncer, ini],
                stdout=output,
                stderr=output,
                cwd=folder,
                **unprivileged(),  # type: ignore[call-overload]
            )
        try:
            _await(process, host, port, log)
            yield host, port
        finally:
            process.terminate()
            process.wait(START_SECONDS)
    finally:
        shutil.rmtree(folder)


def _await(process: subprocess.Popen[bytes], host: str, port: int, log: Path) -> None:
    eventually(
        lambda: socket.create_connection((host, port), timeout=5),
        "PgBouncer listens",
        START_SECONDS,
        ignored=(OSError,),
        details=lambda: log.read_text()[-2000:],
        is_hopeless=lambda: process.poll() is not None,
    ).close()
