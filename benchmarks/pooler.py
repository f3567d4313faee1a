"""Throughput through PgBouncer with pgherd's settings, relative to direct connections.

    .venv/bin/python benchmarks/pooler.py [ROUNDS [resets]]

32 pgbench clients read single rows (``-S``). PostgreSQL has little to do, so this is the worst case for a pooler.
Clients of a pooler's Service always use TLS. The case without TLS shows the cost of PgBouncer itself. Each round runs
all cases, so that other load affects them equally.

``resets`` measures only the cost of resetting the session after each transaction, relative to leaving it out.
"""

from __future__ import annotations

import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import psycopg

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from pgherd_pooler.configuration import Files, configuration
from tests.support.host.addresses import free_port
from tests.support.servers.pgbouncer_server import program
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, binaries, running_server, unprivileged

SECONDS = 4
TWO = {"CONNECTION_POOLER_PROCESSES": "2"}
PLAIN_SERVER = {"CONNECTION_POOLER_EXTRA_SERVER_TLS_SSLMODE": "disable"}
PLAIN = {**PLAIN_SERVER, "CONNECTION_POOLER_CLIENT_TLS_MODE": "disable"}
DEFAULTS: Mapping[str, str] = {}
"""Stands for a configuration with only the :data:`ESSENTIAL` lines."""
ESSENTIAL = re.compile(
    r"^(?:\[|postgres |listen_|unix_|auth_|pool_mode|default_pool|\w+_tls_(?:sslmode|\w+_file)).*\n", re.M
)
KINDS: Mapping[str, Mapping[str, Mapping[str, str]]] = {
    "require": {
        "one process": {},
        "one process, with PgBouncer's own defaults": DEFAULTS,
        "two processes": TWO,
        "one process, not encrypted towards PostgreSQL": PLAIN_SERVER,
        "two processes, not encrypted towards PostgreSQL": {**TWO, **PLAIN_SERVER},
    },
    "disable": {"one process": PLAIN, "two processes": {**TWO, **PLAIN}},
}
"""Cases by the clients' ``sslmode``. Each is compared with direct connections in the same mode."""


@contextmanager
def pooler(server: Server, more: Mapping[str, str]) -> Iterator[int]:
    """Run PgBouncer with the server's certificate and yield its port."""
    port = free_port("127.0.0.1")
    environment = {
        "PGHOST": server.host,
        "PGPORT": str(server.port),
        "PGUSER": "postgres",
        "PGHERD_LISTEN_ADDRESS": "127.0.0.1",
        "CONNECTION_POOLER_PORT": str(port),
        "CONNECTION_POOLER_PROCESSES": "1",
        "CONNECTION_POOLER_DEFAULT_SIZE": "15",
        **more,
    }
    with tempfile.TemporaryDirectory(prefix="pgherd-pooler-") as scratch:
        folder, data = Path(scratch), server.log.parent / "data"
        folder.chmod(0o755)
        users = folder / "userlist.txt"
        users.write_text(f'"postgres" "{SUPERUSER_PASSWORD.reveal()}"\n')
        files = Files(folder, str(users), str(data / "server.crt"), str(data / "server.key"), "")
        processes = []
        for process in range(1, int(environment["CONNECTION_POOLER_PROCESSES"]) + 1):
            settings = folder / f"{process}.ini"
            text = configuration(environment, files, process)
            settings.write_text("".join(ESSENTIAL.findall(text)) if more is DEFAULTS else text)
            command = [str(program()), "-q", str(settings)]
            processes.append(subprocess.Popen(command, cwd="/", **unprivileged()))  # type: ignore[call-overload]
        try:
            wait(port)
            yield port
        finally:
            for started in processes:
                started.terminate()
                started.wait()


def wait(port: int) -> None:
    """Wait until a login succeeds."""
    while True:
        try:
            with psycopg.connect(host="127.0.0.1", port=port, **login()):
                return
        except psycopg.OperationalError:
            time.sleep(0.05)


def login() -> dict[str, str]:
    return {"user": "postgres", "password": SUPERUSER_PASSWORD.reveal(), "dbname": "postgres"}


def transactions(port: int, sslmode: str, *options: str) -> float:
    """Return transactions per second."""
    environment = {**os.environ, "PGPASSWORD": SUPERUSER_PASSWORD.reveal(), "PGSSLMODE": sslmode}
    command = [binaries(18) / "bin/pgbench", "-h", "127.0.0.1", "-p", str(port), "-U", "postgres", *options, "postgres"]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=True)
    found = re.search(r"tps = ([\d.]+)", done.stdout)
    return float(found[1]) if found else 0.0


def resets(server: Server, rounds: int) -> None:
    """Print the throughput of transaction mode with the reset, relative to that without it."""
    loads = {
        "one read": ("-S", "-M", "simple"),
        "one prepared read": ("-S", "-M", "prepared"),
        "five statements with writes": ("-M", "simple"),
        "five prepared statements with writes": ("-M", "prepared"),
    }
    with (
        pooler(server, {}) as reset,
        pooler(server, {"CONNECTION_POOLER_EXTRA_SERVER_RESET_QUERY_ALWAYS": "0"}) as kept,
    ):
        for name, load in loads.items():
            options = ("require", *load, "-n", "-c", "8", "-j", "2", "-T", "2")
            ratios = [transactions(reset, *options) / transactions(kept, *options) for _ in range(rounds)]
            print(f"{name}: {statistics.median(ratios):.0%} ({min(ratios):.0%} to {max(ratios):.0%})")
    print(f"load {os.getloadavg()[0]:.1f}")


def main() -> None:
    """Print the medians and their ratios to direct connections."""
    rounds = int(sys.argv[1]) if sys.argv[1:] else 5
    settings = {"log_statement": "none", "shared_buffers": "128MB"}
    read = ("-S", "-c", "32", "-j", "2", "-T", str(SECONDS))
    direct = defaultdict(list)
    through = defaultdict(list)
    with running_server(18, settings, tls=True, login="md5") as server:
        transactions(server.port, "require", "-i", "-q", "-s", "5")
        if sys.argv[2:] == ["resets"]:
            resets(server, rounds)
            return
        for _ in range(rounds):
            for sslmode, kinds in KINDS.items():
                direct[sslmode].append(transactions(server.port, sslmode, *read))
                for kind, more in kinds.items():
                    with pooler(server, more) as port:
                        through[sslmode, kind].append(transactions(port, sslmode, *read))
    for sslmode, kinds in KINDS.items():
        print(f"sslmode={sslmode}: {statistics.median(direct[sslmode]):.0f} a second at PostgreSQL itself")
        for kind in kinds:
            measured = through[sslmode, kind]
            ratios = [rate / alone for rate, alone in zip(measured, direct[sslmode], strict=True)]
            print(f"  {kind}: {statistics.median(measured):.0f} a second, {statistics.median(ratios):.0%}")
    print(f"load {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main()
