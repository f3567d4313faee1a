"""Runs database pods as plain processes, without a PID namespace."""

from __future__ import annotations

import base64
import contextlib
import http.client
import json
import os
import re
import secrets
import shutil
import signal
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psutil

from localkube.node import processes
from localkube.node.sandbox import Sandbox, probe
from pgherd_instance.config.configuration import rest_api_login
from pgherd_instance.config.wal_environment import BUCKETS_DIRECTORY, ON_THIS_MACHINE
from tests.pgherd_instance.api_server import ApiServer
from tests.support.host.addresses import free_address
from tests.support.host.polling import PATIENCE, eventually
from tests.support.host.schedules import in_half_a_day
from tests.support.host.scratch import scratch_folder
from tests.support.host.system_processes import command_lines
from tests.support.servers.postgresql_server import binaries
from tests.support.suite.tiers import refuse_in_quick_tier

ELSEWHERE = "192.0.2.7"
INITDB = [{"auth-host": "scram-sha-256"}, {"auth-local": "trust"}]
DCS = {"ttl": 20, "loop_wait": 1, "retry_timeout": 5}
_ROUTINE = re.compile(r".* INFO: no action\. .*\n")
"""Patroni logs this line every second. After a long wait, it would fill the end of the log."""


def wait(what: str, ready: Callable[[], object], *concerned: Pod, lives: bool = True) -> Any:
    """Return the first true result. After PATIENCE seconds, fail with the end of the logs.

    With ``lives``, also fail as soon as a pod exits.
    """

    def ended() -> list[str]:
        return [pod.name for pod in concerned if lives and pod.process is not None and pod.process.poll() is not None]

    def logs() -> str:
        tails = (f"--- {pod.name}\n{pod.remains()}\n{_ROUTINE.sub('', pod.log())[-9000:]}" for pod in concerned)
        return "\n".join([f"{', '.join(ended()) or 'nothing'} ended", *tails])

    return eventually(ready, what, ignored=(OSError, subprocess.CalledProcessError), details=logs, is_hopeless=ended)


@dataclass
class Pod:
    """``variables`` are those beyond the common ones; ``process`` is the container's main process."""

    name: str
    address: str
    major: int
    root: Path
    variables: Mapping[str, str]
    sandbox: Sandbox
    process: subprocess.Popen[bytes] | None = None
    mark: str = field(default_factory=lambda: secrets.token_hex(16))

    @property
    def log_file(self) -> Path:
        return self.root.with_name(f"{self.root.name}.log")

    def log(self) -> str:
        return self.log_file.read_text() if self.log_file.exists() else ""

    @property
    def data(self) -> Path:
        return self.root / "home/postgres/pgdata/pgroot/data"

    def environment(self) -> dict[str, str]:
        return {
            "PATH": f"{self.root}/usr/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            "PYTHONPATH": self.sandbox.pythonpath,
            "PYTHONFAULTHANDLER": "1",
            processes.MARK: self.mark,
            "HOSTNAME": self.name,
            "HOME": str(self.root / "home/postgres"),
            "PGHERD_POD_ROOT": str(self.root),
            "PGHERD_LISTEN_ADDRESS": self.address,
            "PGHERD_SAMPLER": os.environ.get("PGHERD_SAMPLER", "false"),
            "PGHERD_WAL_VOLUME": os.environ.get("PGHERD_TEST_WAL_VOLUME", ""),
            **self.variables,
        }

    def start(self) -> None:
        refuse_in_quick_tier("a database pod")
        with self.log_file.open("ab") as log:
            self.process = subprocess.Popen(
                [*self.sandbox.become, self.sandbox.python, "-m", "pgherd_instance"],
                env=self.environment(),
                cwd=self.root,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def wait_for_cycles(self, count: int) -> None:
        """Wait until Patroni has begun and completed that many cycles, each in another second."""
        times: set[int] = set()

        def has_seen_all() -> bool:
            times.add(self.patroni()["dcs_last_seen"])
            return len(times) > count + 1

        wait(f"{count} more cycles", has_seen_all, self)

    def signal(self, number: int) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def ended(self) -> int:
        """Wait for the main process, and return its exit status."""
        assert self.process is not None
        return self.process.wait(PATIENCE)

    def run(self, *command: str) -> str:
        """Run a command like ``kubectl exec``: in the pod's environment, as its user."""
        result = subprocess.run(
            [*self.sandbox.become, "/usr/bin/env", *command],
            env=self.environment(),
            cwd=self.root,
            capture_output=True,
            text=True,
            check=False,
            timeout=PATIENCE,
        )
        if result.returncode:
            failed = subprocess.CalledProcessError(result.returncode, command, result.stdout, result.stderr)
            failed.add_note(f"{result.stdout[-2000:]}\n{result.stderr[-2000:]}")
            raise failed
        return result.stdout.strip()

    def begin(self, *command: str) -> subprocess.Popen[bytes]:
        """Start a command like :meth:`run`, without waiting for it. Its error output goes to the pod's log."""
        with self.log_file.open("ab") as log:
            return subprocess.Popen(
                [*self.sandbox.become, "/usr/bin/env", *command],
                env=self.environment(),
                cwd=self.root,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=log,
            )

    def sql(self, *statements: str) -> str:
        """Run SQL with the pod's own psql and its default connection settings."""
        return self.run("psql", "-XAtq", *(word for text in statements for word in ("-c", text)))

    def patroni(self, path: str = "patroni") -> dict[str, Any]:
        try:
            with urllib.request.urlopen(f"http://{self.address}:8008/{path}", timeout=10) as answer:
                return dict(json.load(answer))
        except OSError:
            return {}

    def configure(self, patch: Mapping[str, Any]) -> None:
        """Change Patroni's dynamic configuration."""

        def is_stored() -> bool:
            status = self.steer("PATCH", "/config", patch, password=self.api_password)
            assert status in (200, 409)  # a member also writes its records there
            return status == 200

        wait("the configuration is stored", is_stored, self)

    @property
    def api_password(self) -> str:
        return rest_api_login(self.variables["PGPASSWORD_SUPERUSER"])["password"]

    def steer(self, method: str, path: str, body: Mapping[str, Any], source: str = "", password: str = "") -> int:
        """Return Patroni's response to a client at that address."""
        connection = http.client.HTTPConnection(self.address, 8008, timeout=30, source_address=(source, 0))
        login = base64.b64encode(f"pgherd:{password}".encode()).decode()
        headers = {"Authorization": f"Basic {login}"} if password else {}
        with contextlib.closing(connection):
            connection.request(method, path, json.dumps(body), headers)
            return connection.getresponse().status

    def is_primary(self) -> bool:
        """True if the member is promoted and holds the leader lock. In a bootstrap, the lock comes later."""
        return self.is_promoted() and bool(self.patroni("leader"))

    def is_promoted(self) -> bool:
        """True if PostgreSQL runs as a primary, even without the lock. Use it to assert that a member does not."""
        status = self.patroni()
        return status.get("state") == "running" and status.get("role") == "primary"

    def is_streaming(self) -> bool:
        """True if the member streams and has finished starting. Before that, Patroni compares no settings."""
        status = self.patroni()
        return status.get("state") == "running" and status.get("replication_state") == "streaming"

    def processes(self) -> set[int]:
        return processes.members(self.mark, [self.root])

    def running(self, text: str) -> set[int]:
        """Return the processes whose command line contains this text."""
        return {pid for pid, line in command_lines(list(self.processes())).items() if text in line}

    def remains(self) -> str:
        """List the running processes: PID, state, parent, wait channel and command.

        Python processes are aborted, which writes their stacks to the log.
        """
        lines = []
        for pid in sorted(self.processes()):
            with contextlib.suppress(OSError, psutil.Error):
                process = Path(f"/proc/{pid}")
                state, parent = psutil.Process(pid).status(), psutil.Process(pid).ppid()
                command = (process / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
                lines.append(f"{pid} {state} {parent} {(process / 'wchan').read_text()} {command}")
                if "python" in command.partition(" ")[0]:
                    os.kill(pid, signal.SIGABRT)
        return "\n".join(lines)

    def end(self) -> None:
        """Kill all remaining processes by pid."""
        killed: set[int] = set()
        while pids := self.processes():
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            killed |= pids
            if self.process is not None:
                self.process.poll()
            time.sleep(0.05)
        if self.process is not None:
            self.process.wait()
        reap(killed)


def reap(pids: Iterable[int]) -> bool:
    """Reap orphans as init does. They are our children if an earlier test called :func:`orphans.adopt`.

    Patroni treats a zombie postmaster as running and would wait for it forever.
    """
    for pid in pids:
        with contextlib.suppress(ChildProcessError):
            os.waitpid(pid, os.WNOHANG)
    return True


@dataclass(frozen=True)
class Pods:
    """Creates the pods of one cluster. ``folder`` is short, to keep socket paths short."""

    api: ApiServer
    folder: Path
    sandbox: Sandbox
    made: list[Pod]

    def make(self, name: str, major: int, *, below: str = "", **variables: str) -> Pod:
        """Create a pod in the API without starting it. ``below`` makes the pod's folder deeper."""
        scope = name.rpartition("-")[0]
        address = free_address()
        pod = Pod(
            name,
            address,
            major,
            self.folder / below / name,
            {**self._common(scope, major, address), **variables},
            self.sandbox,
        )
        programs = pod.root / "usr/lib/postgresql"
        programs.mkdir(parents=True)
        (programs / str(major)).symlink_to(binaries(major))
        (pod.root / "home/postgres/pgdata").mkdir(parents=True)
        (pod.root / "home/postgres/pgwal").mkdir()
        for folder in (pod.root, *pod.root.rglob("*")):
            if not folder.is_symlink():
                self.sandbox.own(folder)
        labels = {"application": "spilo", "cluster-name": scope}
        spec = {"automountServiceAccountToken": False, "containers": [{"name": "postgres", "image": "none"}]}
        body = {"metadata": {"name": name, "labels": labels}, "spec": spec, "kind": "Pod", "apiVersion": "v1"}
        self.api.call("POST", "pods", body)
        self.made.append(pod)
        return pod

    def archive(self, scope: str) -> dict[str, str]:
        """Variables of members that archive into a new folder on this machine."""
        folder = self.folder / f"archive-{scope}"
        folder.mkdir()
        self.sandbox.own(folder)
        return {BUCKETS_DIRECTORY: str(folder), "WAL_S3_BUCKET": ON_THIS_MACHINE}

    def _common(self, scope: str, major: int, address: str) -> dict[str, str]:
        return {
            "SCOPE": scope,
            "PGROOT": "/home/postgres/pgdata/pgroot",
            "POD_IP": address if self.api.loopback else ELSEWHERE,
            "PG_CONNECT_ADDRESS": f"{address}:5432",
            "RESTAPI_CONNECT_ADDRESS": f"{address}:8008",
            "POD_NAMESPACE": "default",
            "PGUSER_SUPERUSER": "postgres",
            "PGPASSWORD_SUPERUSER": "it's \\ secret",
            "PGUSER_STANDBY": "standby",
            "PGPASSWORD_STANDBY": "standby's: secret",
            "KUBERNETES_SCOPE_LABEL": "cluster-name",
            "KUBERNETES_ROLE_LABEL": "spilo-role",
            "KUBERNETES_LABELS": '{"application":"spilo"}',
            "KUBERNETES_BOOTSTRAP_LABELS": '{"critical-operation":"true"}',
            "HUMAN_ROLE": "zalandos",
            "PAM_OAUTH2": "https://info.example.com/oauth2/tokeninfo?access_token= uid realm=/employees",
            "PGVERSION": str(major),
            "BACKUP_SCHEDULE": in_half_a_day(),
            "SPILO_CONFIGURATION": json.dumps({"postgresql": {}, "bootstrap": {"initdb": INITDB, "dcs": DCS}}),
            "DCS_ENABLE_KUBERNETES_API": "true",
            "KUBERNETES_SERVICE_HOST": "192.0.2.1",
            "KUBERNETES_SERVICE_PORT": "443",
            "KUBECONFIG": str(self.api.kubeconfig),
            "PATRONI_KUBERNETES_CONTEXT": self.api.context,
            "PGHERD_MEMORY_LIMIT": str(256 * 1024 * 1024),
        }


@contextlib.contextmanager
def running(api: ApiServer) -> Iterator[Pods]:
    """Afterwards, end the pods and delete their clusters' objects, so that another test can use the same names."""
    folder = scratch_folder("pgi-")
    made: list[Pod] = []
    try:
        folder.chmod(0o755)
        yield Pods(api, folder, probe(folder), made)
    finally:
        for pod in made:
            pod.end()
        shutil.rmtree(folder)
        for scope in {pod.variables["SCOPE"] for pod in made}:
            for plural in ("pods", "configmaps", "endpoints", "services"):
                api.call("DELETE", f"{plural}?labelSelector=cluster-name%3D{scope}")
